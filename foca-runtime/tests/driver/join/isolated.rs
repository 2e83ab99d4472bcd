//! Members whose seeds do not respond.

use std::io::{self, ErrorKind};
use std::time::Duration;

use foca_runtime::error::ReadyError;
use foca_runtime::{Config, Readiness, SeedStatus, View};

use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

fn ready(net: &Net, members: &mut [&mut Member]) -> (Duration, Result<View, ReadyError>) {
    let (start, handle) = (net.now(), members[0].handle.clone());
    let result = net.wait(members, 90 * SECOND, handle.ready());
    (net.now().duration_since(start), result)
}

fn member(net: &Net, n: u16, seeds: &[u16]) -> Member {
    net.member_with(n, |config| {
        let seeds = seeds.iter().copied().map(Net::addr);
        config
            .config(Config::lan())
            .seeds(seeds)
            .name(format!("host{n}"))
    })
}

/// Rule: JOIN-15
#[test]
fn member_that_is_no_seed_is_ready_only_with_the_cluster() {
    let net = Net::new();
    let mut late = member(&net, 1, &[0]);
    let seeds = vec![Net::addr(0).to_string()];
    for _ in 0..3 {
        let (took, result) = ready(&net, &mut [&mut late]);
        let error = result.expect_err("no seed runs");
        for remedy in ["`may_start_alone`", "`publishNotReadyAddresses: true`"] {
            assert!(error.to_string().contains(remedy), "{error}");
        }
        assert_eq!(
            (took, error),
            (
                10 * SECOND,
                ReadyError::Isolated {
                    seeds: seeds.clone()
                }
            )
        );
    }
    assert_eq!(late.handle.readiness(), Readiness::Isolated { seeds });

    let mut seed = member(&net, 0, &[0]);
    let view = ready(&net, &mut [&mut late, &mut seed])
        .1
        .expect("the seed runs");
    assert!(
        view.iter()
            .map(|member| member.name())
            .eq(["host0", "host1"])
    );
}

#[test]
fn seed_or_member_that_opts_out_is_ready_alone() {
    let net = Net::new();
    let seed = member(&net, 1, &[0, 1]);
    let allowed = net.member_with(2, |config| {
        config.seeds([Net::addr(0)]).may_start_alone(true)
    });
    for mut member in [seed, allowed] {
        assert_eq!(
            ready(&net, &mut [&mut member]).1.map(|view| view.len()),
            Ok(1)
        );
    }
}

#[test]
fn seed_name_makes_a_first_member_only_if_it_lists_that_member_or_none() {
    let cases = [
        (Ok(vec![]), true),
        (Err(ErrorKind::NotFound), false),
        (Ok(vec![Net::addr(0), Net::addr(1)]), true),
        (Ok(vec![Net::addr(0)]), false),
        (Err(ErrorKind::TimedOut), false),
    ];
    for (found, is_first) in cases {
        let net = Net::new();
        let result = found.clone();
        let resolve = move |_: &str| result.clone().map_err(io::Error::from);
        let mut member =
            net.member_with(1, |config| config.seed_names(["seeds:1"]).resolver(resolve));

        // Lookups run on a thread, which virtual time does not wait for.
        let start = std::time::Instant::now();
        loop {
            net.run(&mut [&mut member], 11 * SECOND);
            let is_resolved =
                found.is_err() || member.handle.seeds()[0].1 != SeedStatus::Unresolved;
            if member.handle.readiness().is_ready() || !is_first && is_resolved {
                break;
            }
            assert!(start.elapsed() < 60 * SECOND, "{found:?}");
        }
        assert_eq!(member.handle.readiness().is_ready(), is_first, "{found:?}");
    }
}

/// Rule: JOIN-15
#[test]
fn member_leads_only_once_it_is_ready_and_then_also_alone() {
    let net = Net::new();
    let mut late = member(&net, 1, &[0]);
    let election = late.handle.election(|it| it.name() == "host1").quorum(1);
    net.run_until(&mut [&mut late], 60 * SECOND, |_| {
        assert_eq!((election.leader(), election.leadership()), (None, None));
        false
    });

    let mut seed = member(&net, 0, &[0]);
    net.run(&mut [&mut late, &mut seed], 40 * SECOND);
    assert!(election.leadership().is_some());

    drop(seed);
    net.run(&mut [&mut late], 60 * SECOND);
    assert_eq!(late.handle.view().len(), 1);
    assert!(late.handle.readiness().is_ready() && election.leadership().is_some());
}

#[test]
fn member_that_may_start_alone_leads_after_the_join_timeout() {
    let net = Net::new();
    let mut member = net.member_with(1, |config| {
        config.seeds([Net::addr(0)]).name("a").may_start_alone(true)
    });
    let election = member.handle.election(|_| true).quorum(1);
    net.run(&mut [&mut member], 15 * SECOND);
    assert!(election.leadership().is_some());
}

/// Returns the number of owners of a key, which both kinds of ring must agree on.
fn owners(view: &View) -> usize {
    let ring = view.ring(|_| true);
    assert_eq!(ring, view.cached_ring("all", |_| true));
    ring.owners("key", 3).len()
}

#[test]
fn ring_has_owners_from_readiness_until_after_the_leave() {
    let net = Net::new();
    let mut late = member(&net, 1, &[0]);
    assert_eq!(owners(&late.handle.view()), 0);
    net.run(&mut [&mut late], 30 * SECOND);
    assert_eq!(owners(&late.handle.view()), 0);

    let mut seed = member(&net, 0, &[0]);
    assert_eq!(owners(&seed.handle.view()), 1);
    let view = ready(&net, &mut [&mut late, &mut seed]).1;
    assert_eq!(owners(&view.expect("the seed runs")), 2);

    // A member that leaves hands its values to the remaining owners.
    late.handle.leave();
    net.run(&mut [&mut late, &mut seed], 5 * SECOND);
    assert_eq!(late.handle.readiness(), Readiness::Left);
    assert_eq!(owners(&late.handle.view()), 1);
}

#[test]
fn subscriber_learns_when_the_ring_gets_its_owners() {
    let net = Net::new();
    let mut seed = member(&net, 1, &[0, 1]);
    let mut updates = seed.handle.watch();
    assert_eq!(owners(&updates.try_next().expect("the first").view), 0);
    let update = net.wait(&mut [&mut seed], 11 * SECOND, updates.next());
    assert_eq!(owners(&update.expect("it runs").view), 1);
}
