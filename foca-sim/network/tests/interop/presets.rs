//! The differences between our presets and the published ones that `docs/MIGRATING.md` lists.

use std::num::NonZeroU32;

use foca_core::{Config, MigrationStep, Periodic};

use crate::support::cluster::{Configs, take_events};
use crate::support::identity::addr;
use crate::support::peer::{Implementation, MemberEvent};
use crate::support::{guide_table, seconds};

fn task(task: Option<Periodic>) -> String {
    task.map_or_else(
        || "off".to_owned(),
        |task| format!("{} every {} s", task.members, task.every.as_secs_f64()),
    )
}

fn published_task(params: Option<foca::PeriodicParams>) -> String {
    task(params.map(|params| Periodic {
        every: params.frequency,
        members: params.num_members.get(),
    }))
}

/// Returns the name, the published value and ours for each setting that differs at this size.
fn differences(published: foca::Config, ours: &Config, members: usize) -> Vec<[String; 3]> {
    // There is no `..`, so that no setting is missed.
    let foca::Config {
        probe_period,
        probe_rtt,
        num_indirect_probes,
        max_transmissions,
        suspect_to_down_after,
        remove_down_after,
        max_packet_size,
        notify_down_members,
        periodic_announce,
        periodic_announce_to_down_members: announce_to_down,
        periodic_gossip,
    } = published;
    let mut found = Vec::new();
    let mut compare = |name: &str, published: String, ours: String| {
        if published != ours {
            found.push([name.to_owned(), published, ours]);
        }
    };
    macro_rules! compare {
        ($($name:ident: $published:expr),+) => {$(
            compare(stringify!($name), format!("{:?}", $published), format!("{:?}", ours.$name));
        )+};
    }
    compare!(probe_period: probe_period, probe_rtt: probe_rtt);
    compare!(indirect_probes: num_indirect_probes, forget_after: remove_down_after);
    compare!(datagram_bytes_max: max_packet_size, tell_the_down: notify_down_members);
    for (name, published, ours) in [
        (
            "periodic_announce",
            periodic_announce,
            ours.periodic_announce,
        ),
        ("periodic_gossip", periodic_gossip, ours.periodic_gossip),
        (
            "periodic_announce_to_down",
            announce_to_down,
            ours.periodic_announce_to_down,
        ),
    ] {
        compare(name, published_task(published), task(ours));
    }
    let transmissions = ours.transmissions.at(members).to_string();
    compare(
        "transmissions",
        max_transmissions.to_string(),
        transmissions,
    );
    // We compute the logarithm with fewer digits.
    let suspicion = ours.suspicion.at(members);
    assert!(suspicion.abs_diff(suspect_to_down_after).as_millis() < 1);
    found
}

#[test]
fn guide_lists_each_default_that_differs() {
    let five = NonZeroU32::new(5).expect("not zero");
    let mut expected = Vec::new();
    for (preset, published, ours) in [
        ("simple", foca::Config::simple(), Config::simple()),
        ("lan", foca::Config::new_lan(five), Config::lan()),
        ("wan", foca::Config::new_wan(five), Config::wan()),
    ] {
        for [name, published, ours] in differences(published, &ours, 5) {
            expected.push(format!("| `{preset}` | `{name}` | {published} | {ours} |"));
        }
    }
    assert_eq!(guide_table("| preset | setting |"), expected);
}

#[test]
fn presets_of_version_0_19_equal_those_of_version_2() {
    let size = NonZeroU32::new(50).expect("not zero");
    for (old, new) in [
        (foca_019::Config::simple(), foca::Config::simple()),
        (foca_019::Config::new_lan(size), foca::Config::new_lan(size)),
        (foca_019::Config::new_wan(size), foca::Config::new_wan(size)),
    ] {
        // Version 2 made `remove_down_after` optional.
        let old = format!("{old:?}").replace("86400s", "Some(86400s)");
        assert_eq!(old, format!("{new:?}"));
    }
}

#[test]
fn no_other_default_differs_at_any_size_or_step() {
    for members in [1, 2, 9, 10, 50, 1_000, 100_000] {
        let size = NonZeroU32::new(members).expect("not zero");
        for (published, ours) in [
            (foca::Config::new_lan(size), Config::lan()),
            (foca::Config::new_wan(size), Config::wan()),
        ] {
            for step in [MigrationStep::AcceptBoth, MigrationStep::Complete] {
                let ours = ours.migration_step(step);
                for [name, ..] in differences(published.clone(), &ours, members as usize) {
                    assert!(name == "transmissions" || name == "periodic_announce_to_down");
                }
            }
        }
    }
}

/// Returns in how many of 20 runs a healthy member renews while node 0 can send but not receive.
fn runs_with_a_renewal(implementation: Implementation, ours: Config) -> usize {
    let published = foca::Config::simple();
    let configs = Configs { ours, published };
    let renews = |seed: &u64| {
        let mut network = configs.formed(&[implementation; 3], *seed);
        network.run_for(seconds(10));
        network.cut(&[addr(1), addr(2)], &[addr(0)]);
        network.run_for(seconds(60));
        take_events(&mut network)
            .iter()
            .any(|(at, event)| *at != addr(0) && matches!(event, MemberEvent::Renewed(_)))
    };
    (0..20).filter(renews).count()
}

#[test]
fn tell_the_down_lets_a_deaf_member_renew_healthy_ones_on_the_old_wire() {
    let step_1 = Config::simple().migration_step(MigrationStep::AcceptBoth);
    let silent = step_1.with(|settings| settings.tell_the_down = false);
    let ours = |config| runs_with_a_renewal(Implementation::Ours, config);
    let published = runs_with_a_renewal(Implementation::Published, step_1.clone());
    let silent = ours(silent.expect("valid settings"));
    let steps = [
        MigrationStep::AcceptBoth,
        MigrationStep::SendNative,
        MigrationStep::NativeRules,
        MigrationStep::Complete,
    ];
    let runs = steps.map(|step| ours(step_1.migration_step(step)));
    assert_eq!((published, runs), (0, [20, 20, 0, 0]));
    // The member's `Down` records still spread if they arrive before it is declared down itself.
    assert!((1..20).contains(&silent), "{silent}");
}
