//! The traffic of the published crate, and of the first and last migration step.

use std::cell::RefCell;
use std::rc::Rc;

use foca_core::MigrationStep::{self, AcceptBoth, Complete};
use foca_core::{Config, Periodic};

use crate::support::cluster::{Cluster, Configs, addrs};
use crate::support::identity::{addr, id};
use crate::support::peer::Implementation::{Ours, Published};
use crate::support::{guide_table, seconds};

const MEMBERS: u8 = 5;
const FAILED: u8 = 60;
const MINUTES: u32 = 13;

/// What one member sends in a minute.
#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    datagrams: f64,
    bytes: f64,
    to_departed: f64,
}

fn measure(network: &mut Cluster) -> Traffic {
    let running = addrs(network);
    let share = 1.0 / f64::from(u32::from(MEMBERS) * MINUTES);
    let total = Rc::new(RefCell::new(Traffic::default()));
    let counted = Rc::clone(&total);
    network.tap(move |_, _, to, datagram| {
        let mut traffic = counted.borrow_mut();
        traffic.datagrams += share;
        traffic.bytes += share * datagram.len() as f64;
        if !running.contains(to) {
            traffic.to_departed += share;
        }
    });
    network.run_for(seconds(60) * MINUTES);
    total.take()
}

/// Returns the traffic of an idle cluster, then soon after other members have failed, and an hour
/// later. `None` is the published crate.
fn traffic(ours: Option<Config>) -> [Traffic; 3] {
    let implementation = if ours.is_some() { Ours } else { Published };
    let configs = Configs {
        ours: ours.unwrap_or_else(Config::lan),
        ..Configs::lan()
    };
    let mut network = configs.formed(&[implementation; MEMBERS as usize], 1);
    network.run_for(seconds(60));
    let idle = measure(&mut network);

    for n in MEMBERS..MEMBERS + FAILED {
        let identity = id(n);
        network.insert(addr(n), configs.peer(implementation, identity, n.into()));
        network.with(&addr(n), |peer, now| peer.announce(now, addr(0)));
        network.run_for(seconds(2));
        network.remove(&addr(n));
    }
    network.run_for(seconds(120));
    let recent = measure(&mut network);
    network.run_for(seconds(3_600));
    [idle, recent, measure(&mut network)]
}

fn at_step(step: MigrationStep) -> [Traffic; 3] {
    traffic(Some(Config::lan().migration_step(step)))
}

#[test]
fn guide_compares_the_traffic() {
    let rows = [
        ("published", traffic(None)),
        ("step 1", at_step(AcceptBoth)),
        ("step 4", at_step(Complete)),
    ];
    let rows = rows.map(|(name, [idle, recent, old])| {
        format!(
            "| {name} | {:.0} | {:.1} kB | {:.0} | {:.0} |",
            idle.datagrams,
            idle.bytes / 1_000.0,
            recent.to_departed,
            old.to_departed
        )
    });
    assert_eq!(guide_table("| per member and minute |"), rows);
}

#[test]
fn published_reconnect_setting_gives_the_published_rate() {
    let task = Periodic {
        every: seconds(65),
        members: 2,
    };
    let config = Config::lan().with(|settings| settings.periodic_announce_to_down = Some(task));
    let config = config.expect("a valid configuration");
    let [_, published, _] = traffic(None);
    let [_, first_recent, first_old] = traffic(Some(config.migration_step(AcceptBoth)));
    let [_, _, last_old] = traffic(Some(config.migration_step(Complete)));
    for ours in [first_recent, first_old, last_old] {
        let ratio = ours.to_departed / published.to_departed;
        assert!((0.9..1.1).contains(&ratio), "{ours:?}, {published:?}");
    }
}
