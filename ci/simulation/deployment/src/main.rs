//! Simulates one event in one deployment. Takes the case and prints the figures, both as JSON.
//!
//! `ci/simulation/regressions.py` compiles this program against each version that it compares, so it can
//! use only what all of them have.

mod case;
mod cluster;
mod downlink;
mod figures;
mod host;
mod ticks;
mod user_events;

use std::error::Error;
use std::num::NonZeroU32;
use std::time::Duration;

use crate::case::{Case, Event};
use crate::cluster::{Cluster, addr};
use crate::downlink::Downlink;
use crate::figures::Traffic;

/// The time over which the agents of a cold start are spread.
const COLD_START_TIME: Duration = Duration::from_secs(4);

fn main() -> Result<(), Box<dyn Error>> {
    let case = std::env::args().nth(1).ok_or("expected a case")?;
    let case: Case = serde_json::from_str(&case)?;

    // The cluster forms on a perfect network, and is not measured meanwhile, because that traffic
    // would hide the event's.
    let mut cluster = Cluster::new(case);
    for host in case.hosts().chain(case.departed()) {
        let starts_later = match case.event {
            Event::Join | Event::LateSeed => case.affected().contains(&host),
            Event::ColdStart => true,
            _ => false,
        };
        if !starts_later {
            cluster.start(host, [case.first_seed()]);
        }
    }
    cluster.network.run_for(case.settling_time());
    if !case.departed().is_empty() {
        case.departed().for_each(|host| cluster.kill(host));
        cluster.network.run_for(case.settling_time());
    }
    cluster.network.set_link(case.link());

    let traffic = Traffic::tap(&mut cluster);
    interrupt(&mut cluster, &case);
    recover(&mut cluster, &case);
    let figures = figures::measure(&mut cluster, &traffic);
    println!("{}", serde_json::to_string(&figures)?);
    Ok(())
}

/// Takes the affected hosts away, for as long as the event does.
fn interrupt(cluster: &mut Cluster, case: &Case) {
    let affected = case.affected();
    let outage = match case.event {
        Event::Join
        | Event::TagChange
        | Event::Leave
        | Event::ColdStart
        | Event::Stalls
        | Event::Thrashing
        | Event::StallsInTurn
        | Event::Nothing => Duration::ZERO,
        Event::Bufferbloat | Event::Blackouts | Event::Blip | Event::LateSeed => {
            affected.for_each(|host| cluster.network.set_place(&addr(host), 1));
            Duration::ZERO
        }
        Event::Crash => {
            affected.for_each(|host| cluster.kill(host));
            Duration::ZERO
        }
        Event::PowerOff => {
            affected.for_each(|host| cluster.power_off(host));
            Duration::ZERO
        }
        Event::Restart => {
            affected.for_each(|host| cluster.kill(host));
            Duration::from_secs(1)
        }
        Event::Reboot | Event::DeviceReboot => {
            affected.for_each(|host| cluster.power_off(host));
            case.settling_time() / 2
        }
        Event::Pause => {
            affected.for_each(|host| cluster.network.pause(&addr(host)));
            case.settling_time() / 4 * case.stretch
        }
        Event::Partition => {
            let side = addr(affected.start)..addr(affected.end);
            let network = &mut cluster.network;
            network.partition(move |from, to| side.contains(from) != side.contains(to));
            case.settling_time() / 2
        }
    };
    cluster.network.run_for(outage);
}

/// Puts the affected hosts behind their firewall and links, and does the rest of the event.
fn recover(cluster: &mut Cluster, case: &Case) {
    if let Some(groups) = case.blocked_hosts() {
        let [inside, outside]: [Vec<_>; 2] = groups.map(|it| it.into_iter().map(addr).collect());
        cluster.network.cut(&inside, &outside);
        cluster.network.cut(&outside, &inside);
    }

    if case.event == Event::ColdStart {
        for host in 0..case.agents {
            cluster.run_for(COLD_START_TIME / case.agents.into());
            cluster.start(host, 0..case.agents);
        }
    } else if case.event == Event::LateSeed {
        // A process sends its first request as it starts.
        cluster.update_faults(Duration::ZERO);
    }

    for host in case.affected() {
        cluster.network.set_access(&addr(host), case.uplink());
        match case.event {
            Event::Join
            | Event::LateSeed
            | Event::Restart
            | Event::Reboot
            | Event::DeviceReboot => {
                cluster.start(host, [case.later_seed()]);
            }
            Event::TagChange => cluster.change_tags(host),
            Event::Pause => cluster.network.resume(&addr(host)),
            Event::Partition => cluster.network.heal(),
            Event::Leave => cluster.leave(host),
            Event::Crash
            | Event::PowerOff
            | Event::Bufferbloat
            | Event::Blackouts
            | Event::Blip
            | Event::ColdStart
            | Event::Stalls
            | Event::Thrashing
            | Event::StallsInTurn
            | Event::Nothing => {}
        }
        cluster.network.with(&addr(host), |host, _| {
            host.downlink = NonZeroU32::new(case.downlink_kbit).map(Downlink::new);
        });
    }
}
