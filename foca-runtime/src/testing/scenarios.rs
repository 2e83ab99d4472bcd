//! The conformance scenarios that every executor adapter and transport must pass.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use foca_core::{Accepted, Event, Identity as _, Status};

use crate::Addressable as _;
use crate::io::adapter::Io as _;
use crate::testing::executor::{Running, run, run_node, run_with, with_timeout, within};
use crate::testing::shell::{Shell, bind_any};
use crate::testing::testbed::Testbed;

/// How long the slow resolver blocks unless it is released.
const SLOW_LOOKUP: Duration = Duration::from_secs(10);

/// Checks that three nodes join, that a graceful leave reaches the others, and that stopping a
/// driver completes it and ends its event stream.
pub fn members_meet_and_part(testbed: &impl Testbed) {
    testbed.block_on(async {
        let [first, second, third] = three(testbed, "meet and part").await;
        let left = Event::MemberLeft(third.handle.identity());
        third.handle.leave();
        for member in [&first, &second] {
            wait_for(testbed, member, &left, "receive the leave notice").await;
        }
        wait_for(
            testbed,
            &third,
            &Event::Left,
            "the graceful leave completes",
        )
        .await;
        with_timeout(testbed, third.handle.left(), "the leave completes").await;
        assert_eq!(third.handle.status(), Status::Left);

        third.handle.stop();
        wait_for_end(testbed, &third).await;
        within(testbed, "the driver completes", || third.has_completed()).await;
        assert_eq!(first.handle.members().len(), 1);
    });
}

/// Checks that all peers declare a crashed node down.
pub fn crashes_are_detected(testbed: &impl Testbed) {
    testbed.block_on(async {
        let [first, second, third] = three(testbed, "crash").await;
        let down = Event::MemberDown(third.handle.identity());
        third.kill();
        for member in [&first, &second] {
            wait_for(testbed, member, &down, "notice the crash").await;
        }
        wait_for_end(testbed, &third).await;
    });
}

/// Checks that a custom broadcast reaches all peers.
pub fn broadcasts_arrive(testbed: &impl Testbed) {
    testbed.block_on(async {
        let [first, second, third] = three(testbed, "broadcast").await;
        assert_eq!(second.handle.broadcast(b"hello"), Ok(Accepted::Spread));
        for member in [&first, &third] {
            wait_for_broadcast(testbed, member, b"hello").await;
        }
    });
}

/// Checks that metadata reaches all members, including a late joiner, and that a user event does
/// too.
pub fn metadata_and_events_arrive(testbed: &impl Testbed) {
    const CLUSTER: &str = "metadata";
    testbed.block_on(async {
        let [first, second, third] = three(testbed, CLUSTER).await;
        let fourth = run_node(testbed, CLUSTER, &[first.addr()]);
        let members = [first, second, third, fourth];

        for (number, member) in (0_u32..).zip(&members) {
            member.handle.set_meta(&number).expect("four bytes");
        }
        within(testbed, "the metadata arrives", || {
            members.iter().all(|member| {
                let view = member.handle.view();
                let mut numbers: Vec<u32> = view.with_meta().map(|(_, number)| *number).collect();
                numbers.sort_unstable();
                numbers == [0, 1, 2, 3]
            })
        })
        .await;

        let mut listeners = members
            .each_ref()
            .map(|member| member.handle.user_events::<String>());
        let event = "deploy".to_owned();
        members[1].handle.send_event(&event).expect("a short one");
        for listener in &mut listeners {
            let received = with_timeout(testbed, listener.next(), "the event arrives").await;
            let received = received.expect("the driver runs");
            assert_eq!(
                (received.from, &received.value),
                (members[1].handle.identity(), &event)
            );
        }
    });
}

/// Checks that handles work on threads outside the executor, and wake the driver from there.
pub fn commands_come_from_plain_threads(testbed: &impl Testbed) {
    testbed.block_on(async {
        let first = run_node(testbed, "threads", &[]);
        let second = run_node(testbed, "threads", &[]);
        let (handle, seed) = (second.handle.clone(), first.addr());
        let commands = std::thread::spawn(move || {
            handle.join(seed).expect("an address to join");
            handle
                .broadcast(b"from a thread")
                .expect("an item to spread");
            handle.members().len()
        });
        wait_until_met(testbed, [&first, &second]).await;
        assert!(commands.join().expect("a thread that ends") <= 1);
        wait_for_broadcast(testbed, &first, b"from a thread").await;
        let handle = second.handle.clone();
        std::thread::spawn(move || handle.leave())
            .join()
            .expect("a thread that ends");
        let left = Event::MemberLeft(second.handle.identity());
        wait_for(testbed, &first, &left, "receive the leave notice").await;
    });
}

