//! The deprecated methods do what their replacements do.

#![expect(deprecated, reason = "tests the deprecated names")]

use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use foca_runtime::io::{Instant, SocketError};
use foca_runtime::protocol::Node;
use foca_runtime::{Event, NodeConfig, NodeId, PostcardCodec, despite_reports};

use crate::support::poll::{is_ready, now_or_never};
use crate::support::sim::Net;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn old_handle_methods_query_and_report() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let (node, peer) = (first.handle.clone(), second.handle.identity());
    let event = now_or_never(node.next_event());
    assert_eq!(event, Some(Some(Event::MemberUp(peer))));

    let mut questions = second.handle.questions();
    let mut answer = pin!(node.ask(&peer, "load", b"disk", 60 * SECOND));
    assert!(!is_ready(answer.as_mut()));
    let both = &mut [&mut first, &mut second];
    let question = net.wait(both, 30 * SECOND, questions.next());
    let question = question.expect("a query");
    assert_eq!(
        (&*question.name, &*question.payload),
        ("load", &b"disk"[..])
    );
    assert_eq!(question.answer("low"), Ok(()));
    assert_eq!(net.wait(both, SECOND, answer), Ok(b"low".to_vec()));

    assert_eq!((node.silent().len(), node.told_goodbye()), (0, 0));
    net.run_until(&mut [&mut first], 30 * SECOND, |_| {
        !node.probe_failures().is_empty()
    });
    assert!(matches!(&node.silent()[..], [failures] if failures.id == peer));
    node.leave();
    net.wait(&mut [&mut first], 30 * SECOND, node.left());
    assert_eq!(node.told_goodbye(), 1);
}

#[test]
fn old_node_methods_query_and_cancel() {
    let (me, now) = (NodeId::new(Net::addr(0), 1), Instant::ZERO);
    let mut node = Node::new(NodeConfig::new(me, PostcardCodec), now).expect("valid");
    let number = node.ask(now, &me, ("load", b""), SECOND).expect("accepted");
    let question = node.poll_question().expect("a query");
    assert_eq!(node.answer(&question, 0, b"low"), Ok(()));
    assert_eq!(node.poll_answer(), Some((number, Ok(b"low".to_vec()))));

    // Without the cancellation, this would time out.
    let number = node.ask(now, &me, ("load", b""), SECOND).expect("accepted");
    node.forget_question(number);
    node.handle_timeout(now + 2 * SECOND);
    assert_eq!(node.poll_answer(), None);
}

#[test]
fn old_socket_helpers_classify_and_retry() {
    assert!(SocketError::NoBuffers.is_our_own() && !SocketError::Refused.is_our_own());

    // Only Linux fails an operation to report an earlier ICMP error.
    let mut results = [Err(io::Error::from(ErrorKind::ConnectionRefused)), Ok(())].into_iter();
    let result = despite_reports(|| results.next().expect("two attempts at most"));
    assert_eq!(result.is_ok(), cfg!(target_os = "linux"));
}

#[cfg(target_os = "linux")]
#[test]
fn old_socket_helpers_read_icmp_errors() {
    use std::net::UdpSocket;

    if !foca_runtime_support::skip::has_icmp_errors() {
        return;
    }
    // A connected socket refuses other senders like a closed port, and keeps the port taken.
    let [sender, refusing] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a port"));
    let closed = refusing.local_addr().expect("a bound socket");
    refusing.connect(closed).expect("its own address");
    foca_runtime::hear_refusals(&sender);
    sender.send_to(b"ping", closed).expect("the first send");

    let mut quoted = [0; 4];
    let refusal = (0..2_000).find_map(|_| {
        std::thread::sleep(SECOND / 100);
        foca_runtime::take_refusal(&sender, &mut quoted)
    });
    assert_eq!((refusal, &quoted), (Some((4, closed)), b"ping"));
}
