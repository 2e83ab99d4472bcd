//! Completion of `Handle::left`.

use std::pin::pin;
use std::time::Duration;

use foca_runtime::protocol::Member;
use foca_runtime::{Event, Identity as _, NodeId, Status};

use crate::support::poll::is_ready;
use crate::support::sim::Net;

#[test]
fn defunct_member_leaves_immediately() {
    let net = Net::new();
    let mut first = net.member_with(0, |config| config);
    // This generation cannot be outranked.
    let last = Member::alive(NodeId::new(Net::addr(0), u64::MAX));
    let mut forger = net.member_with(1, |config| config.seeds([Net::addr(0)]).saved([last]));
    net.run(&mut [&mut first, &mut forger], Duration::from_secs(30));
    assert_eq!(first.handle.status(), Status::Defunct);

    let handle = first.handle.clone();
    let mut left = pin!(handle.left());
    assert!(!is_ready(left.as_mut()), "leave was not requested");
    handle.leave();
    first.run();
    assert!(is_ready(left));
}

#[test]
fn leave_of_former_identity_does_not_count() {
    let net = Net::new();
    let mut first = net.member_with(0, |config| config);
    let mut second = net.member(1);
    let next = first.handle.identity().renew().expect("a later generation");
    // There are no peers yet, so the first leave completes immediately.
    first.handle.leave();
    first.handle.set_identity(next).expect("a later generation");
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    assert_eq!(first.handle.status(), Status::Joined);

    let handle = first.handle.clone();
    let mut left = pin!(handle.left());
    handle.leave();
    assert!(!is_ready(left.as_mut()), "leave notice was not sent yet");
    net.run_until(
        &mut [&mut first, &mut second],
        Duration::from_secs(30),
        |_| is_ready(left.as_mut()),
    );
    handle.stop();
    first.run();
    net.run(&mut [&mut second], Duration::from_secs(30));
    let events = second.events();
    assert!(events.contains(&Event::MemberLeft(next)), "{events:?}");
}

#[test]
fn blocked_leave_of_former_identity_does_not_count() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    net.socket(0, |socket| socket.is_blocked = true);
    first.handle.leave();
    first.run();
    let next = first.handle.identity().renew().expect("a later generation");
    first.handle.set_identity(next).expect("a later generation");
    net.socket(0, |socket| socket.is_blocked = false);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(1));
    assert_eq!(first.handle.diagnostics().leave_recipients, 0);
}
