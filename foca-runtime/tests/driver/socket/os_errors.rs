//! Errors that Linux reports on a UDP socket with `IP_RECVERR`.
#![cfg(target_os = "linux")]

use std::time::Duration;

use foca_runtime::Config;
use foca_runtime::io::SocketError;

use crate::support::log::Log;
use crate::support::mock_io::MockMember;
use crate::support::sim::{Member, Net, is_suspicion};

/// Every `errno` that Linux derives from an ICMP or ICMPv6 message.
const ICMP_ERRNOS: [i32; 10] = [
    libc::EACCES,       // administratively prohibited (ICMPv6)
    libc::ECONNREFUSED, // port unreachable
    libc::EHOSTDOWN,    // host unknown
    libc::EHOSTUNREACH, // host unreachable, filtered, time exceeded
    libc::EMSGSIZE,     // fragmentation needed, packet too big
    libc::ENETUNREACH,  // network unreachable
    libc::ENONET,       // source host isolated
    libc::ENOPROTOOPT,  // protocol unreachable
    libc::EOPNOTSUPP,   // source route failed
    libc::EPROTO,       // parameter problem, unknown ICMPv6 code
];

/// Every `errno` that the driver treats as a local error.
const LOCAL_ERRNOS: [i32; 5] = [
    libc::EAGAIN,
    libc::EINTR,
    libc::EMSGSIZE,
    libc::ENOBUFS,
    libc::ENOMEM,
];

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Starts a member with two peers and one dead seed.
fn cluster(config: Config) -> (MockMember, [Member; 2]) {
    let net = Net::new();
    let mut member = MockMember::new(&net, config.clone(), &[Net::addr(9)]);
    let mut peers = [1, 2]
        .map(|n| net.member_with(n, |peer| peer.config(config.clone()).seeds([Net::addr(0)])));
    member.run(&mut peers.each_mut(), secs(5));
    assert_eq!(member.handle.members().len(), 2);
    (member, peers)
}

#[test]
fn icmp_errors_on_receive_are_only_counted() {
    let log = Log::begin();
    let (mut member, mut peers) = cluster(Config::lan());
    for errno in ICMP_ERRNOS {
        member.faults().recv = Some(errno);
        member.run(&mut peers.each_mut(), secs(2));
    }
    let errors = member.handle.driver_stats().receive_errors;
    assert_eq!(errors.total(), ICMP_ERRNOS.len() as u64);
    assert_eq!(errors.of(SocketError::Other), 0);
    assert_eq!(member.handle.stats().probes_failed, 0);
    assert!(!log.text().contains("receiving failed"), "{}", log.text());
}

#[test]
fn persistent_send_errors_do_not_hide_crashed_peers() {
    for errno in ICMP_ERRNOS.into_iter().chain(LOCAL_ERRNOS) {
        let (mut member, peers) = cluster(Config::lan());
        member.faults().send = Some(errno);
        // Sends that succeed elsewhere must not prolong the grace period.
        member.faults().reachable = Some(Net::addr(9));
        drop(peers);
        for _ in 0..60 {
            member.handle.join(Net::addr(9)).expect("it is running");
            member.run(&mut [], secs(1));
        }
        assert_eq!(member.handle.members().len(), 0, "errno {errno}");
        let stats = member.handle.driver_stats();
        assert_eq!(stats.send_errors.of(SocketError::Other), 0, "errno {errno}");
        let is_local = LOCAL_ERRNOS.contains(&errno);
        assert_eq!(stats.send_errors_as_loss > 0, is_local, "errno {errno}");
    }
}

#[test]
fn short_bursts_of_local_send_errors_cause_no_suspicion() {
    let (mut member, mut peers) = cluster(Config::lan());
    for _ in 0..3 {
        member.faults().send = Some(libc::ENOBUFS);
        member.run(&mut peers.each_mut(), secs(2));
        member.faults().send = None;
        member.run(&mut peers.each_mut(), secs(70));
    }
    let mut events = std::iter::from_fn(|| member.handle.events().try_next());
    assert_eq!(events.find(is_suspicion), None);
    let stats = member.handle.driver_stats();
    assert!(stats.send_errors.of(SocketError::NoBuffers) >= 3);
    assert_eq!(stats.send_errors_as_loss, 0);
}
