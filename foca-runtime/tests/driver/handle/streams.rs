//! The subscriptions of a handle as `Stream`s.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::{Change, Event};
use futures_core::Stream;

use crate::support::poll::{is_ready, now_or_never};
use crate::support::sim::Net;

const SECOND: Duration = Duration::from_secs(1);

/// Returns the items that are ready, and whether the stream has ended.
fn drain<S: Stream + Unpin>(stream: &mut S) -> (Vec<S::Item>, bool) {
    let mut items = Vec::new();
    let mut cx = Context::from_waker(Waker::noop());
    loop {
        match Pin::new(&mut *stream).poll_next(&mut cx) {
            Poll::Ready(Some(item)) => items.push(item),
            Poll::Ready(None) => return (items, true),
            Poll::Pending => return (items, false),
        }
    }
}

#[test]
fn streams_yield_their_items_and_end_with_the_driver() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let (node, peer) = (first.handle.clone(), second.handle.clone());
    let (me, peer_id) = (node.identity(), peer.identity());
    let (mut events, mut updates) = (node.events(), node.watch());
    let (mut user_events, mut queries) = (node.user_events::<u32>(), node.queries());
    peer.send_event(&7_u32).expect("a short event");
    net.run(&mut [&mut first, &mut second], 30 * SECOND);
    let mut query = pin!(peer.query(&me, "load", b"", 60 * SECOND));
    assert!(!is_ready(query.as_mut()));
    net.run(&mut [&mut first, &mut second], SECOND);

    let joined = vec![Event::MemberUp(peer_id), Event::Joined];
    assert_eq!(drain(&mut events), (joined, false));
    let (items, has_ended) = drain(&mut updates);
    let changes: Vec<_> = items.iter().map(|update| &update.changes[..]).collect();
    assert!(matches!(changes[..], [[Change::Up(_), Change::Up(_)]]) && !has_ended);
    let (items, has_ended) = drain(&mut user_events);
    assert!(
        matches!(&items[..], [event] if (event.from, event.value) == (peer_id, 7)) && !has_ended
    );
    let (items, has_ended) = drain(&mut queries);
    assert!(matches!(&items[..], [query] if query.name == "load") && !has_ended);

    node.stop();
    first.run();
    let ended = [
        drain(&mut events).1,
        drain(&mut updates).1,
        drain(&mut user_events).1,
        drain(&mut queries).1,
    ];
    assert_eq!(ended, [true; 4]);
    let error = now_or_never(node.ready())
        .expect("no wait")
        .expect_err("stopped");
    assert!(
        error.to_string().starts_with("the node has stopped"),
        "{error}"
    );
}

#[test]
fn clones_of_the_event_stream_share_one_queue() {
    let (first, second) = Net::new().pair();
    let mut events = first.handle.events();
    let mut clone = events.clone();
    assert_eq!(
        events.try_next(),
        Some(Event::MemberUp(second.handle.identity()))
    );
    assert_eq!(now_or_never(clone.next()), Some(Some(Event::Joined)));
    assert_eq!(events.try_next(), None);
}

#[test]
fn views_are_equal_until_the_members_change() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let before = first.handle.view();
    assert_eq!(before, first.handle.view());

    second.handle.set_meta(&7_u8).expect("a short value");
    let _ = first.handle.user_events::<u8>();
    net.run(&mut [&mut first, &mut second], 30 * SECOND);
    let after = first.handle.view();
    assert_ne!(before, after);
    // Postcard encodes a `u8` as itself.
    let peer = after.get(&Net::addr(1)).expect("a member");
    assert_eq!(peer.meta_bytes(), Some(&[7][..]));
}
