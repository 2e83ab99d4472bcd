//! `Debug` output, which must be safe to print under any lock of the application.

use std::fmt::{self, Debug, Write as _};
use std::pin::pin;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use foca_runtime::NodeId;

use crate::support::poll::{is_ready, now_or_never};
use crate::support::sim::{Member, MemberHandle, Net};

const SECOND: Duration = Duration::from_secs(1);

/// Calls `check` with each object of a node, and a text that its output must contain.
fn with_objects(check: impl Fn(&MemberHandle, &dyn Debug, &str)) {
    let net = Net::new();
    let mut member = net.member(0);
    let node = member.handle.clone();
    let me = node.identity();
    let mut queries = node.queries();
    let mut pending = pin!(node.query(&me, "load", &[7], 60 * SECOND));
    assert!(!is_ready(pending.as_mut()));
    net.run(&mut [&mut member], SECOND);
    let query = now_or_never(queries.next()).flatten().expect("a query");
    let mut updates = node.watch();
    let update = updates.try_next().expect("the first update");

    let handle = format!("Handle {{ identity: {me:?}, ");
    let listed = format!("MemberView {{ id: {me:?}, state: Alive, is_me: true }}");
    let objects: [(&dyn Debug, &str); 13] = [
        (&node, &handle),
        (&node.election(|_| true), &handle),
        (&node.election(|_| true).quorum(1), &handle),
        (&node.election(|_| true).quorum(3), "quorum: 3"),
        (&node.events(), "Events { .. }"),
        (&node.user_events::<u8>(), "UserEvents { missed: 0, .. }"),
        (&queries, "Queries { .. }"),
        (&query, r#"name: "load", payload: [7]"#),
        (&updates, &listed),
        (&update, &listed),
        (&update.view, &listed),
        (&update.view.ring(|_| true), &listed),
        (&member.driver, "Driver { unsent: None, .. }"),
    ];
    for (object, expected) in objects {
        check(&node, object, expected);
    }
}

/// Formats `object` while another thread holds the node lock.
fn format_while_locked(node: &MemberHandle, object: &dyn Debug) -> String {
    let (locked, is_locked) = mpsc::channel();
    let (formatted, is_formatted) = mpsc::channel();
    thread::scope(|scope| {
        // The holder gives up after a while, so that a failing test ends.
        let holder = scope.spawn(move || {
            node.with_broadcasts(|_| {
                locked.send(()).expect("the test waits");
                is_formatted.recv_timeout(30 * SECOND).is_ok()
            })
        });
        is_locked.recv().expect("no panic");
        let text = format!("{object:?}");
        let _ = formatted.send(());
        assert!(
            holder.join().expect("no panic"),
            "{text} waited for the lock"
        );
        text
    })
}

#[test]
fn debug_does_not_wait_for_the_node_lock() {
    with_objects(|node, object, expected| {
        let text = format_while_locked(node, object);
        assert!(text.contains(expected), "{text} lacks {expected}");
    });
}

#[test]
fn debug_does_not_write_under_the_node_lock() {
    struct Output<'a>(&'a MemberHandle, String);

    impl fmt::Write for Output<'_> {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            assert!(!self.0.is_locked(), "{text:?} is written under the lock");
            self.1.write_str(text)
        }
    }

    with_objects(|node, object, expected| {
        let mut output = Output(node, String::new());
        write!(output, "{object:?}").expect("no error");
        assert!(output.1.contains(expected), "{} lacks {expected}", output.1);
    });
}

#[test]
fn unlocked_handle_shows_its_status_and_peers() {
    let (Member { handle, .. }, _second) = &Net::new().pair();
    let me = handle.identity();
    let expected = format!("Handle {{ identity: {me:?}, status: Joined, members: 1, .. }}");
    assert_eq!(format!("{handle:?}"), expected);
}

#[test]
fn locked_handle_shows_the_latest_identity() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let node = first.handle.clone();
    let next = NodeId::new(Net::addr(0), 7);
    node.set_identity(next).expect("a later generation");
    net.run(&mut [&mut first, &mut second], SECOND);
    let expected = format!("Handle {{ identity: {next:?}, .. }}");
    assert_eq!(format_while_locked(&node, &node), expected);
}
