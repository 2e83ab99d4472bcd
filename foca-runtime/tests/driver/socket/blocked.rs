//! A socket that temporarily blocks all sends.

use std::io::ErrorKind;
use std::time::Duration;

use foca_runtime::protocol::Accepted;
use foca_runtime::{Config, Event, Status};

use crate::support::poll::is_ready;
use crate::support::sim::{Member, Net, is_suspicion};

#[test]
fn blocked_socket_causes_no_loss_or_suspicion() {
    let (net, mut first, mut second) = joined_pair(Duration::from_secs(4));

    // Longer than a probe and its timeouts, but shorter than the peer's suspicion timeout.
    let config = Config::simple();
    let blocked = config.probe_period * 2;
    assert!(blocked <= config.probe_period + config.suspicion.least);
    net.socket(0, |socket| socket.is_blocked = true);
    net.run(&mut [&mut first, &mut second], blocked / 2);
    assert_eq!(first.handle.broadcast(b"kept"), Ok(Accepted::Spread));
    net.run(&mut [&mut first, &mut second], blocked / 2);
    assert_eq!(first.handle.driver_stats().sends_blocked, 1);
    assert!(
        !second
            .handle
            .with_broadcasts(|received| received.has(b"kept"))
    );

    net.socket(0, |socket| socket.is_blocked = false);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(10));
    let suspicions: Vec<_> = first.events().into_iter().filter(is_suspicion).collect();
    assert_eq!(suspicions, []);
    assert!(
        second
            .handle
            .with_broadcasts(|received| received.has(b"kept"))
    );
    let handed_out = first.handle.stats().datagrams_sent;
    assert_eq!(first.handle.driver_stats().datagrams_sent, handed_out);
    for member in [&first, &second] {
        assert_eq!(member.handle.status(), Status::Joined);
    }
}

#[test]
fn probe_timeout_starts_when_the_probe_is_sent() {
    let (net, mut first, mut second) = joined_pair(SETTLE_TIME);
    let (probes, void) = block_at_a_probe(&net, &mut first, &mut second);
    net.socket(0, |socket| socket.is_blocked = false);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(5));
    let stats = first.handle.stats();
    assert_eq!(stats.probes_void, void, "probe was acked in time");
    assert!(stats.probes_started > probes + 1, "probing continues");
}

#[test]
fn unreachable_member_is_down_after_unblocking() {
    let (net, mut first, mut second) = joined_pair(SETTLE_TIME);
    block_at_a_probe(&net, &mut first, &mut second);
    let killed = second.handle.identity();
    drop(second);
    net.socket(0, |socket| {
        socket.is_blocked = false;
        socket.sends_fail = Some(ErrorKind::HostUnreachable);
    });
    net.run(&mut [&mut first], Duration::from_secs(12));
    assert!(first.events().contains(&Event::MemberDown(killed)));
}

#[test]
fn crash_during_blocked_socket_is_detected() {
    let (net, mut first, mut second) = joined_pair(SETTLE_TIME);
    block_at_a_probe(&net, &mut first, &mut second);
    let killed = second.handle.identity();
    drop(second);
    net.socket(0, |socket| socket.is_blocked = false);
    // From here on, only the deadline set by sending the blocked `Ping` wakes the driver.
    net.run(&mut [&mut first], Duration::from_secs(12));
    assert!(first.events().contains(&Event::MemberDown(killed)));
}

#[test]
fn leave_completes_once_the_notice_is_sent() {
    let settle_time = Duration::from_secs(4);
    let (net, mut first, mut second) = joined_pair(settle_time);
    let start = net.now();
    leave(&net, &mut first, &mut second, Duration::from_secs(60));
    let leave_time = net.now().duration_since(start);
    assert_eq!(second.handle.status(), Status::Alone);

    // The last leave notice is sent one probe period before the leave completes.
    let (net, mut first, mut second) = joined_pair(settle_time);
    let handle = first.handle.clone();
    let mut left = std::pin::pin!(handle.left());
    let before = leave_time - Config::simple().probe_period - Duration::from_micros(1);
    leave(&net, &mut first, &mut second, before);
    net.socket(0, |socket| socket.is_blocked = true);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(30));
    assert!(first.events().contains(&Event::Left));
    assert!(!is_ready(left.as_mut()), "leave notice is still unsent");
    net.socket(0, |socket| socket.is_blocked = false);
    net.run(&mut [&mut first, &mut second], Duration::from_millis(1));
    assert!(is_ready(left.as_mut()));
}

/// Long enough for a join to settle.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// Blocks the first member's socket just before its next probe, and runs until that probe has
/// started. The pair must have run for [`SETTLE_TIME`]. Returns `probes_started` and `probes_void`.
fn block_at_a_probe(net: &Net, first: &mut Member, second: &mut Member) -> (u64, u64) {
    let probe = {
        let (net, mut first, mut second) = joined_pair(SETTLE_TIME);
        let handle = first.handle.clone();
        let probes = handle.stats().probes_started;
        let timeout = Duration::from_secs(5);
        net.run_until(&mut [&mut first, &mut second], timeout, |_| {
            handle.stats().probes_started > probes
        });
        net.now()
    };
    let before = probe.duration_since(net.now()) - Duration::from_micros(1);
    net.run(&mut [first, second], before);
    let probes = first.handle.stats().probes_started;
    let blocked = Duration::from_millis(100);
    net.socket(0, |socket| socket.is_blocked = true);
    net.run(&mut [first, second], blocked);
    let stats = first.handle.stats();
    assert_eq!(stats.probes_started, probes + 1);
    assert_eq!(first.handle.driver_stats().sends_blocked, 1);
    (stats.probes_started, stats.probes_void)
}

fn joined_pair(settle_time: Duration) -> (Net, Member, Member) {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], settle_time);
    first.events();
    (net, first, second)
}

/// Starts the first member's leave, and runs until it completes or `duration` elapses.
fn leave(net: &Net, first: &mut Member, second: &mut Member, duration: Duration) {
    first.handle.leave();
    let handle = first.handle.clone();
    net.run_until(&mut [first, second], duration, |_| {
        std::iter::from_fn(|| handle.events().try_next()).any(|event| event == Event::Left)
    });
}
