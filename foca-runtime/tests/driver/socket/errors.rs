//! Socket errors.

use std::io::ErrorKind;
use std::time::Duration;

use foca_runtime::Status;
use foca_runtime::io::SocketError;

use crate::support::log::Log;
use crate::support::sim::{Net, is_suspicion};

const RECEIVE_ERRORS_MAX: usize = 64;
const RECEIVE_PAUSE: Duration = Duration::from_millis(10);

/// Local errors come first, because they cause no suspicion.
const TRANSIENT: [(ErrorKind, SocketError); 9] = [
    (ErrorKind::WouldBlock, SocketError::WouldBlock),
    (ErrorKind::Interrupted, SocketError::Interrupted),
    (ErrorKind::OutOfMemory, SocketError::NoBuffers),
    (ErrorKind::ConnectionRefused, SocketError::Refused),
    (ErrorKind::ConnectionReset, SocketError::Reset),
    (ErrorKind::HostUnreachable, SocketError::Unreachable),
    (ErrorKind::NetworkUnreachable, SocketError::Unreachable),
    (ErrorKind::NetworkDown, SocketError::Unreachable),
    (ErrorKind::PermissionDenied, SocketError::Denied),
];

#[test]
fn transient_errors_are_only_counted() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let probes_before = first.handle.stats().probes_started;
    for (kind, counted) in TRANSIENT {
        first.events();
        let handle = first.handle.clone();
        let failed_sends = || handle.driver_stats().send_errors.total();
        let before = failed_sends();
        net.socket(0, |socket| {
            socket.receive_errors.push_back(kind);
            socket.sends_fail = Some(kind);
        });
        net.run(&mut [&mut first, &mut second], Duration::from_millis(1_500));
        // Earlier failures slow down the probes, so there may have been nothing to send yet.
        net.run_until(
            &mut [&mut first, &mut second],
            Duration::from_secs(15),
            |_| failed_sends() > before,
        );
        net.socket(0, |socket| socket.sends_fail = None);
        net.run(&mut [&mut first, &mut second], Duration::from_millis(1_500));
        if counted.is_local() {
            let suspicions: Vec<_> = first.events().into_iter().filter(is_suspicion).collect();
            assert_eq!(
                suspicions,
                [],
                "{kind}: an unsent probe causes no suspicion"
            );
        }
    }
    assert!(first.handle.stats().probes_started > probes_before + 4);
    assert!(first.outcome.is_none());
    assert_eq!(first.handle.status(), Status::Joined);
    let stats = first.handle.driver_stats();
    for (kind, counted) in TRANSIENT {
        let expected = TRANSIENT
            .iter()
            .filter(|(_, other)| *other == counted)
            .count() as u64;
        assert_eq!(stats.receive_errors.of(counted), expected, "{kind}");
        assert!(stats.send_errors.of(counted) > 0, "{kind}");
    }
    assert_eq!(stats.receive_errors.total(), TRANSIENT.len() as u64);
}

#[test]
fn unreachable_member_is_declared_down() {
    for kind in [
        ErrorKind::HostUnreachable,
        ErrorKind::PermissionDenied,
        ErrorKind::InvalidInput,
    ] {
        let net = Net::new();
        let mut first = net.member(0);
        let mut second = net.member(1);
        net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
        assert_eq!(first.handle.members().len(), 1);
        net.socket(0, |socket| socket.sends_fail = Some(kind));
        drop(second);
        net.run(&mut [&mut first], Duration::from_secs(20));
        assert_eq!(first.handle.members().len(), 0, "{kind}");
        assert_eq!(first.handle.status(), Status::Alone, "{kind}");
    }
}

#[test]
fn send_errors_never_stop_the_driver() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.socket(0, |socket| {
        socket.sends_fail = Some(ErrorKind::InvalidInput)
    });
    net.run(&mut [&mut first, &mut second], Duration::from_secs(10));
    assert!(first.outcome.is_none());
    assert!(
        first
            .handle
            .driver_stats()
            .send_errors
            .of(SocketError::Other)
            > 0
    );
    net.socket(0, |socket| socket.sends_fail = None);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(40));
    assert_eq!(second.handle.status(), Status::Joined);
}

#[test]
fn failing_socket_is_retried_after_a_pause() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let receives_before = net.socket(0, |socket| socket.receives);
    net.socket(0, |socket| {
        socket.receives_fail = Some(ErrorKind::ConnectionReset)
    });
    let failing = Duration::from_secs(2);
    net.run(&mut [&mut first], failing);
    let receives = net.socket(0, |socket| socket.receives) - receives_before;
    // One batch of attempts per pause, plus one for each of the few deadlines per second.
    let pauses = failing.div_duration_f64(RECEIVE_PAUSE) as u64;
    let limit = (pauses + 20) * RECEIVE_ERRORS_MAX as u64;
    assert!(receives <= limit, "{receives} of at most {limit}");
    assert!(first.handle.driver_stats().receive_pauses >= pauses / 2);

    net.socket(0, |socket| socket.receives_fail = None);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(20));
    assert_eq!(first.handle.status(), Status::Joined);
}

#[test]
fn only_a_node_that_its_socket_stops_logs_an_error() {
    let log = Log::begin();
    let net = Net::new();
    let (mut failing, mut stopped) = net.pair();
    stopped.handle.stop();
    net.socket(0, |socket| {
        socket.receives_fail = Some(ErrorKind::BrokenPipe)
    });
    net.run(&mut [&mut failing, &mut stopped], Duration::from_secs(5));
    assert!(matches!(failing.outcome, Some(Err(_))) && matches!(stopped.outcome, Some(Ok(()))));
    drop((failing, stopped));

    let mut errors = log.take();
    errors.retain(|line| line.starts_with("ERROR"));
    let expected = "ERROR the node has stopped, because its socket failed error=broken pipe";
    assert_eq!(errors, [expected]);
}
