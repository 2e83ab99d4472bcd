//! Which goodbye `left` waits for.

use std::pin::pin;
use std::time::Duration;

use foca_runtime::{Event, Identity as _, Member, NodeId, Status};

use crate::sim::Net;
use crate::termination::is_ready;

#[test]
fn defunct_member_says_no_goodbye() {
    let net = Net::new();
    let mut first = net.member_with(0, |config| config);
    // No generation is higher than this one.
    let last = Member::alive(NodeId::new(Net::addr(0), u64::MAX));
    let mut forger = net.member_with(1, |config| config.seeds([Net::addr(0)]).saved([last]));
    net.run(&mut [&mut first, &mut forger], Duration::from_secs(30));
    assert_eq!(first.handle.status(), Status::Defunct);

    let handle = first.handle.clone();
    let mut left = pin!(handle.left());
    assert!(!is_ready(left.as_mut()), "nobody wants to leave yet");
    handle.leave();
    first.run();
    assert!(is_ready(left));
}

#[test]
fn goodbye_of_former_identity_does_not_count() {
    let net = Net::new();
    let (mut first, mut second) = (net.member_with(0, |config| config), net.member(1));
    let next = first.handle.identity().renew().expect("a later generation");
    // No member is known yet, so the first goodbye is complete at once.
    first.handle.leave();
    first.handle.set_identity(next).expect("a later generation");
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    assert_eq!(first.handle.status(), Status::Joined);

    let handle = first.handle.clone();
    let mut left = pin!(handle.left());
    handle.leave();
    assert!(!is_ready(left.as_mut()), "nobody has heard it");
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
fn held_back_goodbye_of_former_identity_does_not_count() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    net.socket(0, |socket| socket.is_blocked = true);
    first.handle.leave();
    first.run();
    let next = first.handle.identity().renew().expect("a later generation");
    first.handle.set_identity(next).expect("a later generation");
    net.socket(0, |socket| socket.is_blocked = false);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(1));
    assert_eq!(first.handle.told_goodbye(), 0);
}
