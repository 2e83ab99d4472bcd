//! Queries and responses through the public API.

use std::iter::{once, repeat};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use foca_core_support::salted;
use foca_runtime::io::Instant;
use foca_runtime::limits::{OUTGOING_QUERIES_MAX, RESPONSE_BYTES_MAX};
use foca_runtime::protocol::{Member as Record, Node};
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec, QueryError};

use crate::support::log::Log;
use crate::support::mock_io::{MockMember, WALL_CLOCK};
use crate::support::poll::{is_ready, now_or_never};
use crate::support::sim::{Member, MemberHandle, Net, WakeFlag};

const SECOND: Duration = Duration::from_secs(1);

type Response = Result<Vec<u8>, QueryError>;

/// Queries the second member, whose handler responds to `ping` and fails `fail`.
fn send_query(net: &Net, (first, second): (&mut Member, &mut Member), name: &str) -> Response {
    let node = first.handle.clone();
    let other = second.handle.identity();
    let mut queries = second.handle.queries();
    let mut pending = pin!(node.query(&other, name, b"there?", 5 * SECOND));
    let mut response = None;
    net.run_until(&mut [first, second], 10 * SECOND, |_| {
        while let Some(Some(query)) = now_or_never(queries.next()) {
            assert_eq!(query.from, node.identity());
            assert!(query.within <= 5 * SECOND && query.within > 4 * SECOND);
            assert_eq!(query.payload, b"there?");
            match query.name.as_str() {
                "ping" => assert_eq!(query.respond("pong"), Ok(())),
                "fail" => query.fail(0, [b'x'; 2_000]),
                "long" => assert_eq!(query.respond([0; 2_000]), Err(QueryError::TooLong)),
                _ => {}
            }
        }
        response = response.take().or_else(|| now_or_never(pending.as_mut()));
        response.is_some()
    });
    response.expect("timed out")
}

#[test]
fn application_responds_to_queries() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut send_query = |name| send_query(&net, (&mut first, &mut second), name);
    assert_eq!(send_query("ping"), Ok(b"pong".to_vec()));
    assert_eq!(send_query("other"), Err(QueryError::Unanswered));
    let failed = |code, text: &[u8]| {
        let text = text.to_vec();
        Err(QueryError::Failed { code, text })
    };
    assert_eq!(send_query("fail"), failed(1, &[b'x'; RESPONSE_BYTES_MAX]));
    let too_long = QueryError::TooLong.to_string();
    assert_eq!(send_query("long"), failed(1, too_long.as_bytes()));
    assert_eq!(send_query(&"x".repeat(65)), Err(QueryError::TooLong));
}

#[test]
fn queries_without_a_listener_fail_immediately() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    // Let gossip settle, so that probes advertise which members support queries.
    net.run(&mut [&mut first, &mut second], 30 * SECOND);
    let node = first.handle.clone();
    let other = second.handle.identity();
    let start = net.now();
    let pending = || node.query(&other, "ping", b"", 5 * SECOND);
    let response = net.wait(&mut [&mut first, &mut second], SECOND, pending());
    assert_eq!(response, Err(QueryError::TakesNoPart));
    // The peer now supports queries, but its only listener has been dropped.
    drop(second.handle.queries());
    net.run(&mut [&mut first, &mut second], SECOND);
    let response = net.wait(&mut [&mut first, &mut second], SECOND, pending());
    assert_eq!(response, Err(QueryError::Unanswered));
    let me = node.identity();
    let own = node.query(&me, "ping", b"", 5 * SECOND);
    let response = net.wait(&mut [&mut first, &mut second], SECOND, own);
    assert_eq!(response, Err(QueryError::Unanswered));
    let waited = net.now().duration_since(start);
    assert!(waited < SECOND + SECOND / 10, "{waited:?}");
}

