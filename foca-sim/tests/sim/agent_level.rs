//! The agent level shows what real agents do, and the other levels miss.
#![cfg(feature = "scenario")]

use foca_sim::scenario::{Outcome, Scenario, System, run, run_agents};

fn scenario(text: &str) -> Scenario {
    Scenario::from_toml(text).expect("a valid scenario")
}

fn agents(scenario: &Scenario, seed: u64) -> Outcome {
    let counted = run_agents(scenario, seed, &mut |_| {});
    counted.expect("a run").outcome
}

fn drivers(scenario: &Scenario, seed: u64) -> Outcome {
    run(scenario, System::Drivers, seed, &mut |_| {}).expect("a run")
}

/// Twenty real agents send 184 B/s. `.ci/run fidelity` measures that anew.
#[test]
fn idle_payload_is_that_of_real_agents() {
    let outcome = agents(&scenario("nodes = 20"), 1);
    let ratio = outcome.bytes_per_node_second / 184.0;
    assert!((0.85..1.15).contains(&ratio), "{ratio}");
    assert!(outcome.complete_at_end);
}

#[test]
fn presets_and_settings_apply() {
    let lan = scenario("nodes = 5");
    let rate = |change: &str| {
        let changed = lan.with_changes(&[change]).unwrap();
        agents(&changed, 1).messages_per_node_second
    };
    assert!(rate("preset=fast") > 5.0 * rate("preset=lan"));
    assert!(rate("probe_period=4s") < 0.5 * rate("preset=lan"));
}

#[test]
fn seed_reproduces_a_run_despite_random_nonces() {
    let scenario = scenario(
        "nodes = 5\nduration = '5m'\nstart = 'join'\nnetwork.link.loss_percent = 5\n\
         faults = [{ kind = 'restart', at = '4m', members = { count = 2 } }, { kind = 'join' }]",
    );
    let outcome = agents(&scenario, 1);
    assert!(outcome.complete_at_end);
    assert_eq!(outcome, agents(&scenario, 1));
    assert_ne!(outcome.trace, agents(&scenario, 2).trace);
}

#[test]
fn killed_member_is_declared_down_before_it_returns() {
    let scenario = scenario(
        "nodes = 20\nduration = '10s'\n\
         [[faults]]\nkind = 'restart'\nwithin = '1s'\nback_after = '2.5s'\nmembers = { count = 1 }",
    );
    let declared = |run: fn(&Scenario, u64) -> Outcome| {
        let crashes = (1..=10).flat_map(|seed| run(&scenario, seed).detections);
        crashes.filter_map(|crash| crash.first_seconds).count()
    };
    assert!(declared(agents) >= 5, "{}", declared(agents));
    assert_eq!(declared(drivers), 0);
}

#[test]
fn returning_third_on_slow_uplinks_causes_false_downs() {
    let slow = [
        "network.access=[{ bytes_per_second_out = 8000 }]",
        "duration=50s",
    ];
    let outage = Scenario::shipped("zone-outage").unwrap();
    let outcome = agents(&outage.with_changes(&slow).unwrap(), 1);
    assert!(
        outcome.samples[4].bytes_per_node_second < 300.0,
        "idle before the outage"
    );
    let before_return = outcome.samples[34];
    assert_eq!(before_return.declarations_false, 0);
    assert!(outcome.tallies.downs_false > 0);
}

#[test]
fn unsuitable_scenarios_are_rejected() {
    let error = |text| {
        run_agents(&scenario(text), 1, &mut |_| {})
            .unwrap_err()
            .to_string()
    };
    let joining = "nodes = 1000\nfaults = [{ kind = 'join' }]";
    assert!(error(joining).contains("at most 1000 members, not 1001"));
    assert!(error("wire = 'foca2'").contains("agents cannot use these settings"));
}
