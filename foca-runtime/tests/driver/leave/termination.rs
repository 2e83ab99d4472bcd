//! The event stream closes however the driver stops.

use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use foca_runtime::error::{AnnounceError, BroadcastError};
use foca_runtime::{Event, NodeId, Status};

use crate::support::poll::{is_ready, now_or_never};
use crate::support::sim::{Member, Net};

fn joined_pair(net: &Net) -> (Member, Member) {
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    assert_eq!(first.handle.status(), Status::Joined);
    (first, second)
}

/// Asserts that the stream yields `queued` and then closes, and that commands fail.
fn assert_ended(member: &Member, queued: &[Event<NodeId>]) {
    let mut events = member.handle.events();
    for event in queued {
        assert_eq!(now_or_never(events.next()), Some(Some(event.clone())));
    }
    for _ in 0..2 {
        assert_eq!(now_or_never(events.next()), Some(None));
    }
    assert!(member.handle.has_ended());
    assert_eq!(
        member.handle.join(Net::addr(1)),
        Err(AnnounceError::Stopped)
    );
    assert_eq!(
        member.handle.broadcast(b"late"),
        Err(BroadcastError::Stopped)
    );
}

#[test]
fn stop_completes_driver_and_events() {
    let net = Net::new();
    let (mut first, _second) = joined_pair(&net);
    let queued = [Event::MemberUp(NodeId::new(Net::addr(1), 1)), Event::Joined];
    first.handle.stop();
    assert!(first.is_woken());
    first.poll();
    assert!(matches!(first.outcome, Some(Ok(()))));
    assert_ended(&first, &queued);
}

#[test]
fn dropping_the_driver_closes_the_event_stream() {
    let net = Net::new();
    let (mut first, _second) = joined_pair(&net);
    first.events();
    let handle = first.handle.clone();
    let mut events = handle.events();
    let mut waiting = pin!(events.next());
    assert!(!is_ready(waiting.as_mut()));
    first.driver = None;
    assert!(is_ready(waiting));
    assert_ended(&first, &[]);
}

#[test]
fn dropping_the_driver_delivers_pending_events() {
    let net = Net::new();
    let mut member = net.member_with(0, |config| config);
    // There are no peers, so the leave completes immediately.
    member.handle.leave();
    member.driver = None;
    assert_ended(&member, &[Event::Left]);
}

#[test]
fn fatal_socket_error_stops_the_driver() {
    let net = Net::new();
    let (mut first, _second) = joined_pair(&net);
    first.events();
    net.socket(0, |socket| {
        socket.receive_errors.push_back(io::ErrorKind::NotConnected)
    });
    first.poll();
    let outcome = first.outcome.as_ref().expect("an end");
    let error = outcome.as_ref().expect_err("an error");
    assert_eq!(error.kind(), io::ErrorKind::NotConnected);
    assert_ended(&first, &[]);
}

#[test]
fn left_resolves_when_the_driver_is_dropped() {
    let net = Net::new();
    let (mut first, _second) = joined_pair(&net);
    let handle = first.handle.clone();
    let mut left = pin!(handle.left());
    assert!(!is_ready(left.as_mut()));
    first.driver = None;
    assert!(is_ready(left));
}

#[test]
fn member_outlives_its_handles() {
    let net = Net::new();
    let (first, mut second) = joined_pair(&net);
    let Member {
        handle, mut driver, ..
    } = first;
    drop(handle);
    let end = net.now() + Duration::from_secs(30);
    while net.now() < end {
        let driver = Pin::new(driver.as_mut().expect("a driver"));
        assert!(!is_ready(driver));
        second.run();
        net.advance(net.next_moment().expect("a pending timer"));
    }
    assert_eq!(second.handle.status(), Status::Joined);
}
