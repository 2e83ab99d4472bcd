//! `Handle::liveness` distinguishes a stalled driver from an idle one.

use std::time::Duration;

use foca_runtime::{Config, Liveness, Status};

use crate::support::mock_io::MockMember;
use crate::support::sim::{Member, Net};

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn pair(net: &Net) -> (MockMember, Member) {
    let mut member = MockMember::new(net, Config::lan(), &[]);
    let mut peer = net.member_with(1, |peer| peer.config(Config::lan()).seeds([Net::addr(0)]));
    member.run(&mut [&mut peer], secs(5));
    assert_eq!(member.handle.status(), Status::Joined);
    (member, peer)
}

fn assert_stays_live(member: &mut MockMember) {
    for _ in 0..20 {
        member.run(&mut [], secs(30));
        assert_eq!(member.handle.liveness(), Liveness::Live);
    }
}

#[test]
fn stalled_driver_is_reported_until_it_runs_again() {
    let (mut member, mut peer) = pair(&Net::new());
    member.stall(&mut [&mut peer], secs(7));
    assert_eq!(member.handle.liveness(), Liveness::Live);
    member.stall(&mut [&mut peer], secs(3));
    let liveness = member.handle.liveness();
    assert!(
        matches!(liveness, Liveness::Stalled(time) if (secs(9)..=secs(10)).contains(&time)),
        "{liveness:?}"
    );
    member.run(&mut [&mut peer], Duration::ZERO);
    assert_eq!(member.handle.liveness(), Liveness::Live);
    member.handle.stop();
    member.run(&mut [], Duration::ZERO);
    member.stall(&mut [], secs(60));
    assert_eq!(member.handle.liveness(), Liveness::Ended);
}

#[test]
fn partitioned_idle_and_departed_members_stay_live() {
    let (mut partitioned, _) = pair(&Net::new());
    assert_stays_live(&mut partitioned);
    assert_eq!(partitioned.handle.status(), Status::Alone);

    assert_stays_live(&mut MockMember::new(&Net::new(), Config::lan(), &[]));

    let (mut departed, _) = pair(&Net::new());
    departed.handle.leave();
    assert_stays_live(&mut departed);
}

#[test]
fn stall_of_an_idle_driver_is_timed_from_the_first_check() {
    let mut member = MockMember::new(&Net::new(), Config::lan(), &[]);
    member.run(&mut [], secs(1));
    member.stall(&mut [], secs(60));
    assert_eq!(member.handle.liveness(), Liveness::Live);
    member.stall(&mut [], secs(8));
    assert_eq!(member.handle.liveness(), Liveness::Stalled(secs(8)));
}

#[test]
fn driver_that_is_never_polled_is_stalled() {
    let member = MockMember::new(&Net::new(), Config::lan(), &[]);
    member.stall(&mut [], secs(8));
    assert_eq!(member.handle.liveness(), Liveness::Stalled(secs(8)));
}

#[test]
fn stall_timeout_follows_the_probe_period() {
    let mut member = MockMember::new(&Net::new(), Config::lan(), &[]);
    member.handle.set_config(Config::wan()).expect("a preset");
    member.run(&mut [], secs(1));
    assert_eq!(member.handle.liveness(), Liveness::Live);
    member.stall(&mut [], secs(24));
    assert_eq!(member.handle.liveness(), Liveness::Live);
    member.stall(&mut [], secs(1));
    assert_eq!(member.handle.liveness(), Liveness::Stalled(secs(25)));
}

#[test]
fn liveness_does_not_take_the_node_lock() {
    let (member, _) = pair(&Net::new());
    assert!(!member.handle.is_locked());
    member.handle.with_broadcasts(|_| {
        member.stall(&mut [], secs(10));
        assert!(member.handle.is_locked());
        assert!(matches!(member.handle.liveness(), Liveness::Stalled(_)));
    });
}
