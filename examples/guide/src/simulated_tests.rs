// SPDX-License-Identifier: CC0-1.0
//! The service under a crash and a deploy, in virtual time.

use std::net::SocketAddr;

use foca_sim::Simulation;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn addr(host: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host], 7946))
}

fn start_host(sim: &mut Simulation, host: u8) -> Result<Handle> {
    let name = format!("counter{host}");
    let seeds = [1, 2, 3].map(addr);
    let node = sim.start(addr(host), |config| configure(config, &name).seeds(seeds))?;
    sim.block_on(addr(host), async { spawn_reset(&node, SECOND) });
    Ok(node)
}

#[test]
fn words_move_only_from_a_crashed_member() -> Result<()> {
    let mut sim = Simulation::new(42);
    let (first, second) = (start_host(&mut sim, 1)?, start_host(&mut sim, 2)?);
    start_host(&mut sim, 3)?;
    let owners = |node: &Handle| {
        let words = (0..100).map(|word| owner(&node.view(), &word.to_string()));
        words.collect::<Option<Vec<_>>>().ok_or("no owner")
    };
    sim.run_for(5 * SECOND);
    let before = owners(&first)?;
    assert_eq!(owners(&second)?, before);

    sim.remove(&addr(3));
    sim.run_for(10 * SECOND);
    for (old, new) in before.iter().zip(owners(&first)?) {
        assert_eq!(*old != new, old.socket_addr() == addr(3));
    }
    Ok(())
}

#[test]
fn deploy_neither_loses_nor_repeats_a_reset() -> Result<()> {
    let mut sim = Simulation::new(42);
    let observer = sim.start(addr(9), |config| config.cluster("guide").seeds([addr(1)]))?;
    let mut events = observer.user_events::<NamedEvent>();
    let nodes = [1, 2, 3].map(|host| start_host(&mut sim, host));
    for (host, node) in (1..).zip(nodes) {
        sim.run_for(SECOND * 53 / 10);
        sim.block_on(addr(host), node?.leave_gracefully(3 * SECOND))?;
        sim.remove(&addr(host));
        start_host(&mut sim, host)?;
    }

    let mut ticks = Vec::new();
    while ticks.len() < 20 {
        let event = sim.block_on(addr(9), events.next()).ok_or("no event")?;
        ticks.push(String::from_utf8(event.value.payload)?.parse::<u64>()?);
    }
    assert!(ticks.is_sorted_by(|a, b| a + 1 == *b), "{ticks:?}");
    Ok(())
}

#[test]
fn survivor_of_a_pair_resets() -> Result<()> {
    let mut sim = Simulation::new(42);
    start_host(&mut sim, 1)?;
    sim.run_for(SECOND);
    let survivor = start_host(&mut sim, 2)?;
    sim.run_for(20 * SECOND);
    sim.kill(&addr(1));

    let mut events = survivor.user_events::<NamedEvent>();
    let next = async { tokio::time::timeout(20 * SECOND, events.next()).await };
    let event = sim.block_on(addr(2), next)?.ok_or("no event")?;
    assert_eq!(event.from, survivor.identity());
    Ok(())
}

/// `JobFailing` tells programs apart by this gauge.
#[test]
fn only_counters_share_their_leader_hash() -> Result<()> {
    let hash = |node: &Handle| {
        let text = node.prometheus();
        let mut lines = text.lines();
        lines.find_map(|line| Some(line.strip_prefix("foca_job_leader_hash")?.to_owned()))
    };
    let mut sim = Simulation::new(42);
    let (first, second) = (start_host(&mut sim, 1)?, start_host(&mut sim, 2)?);
    let mailer = sim.start(addr(3), |config| {
        let config = config.cluster("guide").seeds([addr(1)]);
        config.tags([("role", "mailer")])
    })?;
    let mailers = |node: &Handle| node.election(|it| it.tag("role") == "mailer").majority();
    let job = async |_| Result::Ok(());
    sim.block_on(addr(3), async {
        drop(tokio::spawn(
            mailers(&mailer).every("reset", SECOND, SECOND, job),
        ));
    });
    // Observing another election must not set a counter apart.
    let _observer = mailers(&second);
    assert_eq!(hash(&first), None);

    sim.run_for(20 * SECOND);
    let shared = hash(&first).ok_or("no leader")?;
    assert_eq!(hash(&second).ok_or("no leader")?, shared);
    assert_ne!(hash(&mailer).ok_or("no leader")?, shared);
    Ok(())
}
