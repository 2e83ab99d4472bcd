//! The limits of round-trip measurements. `foca-sim/tests/sim/nearest.rs` checks their results.

use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use foca_runtime::protocol::Member as Record;
use foca_runtime::{Config, Handle, NodeId, QueryError};

use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const RTT_ESTIMATES_MAX: usize = 16_384;
const RTT_PINGS_MAX: usize = 128;
const SECOND: Duration = Duration::from_secs(1);

fn pair(net: &Net) -> [Member; 2] {
    let mut members = [0, 1].map(|n| {
        net.member_with(n, |node| {
            let node = node.config(Config::lan()).seeds([Net::addr(0)]);
            node.receive_meta(true)
        })
    });
    net.run(&mut members.each_mut(), 3 * SECOND);
    members
}

/// Adds members that never respond.
fn add_silent(member: &Member, count: usize) {
    let id = |n: u32| NodeId::new(SocketAddr::from((n.to_be_bytes(), 7_000)), 1);
    let ids = (11 << 24..).take(count).map(id);
    let merged = member.handle.merge(ids.map(Record::alive));
    merged.expect("running");
}

#[test]
fn many_silent_candidates_stay_within_the_limits_and_leave_room_for_queries() {
    let net = Net::new();
    let [mut first, mut second] = pair(&net);
    let node = first.handle.clone();
    let peer = second.handle.identity();
    add_silent(&first, RTT_ESTIMATES_MAX + 9);
    let view = node.view();
    let members = &mut [&mut first, &mut second];
    let mut sorting = pin!(node.nearest(view.iter()));
    assert!(now_or_never(sorting.as_mut()).is_none());
    assert_eq!(node.driver_stats().rtt_estimates_refused, 10);

    let query = node.query(&peer, "load", b"", SECOND);
    let response = net.wait(members, SECOND / 100, query);
    assert_eq!(response, Err(QueryError::Unanswered));
    let before = node.driver_stats().datagrams_sent;
    net.run(members, SECOND / 5);
    let sent = node.driver_stats().datagrams_sent - before;
    assert!(sent < 2 * RTT_PINGS_MAX as u64, "{sent}");

    let sorted = net.wait(members, SECOND * 3 / 2, sorting);
    assert_eq!(sorted.len(), view.len());
    assert!(sorted[0].is_me && sorted[1].id == peer);
    assert!(node.driver_stats().rtt_pings_delayed > 0);
    assert!(now_or_never(node.nearest(view.iter())).is_some());
}

#[test]
fn first_measurement_overtakes_a_backlog() {
    let net = Net::new();
    let [mut first, mut second] = pair(&net);
    let node = first.handle.clone();
    let peer = second.handle.identity();
    add_silent(&first, 4 * RTT_PINGS_MAX);
    let view = node.view();
    let (asked, backlog): (Vec<_>, Vec<_>) = view.iter().partition(|member| member.id == peer);
    assert!(now_or_never(node.nearest(backlog)).is_none());
    let members = &mut [&mut first, &mut second];
    let sorted = net.wait(members, 2 * SECOND, node.nearest(asked));
    assert!(node.rtt(sorted[0]).is_some());
}

#[test]
fn samples_wake_no_watcher_and_lookups_not_the_driver() {
    let net = Net::new();
    let [mut first, mut second] = pair(&net);
    let node = first.handle.clone();
    let view = node.view();
    let mut updates = node.watch();
    assert!(now_or_never(updates.next()).is_some());
    let members = &mut [&mut first, &mut second];
    net.wait(members, SECOND, node.nearest(view.iter()));
    assert!(now_or_never(updates.next()).is_none());

    let sorted = now_or_never(node.nearest(view.iter())).expect("measured");
    assert_eq!(node.rtt(sorted[0]), Some(Duration::ZERO));
    assert_eq!(node.rtt(sorted[1]), Some(Duration::from_millis(2)));
    assert!(!first.is_woken());
}

#[test]
fn stop_ends_the_wait() {
    let net = Net::new();
    let [mut first, _silent] = pair(&net);
    let node = first.handle.clone();
    let view = node.view();
    let mut sorting = pin!(node.nearest(view.iter()));
    let mut cx = Context::from_waker(Waker::noop());
    assert!(sorting.as_mut().poll(&mut cx).is_pending());
    node.stop();
    first.run();
    assert_eq!(now_or_never(sorting).map(|sorted| sorted.len()), Some(2));
}

/// Compiles only if a task that filters with a closure can be spawned.
fn _task_is_send(node: Handle) -> Box<dyn Future<Output = usize> + Send> {
    Box::new(async move {
        let view = node.view();
        let caches = view.iter().filter(|member| member.tag("role") == "cache");
        node.nearest(caches).await.len()
    })
}