#[test]
fn queries_fail_when_either_node_stops() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut queries = second.handle.queries();
    let node = first.handle.clone();
    let other = second.handle.identity();
    let mut pending = pin!(node.query(&other, "ping", b"", 60 * SECOND));
    assert!(now_or_never(pending.as_mut()).is_none());
    net.run(&mut [&mut first, &mut second], SECOND);
    let query = now_or_never(queries.next()).flatten().expect("a query");
    assert!(query.within < 60 * SECOND && query.within > 57 * SECOND);
    // This query expires before it is read.
    let late = net.wait(
        &mut [&mut first, &mut second],
        3 * SECOND,
        node.query(&other, "late", b"", SECOND),
    );
    assert_eq!(late, Err(QueryError::NoAnswer));
    net.run(&mut [&mut first, &mut second], SECOND);
    assert!(now_or_never(queries.next()).is_none());
    second.handle.stop();
    net.run(&mut [&mut first, &mut second], SECOND);
    assert!(matches!(now_or_never(queries.next()), Some(None)));
    assert_eq!(query.respond("late"), Ok(()));
    let response = net.wait(&mut [&mut first], 30 * SECOND, pending);
    assert_eq!(response, Err(QueryError::Down));

    let silent = node.diagnostics().probe_failures;
    assert_eq!(silent.len(), 1);
    assert!(silent[0].id == other && silent[0].times > 0, "{silent:?}");

    let me = node.identity();
    let _queries = node.queries();
    let mut own = pin!(node.query(&me, "ping", b"", 60 * SECOND));
    assert!(now_or_never(own.as_mut()).is_none());
    node.stop();
    net.run(&mut [&mut first], SECOND);
    assert_eq!(now_or_never(own), Some(Err(QueryError::Stopped)));
    let late = node.query(&me, "ping", b"", SECOND);
    assert_eq!(after_one_yield(late), Err(QueryError::Stopped));
}

/// Returns the output of a future that must yield to the executor exactly once.
fn after_one_yield<T>(future: impl Future<Output = T>) -> T {
    let is_woken = Arc::new(WakeFlag(AtomicBool::new(false)));
    let waker = Waker::from(Arc::clone(&is_woken));
    let mut future = pin!(future);
    let first = future.as_mut().poll(&mut Context::from_waker(&waker));
    assert!(first.is_pending() && is_woken.0.load(Ordering::Relaxed));
    now_or_never(future).expect("ready at the second poll")
}

#[test]
fn query_that_cannot_be_sent_yields_before_it_fails() {
    let member = Net::new().member(0);
    let node = &member.handle;
    let (me, absent) = (node.identity(), NodeId::new(Net::addr(1), 1));
    let query = |to, payload| node.query(to, "get", payload, SECOND);
    assert_eq!(after_one_yield(query(&absent, b"")), Err(QueryError::Down));
    assert_eq!(
        after_one_yield(query(&me, &[0; 2_000])),
        Err(QueryError::TooLong)
    );

    node.merge([Record::alive(absent)]).expect("running");
    let mut outstanding: Vec<_> = (0..OUTGOING_QUERIES_MAX)
        .map(|_| Box::pin(query(&absent, b"")))
        .collect();
    assert!(!outstanding.iter_mut().any(|query| is_ready(query.as_mut())));
    assert_eq!(
        after_one_yield(query(&absent, b"")),
        Err(QueryError::TooMany)
    );
}

/// A process that is restored from a snapshot sees a stall, and must not repeat query numbers.
/// Rule: ASK-8
#[test]
fn stall_starts_new_query_numbers_once() {
    let id = NodeId::new(Net::addr(0), 1);
    let config = NodeConfig::new(id, PostcardCodec).random_seed(salted(1));
    let mut now = Instant::ZERO;
    let mut node = Node::new(config, now).expect("a valid configuration");
    let mut previous = 0_u32;
    let mut is_next = |node: &mut Node<_, _>, now| {
        node.query(now, &id, ("load", b""), SECOND)
            .expect("accepted");
        // The number is private, and only its receiver can show it.
        let query = format!("{:?}", node.poll_query().expect("the query"));
        let (_, number) = query.rsplit_once("number: ").expect("the number");
        let number: u32 = number.trim_end_matches(" }").parse().expect("a number");
        std::mem::replace(&mut previous, number).wrapping_add(1) == number
    };
    is_next(&mut node, now);
    for _ in 0..10 {
        now = now + SECOND;
        node.handle_timeout(now);
    }
    assert!(is_next(&mut node, now));
    // The application runs before the node's timers, and then after them.
    now = now + 5 * SECOND;
    assert!(!is_next(&mut node, now));
    node.handle_timeout(now);
    assert!(is_next(&mut node, now));
    now = now + 5 * SECOND;
    node.handle_timeout(now);
    assert!(!is_next(&mut node, now));
    node.handle_suspension(5 * SECOND);
    assert!(!is_next(&mut node, now));
    assert!(is_next(&mut node, now));
}

/// Runs two members for `duration`, and lets `load` act on them whenever time has passed. Returns
/// their log.
fn log_under_load(
    duration: Duration,
    mut load: impl FnMut(&MemberHandle, &MemberHandle),
) -> String {
    let log = Log::begin();
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let handles = [first.handle.clone(), second.handle.clone()];
    handles.iter().for_each(|handle| drop(handle.queries()));
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    for _ in 0..duration.as_millis() / 100 {
        load(&handles[0], &handles[1]);
        net.run(&mut [&mut first, &mut second], SECOND / 10);
    }
    log.text()
}

