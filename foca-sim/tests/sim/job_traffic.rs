//! The traffic that the receipts of periodic jobs cause.

use std::future::ready;
use std::net::SocketAddr;
use std::time::Duration;

use foca_sim::Simulation;

const MEMBERS: u8 = 50;
const SECOND: Duration = Duration::from_secs(1);
const MEASURED_SECONDS: u32 = 60;

/// Returns the UDP payload that each member sends in a second. All members are candidates.
fn bytes_per_second(jobs: usize, period: Duration) -> u64 {
    let addr = |host| SocketAddr::from(([10, 0, 0, host], 7_000));
    let mut sim = Simulation::new(1);
    sim.set_step(SECOND / 10);
    for host in 1..=MEMBERS {
        let node = sim.start(addr(host), |config| config.seeds([addr(1)]));
        let election = node.expect("a valid configuration").election(|_| true);
        let election = election.quorum(usize::from(MEMBERS / 2 + 1));
        for job in 0..jobs {
            let run = |_| ready(Ok::<_, String>(()));
            let task = election.every(&format!("job-{job}"), period, SECOND, run);
            sim.spawn(addr(host), task);
        }
    }
    sim.run_for(60 * SECOND);

    let before = sim.stats().bytes_sent;
    sim.run_for(MEASURED_SECONDS * SECOND);
    (sim.stats().bytes_sent - before) / u64::from(MEASURED_SECONDS) / u64::from(MEMBERS)
}

#[test]
#[ignore = "prints the figures of docs/ELECTIONS.md"]
fn measure() {
    let [hourly, one, fifty] = [(1, 3_600), (1, 1), (50, 1)]
        .map(|(jobs, seconds)| bytes_per_second(jobs, seconds * SECOND));
    println!("| {hourly} | {one} | {fifty} |");
    assert!(fifty < 2 * one, "jobs share one receipt update");
}
