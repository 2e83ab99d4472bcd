//! The flush of events and metadata before a graceful leave.

use std::time::Duration;

use foca_runtime::error::{EventError, LeaveError};
use foca_runtime::metadata::UserEvents;
use foca_runtime::{Config, Event, NodeId, Status};

use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(3);

fn start(net: &Net, n: u16) -> Member {
    net.member_with(n, |config| {
        config
            .config(Config::lan())
            .seeds([Net::addr(0)])
            .name(format!("member-{n}"))
            .retain_departed(60 * SECOND)
    })
}

/// Starts two members and runs until their metadata has converged.
fn pair(net: &Net) -> (Member, Member) {
    let mut stayer = start(net, 0);
    let mut leaver = start(net, 1);
    net.run(&mut [&mut stayer, &mut leaver], 5 * SECOND);
    (stayer, leaver)
}

/// Makes the first member leave. Returns the result and the elapsed time.
fn leave(net: &Net, members: &mut [&mut Member]) -> (Result<(), LeaveError>, Duration) {
    let handle = members[0].handle.clone();
    let start = net.now();
    let outcome = net.wait(members, TIMEOUT, handle.leave_gracefully(TIMEOUT));
    (outcome, net.now().duration_since(start))
}

fn unread(events: &mut UserEvents<NodeId, u8>) -> usize {
    std::iter::from_fn(|| now_or_never(events.next()).flatten()).count()
}

/// Rule: EVENT-7
#[test]
fn leave_delivers_events_and_the_latest_tags() {
    let net = Net::new();
    let (mut stayer, mut leaver) = pair(&net);
    let mut events = stayer.handle.user_events::<u8>();
    let _watch = stayer.handle.watch();
    // The rate limit holds the second change back.
    for state in ["busy", "drained"] {
        leaver.handle.set_tags([("state", state)]).expect("short");
    }
    (0..10_u8).for_each(|n| leaver.handle.send_event(&n).expect("accepted"));
    leaver.handle.leave();
    assert_eq!(leaver.handle.status(), Status::Left);
    assert_eq!(leaver.handle.send_event(&0_u8), Err(EventError::Stopped));
    let handle = leaver.handle.clone();
    net.wait(&mut [&mut stayer, &mut leaver], SECOND, handle.left());

    assert_eq!(unread(&mut events), 10);
    let view = stayer.handle.view();
    let states: Vec<&str> = view.gone().map(|member| member.tag("state")).collect();
    assert_eq!(states, ["drained"]);
}

/// Rule: EVENT-8
#[test]
fn settled_events_do_not_delay_the_leave() {
    let net = Net::new();
    let (mut stayer, mut leaver) = pair(&net);
    leaver.handle.send_event(&1_u8).expect("accepted");
    net.run(&mut [&mut stayer, &mut leaver], 35 * SECOND);
    // Four gossip rounds. A flush would wait for the peer, which does not run.
    let (outcome, took) = leave(&net, &mut [&mut leaver]);
    assert_eq!(outcome, Ok(()));
    assert!(took <= SECOND * 4 / 5, "{took:?}");
}

#[test]
fn failed_flush_is_reported_and_leaves_time_for_the_leave() {
    let net = Net::new();
    let (mut stayer, mut leaver) = pair(&net);
    let log = Log::begin();
    net.socket(1, |socket| socket.is_held = true);
    leaver.handle.send_event(&1_u8).expect("accepted");
    let (outcome, took) = leave(&net, &mut [&mut leaver, &mut stayer]);
    let Err(LeaveError::Unflushed(error)) = outcome else {
        panic!("{outcome:?}");
    };
    assert_eq!((error.events, error.metadata, error.peers), (1, false, 1));
    assert!(took < TIMEOUT, "{took:?}");
    assert!(
        log.text().contains("could not flush 1 event"),
        "{}",
        log.text()
    );
    let left = Event::MemberLeft(leaver.handle.identity());
    assert!(stayer.events().contains(&left));
}

/// Rule: EVENT-8
#[test]
fn flush_without_peers_fails_unless_the_member_is_the_whole_cluster() {
    for (n, is_ok) in [(0, true), (1, false)] {
        let net = Net::new();
        let mut member = start(&net, n);
        member.handle.send_event(&1_u8).expect("accepted");
        let (outcome, took) = leave(&net, &mut [&mut member]);
        assert_eq!((outcome.is_ok(), took.is_zero()), (is_ok, is_ok));
    }

    let net = Net::new();
    let (_partitioned, mut leaver) = pair(&net);
    net.run(&mut [&mut leaver], 30 * SECOND);
    leaver.handle.send_event(&1_u8).expect("accepted");
    let (outcome, _) = leave(&net, &mut [&mut leaver]);
    assert!(matches!(outcome, Err(LeaveError::Unflushed(error)) if error.peers == 0));
}

#[test]
fn stop_during_the_flush_is_reported() {
    let net = Net::new();
    let (_stayer, mut leaver) = pair(&net);
    leaver.handle.send_event(&1_u8).expect("accepted");
    assert_eq!(now_or_never(leaver.handle.leave_gracefully(TIMEOUT)), None);
    leaver.handle.stop();
    let (outcome, _) = leave(&net, &mut [&mut leaver]);
    assert!(matches!(outcome, Err(LeaveError::Unflushed(_))));
}

#[test]
fn unsent_leave_is_reported() {
    let net = Net::new();
    let (_stayer, mut leaver) = pair(&net);
    net.socket(1, |socket| socket.is_blocked = true);
    let (outcome, _) = leave(&net, &mut [&mut leaver]);
    assert_eq!(outcome, Err(LeaveError::NotSent));
}

#[test]
fn set_identity_cancels_a_leave_that_is_flushing() {
    let net = Net::new();
    let (mut stayer, mut leaver) = pair(&net);
    let mut events = stayer.handle.user_events::<u8>();
    leaver.handle.send_event(&1_u8).expect("accepted");
    leaver.handle.leave();
    assert_eq!(leaver.handle.set_identity(leaver.handle.identity()), Ok(()));
    leaver.handle.send_event(&2_u8).expect("accepted");
    net.run(&mut [&mut stayer, &mut leaver], 10 * SECOND);
    assert_eq!(leaver.handle.status(), Status::Joined);
    assert_eq!(stayer.handle.members().len(), 1);
    assert_eq!(unread(&mut events), 2);
}