/// Returns a load that sends the next of `counts` queries each time, to which
/// the peer responds with `response`.
fn queries(
    mut counts: impl Iterator<Item = usize>,
    response: Option<&[u8]>,
) -> impl FnMut(&MemberHandle, &MemberHandle) {
    let mut incoming = None;
    let mut pending = Vec::new();
    move |caller, responder| {
        let incoming = incoming.get_or_insert_with(|| responder.queries());
        while let Some(response) = response
            && let Some(Some(query)) = now_or_never(incoming.next())
        {
            assert_eq!(query.respond(response), Ok(()));
        }
        for _ in 0..counts.next().unwrap_or(0) {
            let (caller, to) = (caller.clone(), responder.identity());
            let mut query =
                Box::pin(async move { caller.query(&to, "get", b"", 9 * SECOND).await });
            if now_or_never(query.as_mut()).is_none() {
                pending.push(query);
            }
        }
    }
}

/// Rule: ASK-11
#[test]
fn lasting_overload_names_its_limit_once() {
    let logs = [
        (
            "QUERIES_PER_MEMBER_MAX",
            log_under_load(15 * SECOND, queries(repeat(2), None)),
        ),
        (
            "`answers_bytes_per_second`",
            log_under_load(15 * SECOND, queries(repeat(32), Some(&[0; 1_024]))),
        ),
        (
            "EVENTS_PENDING_MAX",
            log_under_load(
                15 * SECOND,
                |sender, _| while sender.send_event(&7).is_ok() {},
            ),
        ),
    ];
    for (limit, log) in logs {
        assert_eq!(log.matches(limit).count(), 1, "{limit}: {log}");
    }
}

/// Rule: ASK-11
#[test]
fn burst_causes_no_warning() {
    let counts = once(200).chain(repeat(1));
    let log = log_under_load(15 * SECOND, queries(counts, Some(b"small")));
    assert!(!log.contains("queries"), "{log}");
}

/// The first burst also finds out whether the peer supports queries.
/// Rule: ASK-5, ASK-11
#[test]
fn repeated_bursts_to_an_instant_handler_cause_no_warning() {
    let log = Log::begin();
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let (caller, responder) = (first.handle.clone(), second.handle.clone());
    let (mut incoming, to) = (responder.queries(), responder.identity());
    let startup_log = log.text();
    for _ in 0..15 {
        let send = |_| Box::pin(caller.query(&to, "get", b"", 5 * SECOND));
        let mut pending: Vec<_> = (0..200).map(send).collect();
        while !pending.is_empty() {
            net.run(&mut [&mut first, &mut second], SECOND / 1_000);
            while let Some(Some(query)) = now_or_never(incoming.next()) {
                assert_eq!(query.respond("small"), Ok(()));
            }
            pending.retain_mut(|query| {
                let result = now_or_never(query.as_mut());
                assert!(!matches!(result, Some(Err(_))), "{result:?}");
                result.is_none()
            });
        }
        net.run(&mut [&mut first, &mut second], SECOND);
    }
    assert!(responder.meta_stats().questions_refused > 15);
    assert_eq!(log.text(), startup_log);
}

/// Rule: ASK-8
#[test]
fn clock_jump_starts_new_query_numbers_despite_a_fixed_random_seed() {
    let net = Net::new();
    let mut caller = MockMember::new(&net, Config::simple(), &[]);
    let mut responder = net.member(1);
    let _queries = (caller.handle.queries(), responder.handle.queries());
    caller.run(&mut [&mut responder], 30 * SECOND);
    net.socket(1, |socket| socket.is_held = true);
    let (node, to) = (caller.handle.clone(), responder.handle.identity());
    let mut next_number = || {
        let mut query = pin!(node.query(&to, "marker", b"", SECOND));
        assert!(now_or_never(query.as_mut()).is_none());
        caller.run(&mut [&mut responder], SECOND / 100);
        let (datagram, _) = net
            .socket(1, |socket| socket.held.pop())
            .expect("the query");
        let name = datagram.windows(6).position(|window| window == b"marker");
        let number = datagram[name.expect("the query") - 9..].first_chunk();
        u32::from_be_bytes(*number.expect("four bytes"))
    };
    let first = next_number();
    assert_eq!(next_number(), first.wrapping_add(1));
    WALL_CLOCK.set(WALL_CLOCK.get() + 3_600 * SECOND);
    assert_ne!(next_number(), first.wrapping_add(2));
}
