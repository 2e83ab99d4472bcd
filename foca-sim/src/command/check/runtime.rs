//! `foca-sim check --runtime`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use foca_sim::check::runtime::{Invariant, Outcome, check, liveness, shrink_with};
use foca_sim::check::{Plan, Selection};
use serde_json::json;

use super::{Args, SeedOutcome, counted, describe, exit_code};

impl SeedOutcome for Outcome {
    fn has_failed(&self) -> bool {
        !self.violations.is_empty()
    }

    fn discard_log(&mut self) {
        self.log = Vec::new();
    }
}

impl Args {
    fn runtime_check(&self) -> fn(&Plan) -> Outcome {
        if self.liveness {
            liveness::check
        } else {
            check
        }
    }

    pub(super) fn check_runtime(&self, seeds: &[u64], selection: &Selection) -> ExitCode {
        let results = self.run_seeds(seeds, selection, self.runtime_check());
        for (seed, outcome) in &results {
            if self.json {
                println!("{}", self.runtime_json(*seed, selection, outcome));
            } else if !outcome.violations.is_empty() {
                self.print_violations(*seed, selection, outcome);
            }
        }
        if !self.json {
            print_summary(&results);
            if self.coverage {
                self.print_feature_coverage(seeds, selection);
                print_dimensions(&results);
            }
        }
        exit_code(&results)
    }

    fn print_violations(&self, seed: u64, selection: &Selection, outcome: &Outcome) {
        let plan = self.plan(seed, selection);
        println!("SEED {seed} FAILED\n{}", describe(&plan));
        for (at, line) in &outcome.log {
            println!("  {at} {line}");
        }
        for violation in &outcome.violations {
            println!("{violation}");
        }
        println!("reproduce: {}", self.replay(seed, plan.nodes, selection));
        let plan_of = |selection: &Selection| self.plan(seed, selection);
        for violation in outcome.violations.iter().filter(|_| !self.no_shrink) {
            let invariant = violation.invariant;
            let Some((shorter, violation)) =
                shrink_with(&plan_of, self.runtime_check(), selection, invariant)
            else {
                println!(
                    "{invariant}: not reproduced in a second run; the run is nondeterministic"
                );
                continue;
            };
            let plan = self.plan(seed, &shorter);
            println!("shrunk to\n{}\n{violation}", describe(&plan));
            println!("reproduce: {}", self.replay(seed, plan.nodes, &shorter));
        }
        println!();
    }

    fn runtime_json(
        &self,
        seed: u64,
        selection: &Selection,
        outcome: &Outcome,
    ) -> serde_json::Value {
        let nodes = self.plan(seed, selection).nodes;
        let violations = outcome.violations.iter().map(|violation| {
            json!({
                "rule": violation.invariant.to_string(),
                "at_seconds": violation.at.as_micros() as f64 / 1e6,
                "seen": violation.seen,
            })
        });
        json!({
            "seed": seed,
            "nodes": nodes,
            "violations": violations.collect::<Vec<_>>(),
            "trace_hash": format!("{:016x}", outcome.trace_hash),
            "log_hash": format!("{:016x}", outcome.log_hash),
            "datagrams": outcome.datagrams,
            "virtual_seconds": outcome.virtual_time.as_secs_f64(),
            "minority_led_for_seconds": outcome.minority_led_for.map(|time| time.as_secs_f64()),
            "again": self.replay(seed, nodes, selection),
        })
    }
}

fn print_summary(results: &[(u64, Outcome)]) {
    let mut failures: BTreeMap<Invariant, Vec<String>> = BTreeMap::new();
    for (seed, outcome) in results {
        for violation in &outcome.violations {
            let seeds = failures.entry(violation.invariant).or_default();
            seeds.push(seed.to_string());
        }
    }
    let outcomes = || results.iter().map(|(_, outcome)| outcome);
    let virtual_time: Duration = outcomes().map(|outcome| outcome.virtual_time).sum();
    let datagrams: u64 = outcomes().map(|outcome| outcome.datagrams).sum();
    println!(
        "{}, {:.0} virtual minutes and {datagrams} datagrams",
        counted(results.len() as u64, "seed"),
        virtual_time.as_secs_f64() / 60.0
    );
    for (invariant, seeds) in &failures {
        let count = counted(seeds.len() as u64, "seed");
        println!("{invariant}: violated by {count}: {}", seeds.join(" "));
    }
    if failures.is_empty() {
        println!("all invariants hold");
    }
}

fn print_dimensions(results: &[(u64, Outcome)]) {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, is_covered) in results.iter().flat_map(|(_, outcome)| &outcome.coverage) {
        *counts.entry(name).or_default() += u64::from(*is_covered);
    }
    println!("seeds per kind of deployment and per drill:");
    for (name, seeds) in counts {
        println!("{name:<28} {seeds:>6}");
    }
}
