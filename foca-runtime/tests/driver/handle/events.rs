//! Overflow of the event queue.

use std::time::Duration;

use foca_runtime::{Event, NodeId};

use crate::support::sim::{Member, Net};

#[test]
fn lost_events_are_reported() {
    const OTHERS: u16 = 6;
    let net = Net::new();
    let mut first = net.member_with(0, |config| config.events_max(2));
    let mut others: Vec<Member> = (1..=OTHERS).map(|n| net.member(n)).collect();
    let mut all: Vec<&mut Member> = others.iter_mut().collect();
    all.push(&mut first);
    net.run(&mut all, Duration::from_secs(5));
    assert_eq!(first.handle.members().len(), usize::from(OTHERS));

    assert_eq!(first.handle.driver_stats().events_lost, 0, "no reader yet");

    // There is one `MemberUp` per peer and one `Joined`. The queue holds two of them.
    let lost = u64::from(OTHERS) + 1 - 2;
    let events = first.events();
    assert!(
        matches!(events.as_slice(), [Event::MemberUp(_), Event::Joined, Event::Lost(n)] if *n == lost),
        "{events:?}"
    );
    assert_eq!(first.handle.driver_stats().events_lost, lost);

    // Delivery resumes once the `Lost` event has been read.
    others[0].handle.leave();
    let mut all: Vec<&mut Member> = others.iter_mut().collect();
    all.push(&mut first);
    net.run(&mut all, Duration::from_secs(5));
    assert_eq!(
        first.events(),
        [Event::MemberLeft(NodeId::new(Net::addr(1), 1))]
    );
}