/// Checks that a seed name may resolve late, and that a slow resolver does not block the node.
pub fn late_names(shell: &impl Shell) {
    const NAME: &str = "first.late:7946";
    Shell::block_on(shell, async {
        let first = run(shell, "late names", &[]);
        let (lookups, seed) = (Arc::new(AtomicUsize::new(0)), first.addr());
        let slow_is_over = Arc::new(AtomicBool::new(false));
        let (go_on, may_go_on) = mpsc::channel();
        let may_go_on = Mutex::new(may_go_on);

        let resolver = {
            let (lookups, slow_is_over) = (Arc::clone(&lookups), Arc::clone(&slow_is_over));
            move |name: &str| {
                assert_eq!(name, NAME);
                match lookups.fetch_add(1, Ordering::Relaxed) {
                    0 => Err(io::ErrorKind::NotFound.into()),
                    1 => {
                        let may_go_on = may_go_on.lock().expect("no panic");
                        let is_over = may_go_on.recv_timeout(SLOW_LOOKUP).is_err();
                        slow_is_over.store(is_over, Ordering::Relaxed);
                        Ok(Vec::new())
                    }
                    _ => Ok(vec![seed]),
                }
            }
        };

        let second = run_with(shell, "late names", |config| {
            let config = config.seed_names([NAME]).resolver(resolver);
            config.seed_period(Duration::from_millis(500))
        });
        let third = run(shell, "late names", &[second.addr()]);

        within(shell, "the second lookup begins", || {
            lookups.load(Ordering::Relaxed) == 2
        })
        .await;
        assert_eq!(second.handle.broadcast(b"busy"), Ok(Accepted::Spread));
        wait_for_broadcast(shell, &third, b"busy").await;
        assert!(
            !slow_is_over.load(Ordering::Relaxed),
            "the member waited for a name"
        );

        go_on.send(()).expect("the resolver stays");
        wait_until_met(shell, [&first, &second, &third]).await;
    });
}

/// Checks that binding a port in use fails with `AddrInUse`.
pub fn ports_in_use_are_errors(shell: &impl Shell) {
    Shell::block_on(shell, async {
        let (_taken, addr) = bind_any(shell);
        let error = shell.bind(addr).err().expect("the port is in use");
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    });
}

/// Checks that invalid datagrams are counted and have no other effect.
pub fn garbage_is_counted_and_harmless(testbed: &impl Testbed) {
    const GARBAGE: u64 = 500;
    testbed.block_on(async {
        let [first, second, third] = three(testbed, "garbage").await;
        let rejected = || first.handle.stats().datagrams_rejected.total();
        let bytes_max = testbed.open().0.datagram_bytes_max().unwrap_or(1_400);
        for number in 0..GARBAGE {
            let length = usize::try_from(number * 7).unwrap_or_default() % bytes_max;
            let mut garbage = vec![number.to_le_bytes()[0]; length];
            if number % 2 == 0 && length >= 2 {
                garbage[..2].copy_from_slice(&foca_core::MAGIC);
            }
            testbed
                .inject(&garbage, first.handle.identity().endpoint())
                .expect("loopback takes datagrams");
            if number % 25 == 24 {
                // Send in batches that fit into any socket buffer or queue.
                within(testbed, "the garbage is counted", || rejected() > number).await;
            }
        }
        for member in [&first, &second, &third] {
            assert_eq!(member.handle.members().len(), 2);
            while let Some(event) = member.handle.events().try_next() {
                assert!(!matches!(event, Event::MemberDown(_)), "{event:?}");
            }
        }
    });
}

/// Checks that errors from sending to a closed port do not stop the driver.
pub fn closed_ports_are_survived(testbed: &impl Testbed) {
    testbed.block_on(async {
        let [first, second, _third] = three(testbed, "closed port").await;
        let (io, closed) = testbed.open();
        drop(io);
        for _ in 0..20 {
            first
                .handle
                .join(closed.addr().clone())
                .expect("an address to join");
            testbed.sleep(Duration::from_millis(20)).await;
        }
        assert!(!first.handle.has_ended());
        assert_eq!(first.handle.broadcast(b"still here"), Ok(Accepted::Spread));
        wait_for_broadcast(testbed, &second, b"still here").await;
    });
}

/// Starts three nodes, waits until they have joined, and drains their events.
async fn three<T: Testbed>(testbed: &T, cluster: &str) -> [Running<T::Id>; 3] {
    let first = run_node(testbed, cluster, &[]);
    let second = run_node(testbed, cluster, &[first.addr()]);
    let third = run_node(testbed, cluster, &[first.addr()]);
    let members = [first, second, third];
    wait_until_met(testbed, members.each_ref()).await;
    for member in &members {
        while member.handle.events().try_next().is_some() {}
    }
    members
}

/// Waits until each of the nodes lists exactly the others.
async fn wait_until_met<T: Testbed, const N: usize>(testbed: &T, members: [&Running<T::Id>; N]) {
    let lists_all = |member: &&Running<T::Id>| {
        let mut ids = vec![member.handle.identity()];
        ids.extend(member.handle.members().into_iter().map(|peer| peer.id));
        let is_listed = |other: &&Running<T::Id>| ids.contains(&other.handle.identity());
        member.handle.members().len() == N - 1 && members.iter().all(is_listed)
    };
    within(testbed, "all members meet", || {
        members.iter().all(lists_all)
    })
    .await;
}

async fn wait_for_broadcast<T: Testbed>(testbed: &T, member: &Running<T::Id>, item: &[u8]) {
    let has_arrived = || member.handle.with_broadcasts(|heard| heard.has(item));
    within(testbed, "the broadcast arrives", has_arrived).await;
}

/// Consumes events until their stream ends.
async fn wait_for_end<T: Testbed>(testbed: &T, member: &Running<T::Id>) {
    let mut events = member.handle.events();
    let what = "the end of events";
    while with_timeout(testbed, events.next(), what).await.is_some() {}
    assert!(member.handle.has_ended());
}

/// Consumes events until the expected one arrives.
async fn wait_for<T: Testbed>(
    testbed: &T,
    member: &Running<T::Id>,
    awaited: &Event<T::Id>,
    what: &str,
) {
    loop {
        match with_timeout(testbed, member.handle.events().next(), what).await {
            Some(event) if event == *awaited => return,
            Some(_) => {}
            None => panic!("the events ended before this happened: {what}"),
        }
    }
}
