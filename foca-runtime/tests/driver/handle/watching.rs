//! Views and `Handle::watch`.

use std::time::Duration;

use foca_runtime::{Change, GoneReason, NodeId, Update};

use crate::support::poll::now_or_never;
use crate::support::sim::Net;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn all_listeners_see_all_members() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    let mut third = net.member(2);
    let handle = first.handle.clone();
    let mut early = handle.watch();
    let Some(Some(Update { view, changes, .. })) = now_or_never(early.next()) else {
        panic!("expected an initial update");
    };
    assert_eq!((view.len(), changes.len()), (1, 1));
    assert!(view.get(&Net::addr(0)).is_some_and(|member| member.is_me));

    let mut members = [&mut first, &mut second, &mut third];
    let view = net.wait(&mut members, 30 * SECOND, handle.wait_for_members(3));
    assert_eq!(view.expect("node is running").len(), 3);
    let updates = std::iter::from_fn(|| early.try_next());
    assert_eq!(updates.map(|update| update.changes.len()).sum::<usize>(), 2);
    let mut late = handle.watch();
    assert_eq!(late.try_next().map(|update| update.changes.len()), Some(3));
}

#[test]
fn quick_restart_is_gone_then_up() {
    let net = Net::new();
    let (mut first, second) = net.pair();
    let handle = first.handle.clone();
    let mut listener = handle.watch();
    assert!(listener.try_next().is_some());

    let old = second.handle.identity();
    drop(second);
    let mut second = net.restarted_member(1, 2);
    let new = second.handle.identity();
    let restarted = handle.wait_until(|view| view.iter().any(|member| member.id == new));
    net.wait(&mut [&mut first, &mut second], 30 * SECOND, restarted)
        .expect("node is running");
    let changes = listener.try_next().expect("an update").changes;
    let [Change::Gone(gone, GoneReason::Replaced), Change::Up(up)] = changes.as_slice() else {
        panic!("{changes:?}");
    };
    assert_eq!((gone.id, up.id), (old, new));
}

#[test]
fn new_identity_is_a_new_entry() {
    let net = Net::new();
    let member = net.member(0);
    let handle = &member.handle;
    let mut listener = handle.watch();
    assert!(listener.try_next().is_some());
    let old = handle.identity();
    let new = NodeId::new(Net::addr(7), 3);
    handle.set_identity(new).expect("a free address");
    assert_eq!(handle.view().me().map(|member| member.id), Some(new));
    let changes = listener.try_next().expect("an update").changes;
    let [Change::Gone(gone, _), Change::Up(up)] = changes.as_slice() else {
        panic!("{changes:?}");
    };
    assert_eq!((gone.id, up.id), (old, new));
}

#[test]
fn former_identity_is_removed() {
    let net = Net::new();
    let (first, _second) = net.pair();
    let handle = &first.handle;
    assert_eq!(handle.view().len(), 2);
    // Move to an active member's address, then to an unused one.
    for addr in [Net::addr(1), Net::addr(7)] {
        let next = NodeId::new(addr, 9);
        handle.set_identity(next).expect("an identity that fits");
    }
    let view = handle.view();
    assert_eq!(view.len(), 1, "{view:?}");
    assert_eq!(
        view.me().map(|member| member.id.socket_addr()),
        Some(Net::addr(7))
    );
}

#[test]
fn leaving_updates_the_view_without_a_driver() {
    let net = Net::new();
    let member = net.member(0);
    let handle = member.handle.clone();
    let mut listener = handle.watch();
    let first = listener.try_next().expect("the first update");
    assert!(first.view.me().is_some());
    handle.leave();
    assert!(handle.view().me().is_none());
    drop(member);
    assert!(
        listener
            .try_next()
            .is_some_and(|update| update.view.is_empty())
    );
}

#[test]
fn waiting_for_members_ends_after_leaving() {
    let net = Net::new();
    let mut member = net.member(0);
    let handle = member.handle.clone();
    handle.leave();
    let others = now_or_never(handle.wait_for_members(2));
    assert!(others.is_some_and(|view| view.is_err()));
    net.run(&mut [&mut member], SECOND);
    assert!(!handle.has_ended());
}

#[test]
fn first_update_is_immediate_and_end_is_final() {
    let net = Net::new();
    let mut member = net.member_with(0, |config| config);
    let handle = member.handle.clone();
    handle.leave();
    net.run(&mut [&mut member], SECOND);
    let mut listener = handle.watch();
    let first = listener.try_next().expect("the first update");
    assert!(first.view.is_empty() && first.changes.is_empty());
    assert!(
        now_or_never(listener.next()).is_none(),
        "stream is still open"
    );
    drop(member);
    assert!(matches!(now_or_never(listener.next()), Some(None)));
}

#[test]
fn view_is_available_after_stop() {
    let net = Net::new();
    let mut member = net.member_with(0, |config| config);
    let handle = member.handle.clone();
    handle.stop();
    net.run(&mut [&mut member], SECOND);
    assert_eq!(handle.view().len(), 1);
    let others = now_or_never(handle.wait_for_members(2));
    assert!(others.is_some_and(|view| view.is_err()));
}
