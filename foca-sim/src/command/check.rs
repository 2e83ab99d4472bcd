//! `foca-sim check`: randomized fault-injection testing.

mod runtime;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use foca_core::Config;
use foca_sim::Link;
use foca_sim::check::{
    Feature, NODES_MAX, Outcome as ProtocolOutcome, Plan, Rule, Selection, Shrunk, check,
    shrink_with, unmutated,
};
use foca_sim::scenario::Span;
use indicatif::{ProgressBar, ProgressStyle};
use rayon::prelude::*;
use serde_json::json;

use super::Outcome;
use super::table::counted;

/// Arguments of `foca-sim check`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Check the runtime instead of the protocol: elections, readiness, graceful leave, events and
    /// queries
    #[arg(long)]
    runtime: bool,
    /// Check that a healthy majority makes progress while the other members' faults and the
    /// metadata load never end
    #[arg(long, requires = "runtime")]
    liveness: bool,
    /// Use the `fast` preset in every run
    #[arg(long)]
    fast: bool,
    /// Split every cluster into regions with this round trip between them (e.g. `40ms`)
    #[arg(long, value_name = "DURATION")]
    round_trip: Option<Span>,
    /// Number of seeds to run
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    seeds: u64,
    /// First seed of the range
    #[arg(long, default_value_t = 0)]
    first_seed: u64,
    /// Run only this seed
    #[arg(long, conflicts_with_all = ["seeds", "first_seed"])]
    seed: Option<u64>,
    /// Maximum cluster size; a few random runs, reported as `crowds`, use up to four times as many
    /// members [default: 40, or 9 with --runtime]
    #[arg(long, value_parser = clap::value_parser!(u16).range(3..=10_000))]
    nodes_max: Option<u16>,
    /// Use a fixed cluster size instead of a random one
    #[arg(long, value_parser = clap::value_parser!(u16).range(3..=10_000))]
    nodes: Option<u16>,
    /// Keep only these faults: INDEX or INDEX/DIVISOR to shorten one (e.g. `3,7/16`), or `none`
    #[arg(long, requires = "seed")]
    keep: Option<Keep>,
    /// Disable these features (comma-separated; --coverage lists them)
    #[arg(long, value_delimiter = ',')]
    without: Vec<Feature>,
    /// Do not shrink failing plans
    #[arg(long)]
    no_shrink: bool,
    /// Print one line of JSON per seed
    #[arg(long)]
    json: bool,
    /// Print each seed's plan to stderr before running it
    #[arg(long)]
    show: bool,
    /// Print how often each feature, fault, rare event and kind of deployment occurred
    #[arg(long)]
    coverage: bool,
    /// Print the event log of failing runs
    #[arg(long)]
    reports: bool,
}

/// The value of `--keep`. Maps the index of each fault to keep to a number by which its duration
/// and intensity are divided.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Keep(BTreeMap<usize, u32>);

impl FromStr for Keep {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self(BTreeMap::new()));
        }
        let parse = |part: &str| {
            let (index, by) = part.split_once('/').unwrap_or((part, "1"));
            let wrong = |_| {
                format!(
                    "invalid fault {part:?}: expected INDEX or INDEX/DIVISOR, such as 3 or 3/16"
                )
            };
            let by: NonZeroU32 = by.parse().map_err(wrong)?;
            Ok((index.parse().map_err(wrong)?, by.get()))
        };
        text.split(',')
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

/// The outcome of a protocol or runtime check for one seed.
trait SeedOutcome: Send {
    fn has_failed(&self) -> bool;
    fn discard_log(&mut self);
}

impl SeedOutcome for ProtocolOutcome {
    fn has_failed(&self) -> bool {
        !self.violations.is_empty()
    }

    fn discard_log(&mut self) {
        self.reports = Vec::new();
    }
}

fn exit_code(results: &[(u64, impl SeedOutcome)]) -> ExitCode {
    let has_failed = results.iter().any(|(_, outcome)| outcome.has_failed());
    ExitCode::from(u8::from(has_failed))
}

impl Args {
    pub(crate) fn run(self) -> Outcome {
        let selection = Selection {
            nodes: self.nodes,
            without: self.without.iter().copied().collect(),
            keep: self.keep.clone().map(|keep| keep.0),
        };
        let seeds: Vec<u64> = match self.seed {
            Some(seed) => vec![seed],
            None => (0..self.seeds)
                .map(|offset| self.first_seed.wrapping_add(offset))
                .collect(),
        };
        self.validate_kept_faults(&selection)?;
        // Panics are reported as violations with their seed, so silence the default hook.
        std::panic::set_hook(Box::new(|_| {}));
        if self.runtime {
            Ok(self.check_runtime(&seeds, &selection))
        } else {
            Ok(self.check_protocol(&seeds, &selection))
        }
    }

    fn nodes_max(&self) -> u16 {
        self.nodes_max.unwrap_or(if self.runtime {
            foca_sim::check::runtime::NODES_MAX
        } else {
            NODES_MAX
        })
    }

    fn plan(&self, seed: u64, selection: &Selection) -> Plan {
        let preset = self.fast.then(Config::fast);
        let mut plan = if self.liveness {
            foca_sim::check::runtime::liveness::plan(seed, self.nodes_max(), selection, preset)
        } else if self.runtime {
            let config = preset.unwrap_or_else(Config::lan);
            foca_sim::check::runtime::plan_with(config, seed, self.nodes_max(), selection)
        } else {
            Plan::with_preset(seed, self.nodes_max(), selection, preset)
        };
        if let Some(Span(round_trip)) = self.round_trip {
            plan.features.insert(Feature::Regions);
            plan.between_regions = (round_trip / 2).saturating_sub(*Link::default().latency.end());
        }
        plan
    }

    /// Runs `check` on the plan of each seed in parallel, and returns the outcomes in seed order.
    fn run_seeds<O: SeedOutcome>(
        &self,
        seeds: &[u64],
        selection: &Selection,
        check: fn(&Plan) -> O,
    ) -> Vec<(u64, O)> {
        let progress = bar(seeds.len() as u64);
        let results = seeds
            .par_iter()
            .map(|seed| {
                let plan = self.plan(*seed, selection);
                if self.show {
                    progress.suspend(|| eprintln!("{}", describe(&plan)));
                }
                let mut outcome = check(&plan);
                progress.inc(1);
                if outcome.has_failed() {
                    crate::print::record_failure();
                    progress.suspend(|| eprintln!("seed {seed} failed"));
                }
                if !outcome.has_failed() || !self.reports {
                    // Free logs that will not be printed; there may be a million seeds.
                    outcome.discard_log();
                }
                (*seed, outcome)
            })
            .collect();
        progress.finish_and_clear();
        results
    }

    fn check_protocol(&self, seeds: &[u64], selection: &Selection) -> ExitCode {
        let results = self.run_seeds(seeds, selection, check);
        for (seed, outcome) in &results {
            if self.json {
                let mut line = to_json(*seed, outcome);
                if !outcome.violations.is_empty() {
                    let plan = self.plan(*seed, selection);
                    line["again"] = self.replay(*seed, plan.nodes, selection).into();
                }
                println!("{line}");
            } else if !outcome.violations.is_empty() {
                self.print_failure(*seed, selection, outcome);
            }
        }
        if !self.json {
            print_summary(&results);
            if self.coverage {
                self.print_feature_coverage(seeds, selection);
                print_counters(&results);
            }
        }
        exit_code(&results)
    }

    /// Rejects any `--keep` index that matches no fault in the plan, because a run with such an
    /// index would not reproduce the original failure.
    fn validate_kept_faults(&self, selection: &Selection) -> Result<(), String> {
        let (Some(seed), Some(keep)) = (self.seed, &selection.keep) else {
            return Ok(());
        };
        let plan = self.plan(seed, selection);
        let planned: BTreeSet<usize> = plan.faults.iter().map(|planned| planned.index).collect();
        match keep.keys().find(|index| !planned.contains(index)) {
            Some(index) => Err(format!(
                "--keep {index}: the plan of seed {seed} has no such fault; use --show to list them"
            )),
            None => Ok(()),
        }
    }

    /// Prints, for each feature, how many runs enabled it and how many faults of that feature were
    /// planned.
    fn print_feature_coverage(&self, seeds: &[u64], selection: &Selection) {
        let mut counts: BTreeMap<Feature, (u64, u64)> = BTreeMap::new();
        let mut members = 0;
        let mut faults = 0;
        for seed in seeds {
            let plan = self.plan(*seed, selection);
            members += u64::from(plan.nodes);
            faults += plan.faults.len();
            for feature in &plan.features {
                counts.entry(*feature).or_default().0 += 1;
            }
            for planned in &plan.faults {
                counts.entry(planned.feature).or_default().1 += 1;
            }
        }
        println!("{members} members, {faults} faults; seeds and faults per feature:");
        for (feature, _) in Feature::ALL {
            let (seeds, faults) = counts.get(feature).copied().unwrap_or_default();
            println!("{:<12} {seeds:>6} {faults:>6}", feature.to_string());
        }
    }

    /// Prints a failing seed's violations, the command that reproduces them and a shrunk plan.
    fn print_failure(&self, seed: u64, selection: &Selection, outcome: &ProtocolOutcome) {
        let plan = self.plan(seed, selection);
        println!("SEED {seed} FAILED\n{}", describe(&plan));
        for (at, observer, event) in outcome.reports.iter().filter(|_| self.reports) {
            println!("  {at} {observer}: {event:?}");
        }
        for violation in &outcome.violations {
            println!("{violation}");
        }
        println!("reproduce: {}", self.replay(seed, plan.nodes, selection));

        let rules: BTreeSet<Rule> = outcome
            .violations
            .iter()
            .map(|violation| violation.rule)
            .collect();
        for rule in rules.into_iter().filter(|_| !self.no_shrink) {
            let spinner = ProgressBar::new_spinner();
            let shrunk = shrink_with(
                &|selection| self.plan(seed, selection),
                selection,
                rule,
                &unmutated,
                &mut |runs, plan| {
                    spinner.set_message(format!(
                        "shrinking {rule}: run {runs}, {} faults, {} members",
                        plan.faults.len(),
                        plan.nodes
                    ));
                    spinner.tick();
                },
            );
            spinner.finish_and_clear();
            match shrunk {
                Some(shrunk) => self.print_shrunk(seed, &shrunk),
                None => {
                    println!("{rule}: not reproduced in a second run; the run is nondeterministic")
                }
            }
        }

        println!();
    }

    fn print_shrunk(&self, seed: u64, shrunk: &Shrunk) {
        println!(
            "shrunk in {} runs to\n{}",
            shrunk.runs,
            describe(&shrunk.plan)
        );
        println!("{}", shrunk.violation);
        println!(
            "reproduce: {}",
            self.replay(seed, shrunk.plan.nodes, &shrunk.selection)
        );
    }

    /// Returns the command line that reproduces this plan.
    fn replay(&self, seed: u64, nodes: u16, selection: &Selection) -> String {
        let mut command = format!("foca-sim check --seed {seed} --nodes {nodes}");
        if self.runtime {
            command += " --runtime";
        }
        if self.liveness {
            command += " --liveness";
        }
        if self.fast {
            command += " --fast";
        }
        if let Some(round_trip) = self.round_trip {
            command += &format!(" --round-trip {round_trip}");
        }
        if let Some(nodes_max) = self.nodes_max {
            command += &format!(" --nodes-max {nodes_max}");
        }

        if !selection.without.is_empty() {
            let without: Vec<_> = selection.without.iter().map(ToString::to_string).collect();
            command += &format!(" --without {}", without.join(","));
        }
        if let Some(keep) = &selection.keep {
            let kept = keep.iter().map(|(index, by)| match by {
                1 => index.to_string(),
                by => format!("{index}/{by}"),
            });
            let kept: Vec<_> = kept.collect();
            let kept = if kept.is_empty() {
                "none".into()
            } else {
                kept.join(",")
            };
            command += &format!(" --keep {kept}");
        }
        command
    }
}

/// Prints each coverage counter's total and the number of seeds in which it was nonzero.
fn print_counters(results: &[(u64, ProtocolOutcome)]) {
    let mut sums: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (name, count) in results
        .iter()
        .flat_map(|(_, outcome)| outcome.reached.counts())
    {
        let (seeds, sum) = sums.entry(name).or_default();
        *seeds += u64::from(count > 0);
        *sum += count;
    }
    println!("coverage counters (seeds with a nonzero count, total):");
    for (name, (seeds, sum)) in sums {
        println!("{name:<22} {seeds:>6} {sum:>12}");
    }
}

fn bar(seeds: u64) -> ProgressBar {
    let style =
        ProgressStyle::with_template("{elapsed_precise} [{bar:24}] {pos}/{len} seeds, {eta} left");
    let bar = ProgressBar::new(seeds);
    match style {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

fn describe(plan: &Plan) -> String {
    let features: Vec<_> = plan.features.iter().map(ToString::to_string).collect();
    let mut text = format!(
        "seed {}: {} members, probe period {:?}, faults end at {:.1} s; {}",
        plan.seed,
        plan.nodes,
        plan.config.probe_period,
        plan.calm_at.as_secs_f64(),
        features.join(" "),
    );

    let config = &plan.config;
    text += &format!(
        "\n  {:?} {:?} {:?}, suspicion {:?}, {} indirect probes, gossip {}, anti-entropy {}",
        config.wire,
        config.accept,
        config.rules,
        config.suspicion.at(plan.nodes.into()),
        config.indirect_probes,
        every(config.periodic_gossip.map(|task| task.every)),
        every(
            config
                .reconciliation
                .map(|pause| pause.at(plan.nodes.into()))
        ),
    );

    let mut faults = plan.faults.clone();
    faults.sort_by_key(|planned| planned.at);
    for planned in &faults {
        text += &format!("\n  {}", planned.describe(plan.nodes));
    }
    text
}

fn every(pause: Option<Duration>) -> String {
    pause.map_or_else(|| "never".into(), |pause| format!("every {pause:?}"))
}

fn to_json(seed: u64, outcome: &ProtocolOutcome) -> serde_json::Value {
    let violations = outcome.violations.iter().map(|violation| {
        json!({
            "rule": violation.rule.to_string(),
            "at_seconds": violation.at.as_micros() as f64 / 1e6,
            "expected": violation.expected,
            "seen": violation.seen,
        })
    });
    json!({
        "seed": seed,
        "violations": violations.collect::<Vec<_>>(),
        "trace_hash": format!("{:016x}", outcome.trace_hash),
        "datagrams": outcome.datagrams,
        "counted": outcome.reached.counts().collect::<BTreeMap<_, _>>(),
        "virtual_seconds": outcome.virtual_time.as_secs_f64(),
        "healed_after_seconds": outcome.healed_after.map(|time| time.as_secs_f64()),
        "restarted_after_seconds": outcome.restarted_after.map(|time| time.as_secs_f64()),
    })
}

fn print_summary(results: &[(u64, ProtocolOutcome)]) {
    let mut failures: BTreeMap<Rule, Vec<u64>> = BTreeMap::new();
    for (seed, outcome) in results {
        for violation in &outcome.violations {
            failures.entry(violation.rule).or_default().push(*seed);
        }
    }
    let virtual_time: Duration = results
        .iter()
        .map(|(_, outcome)| outcome.virtual_time)
        .sum();
    let datagrams: u64 = results.iter().map(|(_, outcome)| outcome.datagrams).sum();
    println!(
        "{}, {:.0} virtual minutes and {datagrams} datagrams; each seed ran twice",
        counted(results.len() as u64, "seed"),
        virtual_time.as_secs_f64() / 60.0
    );
    for (rule, seeds) in &failures {
        let seeds: Vec<_> = seeds.iter().map(ToString::to_string).collect();
        println!(
            "{rule}: violated by {}: {}",
            counted(seeds.len() as u64, "seed"),
            seeds.join(" ")
        );
    }
    if failures.is_empty() {
        println!("all rules hold");
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        args: Args,
    }

    fn parsed(command: &str) -> Args {
        let words = command.split(' ').skip(1);
        Program::try_parse_from(words).expect("a command").args
    }

    fn selection(args: &Args) -> Selection {
        Selection {
            nodes: args.nodes,
            without: args.without.iter().copied().collect(),
            keep: args.keep.clone().map(|keep| keep.0),
        }
    }

    #[test]
    fn replay_command_parses_to_the_same_plan() {
        let given = parsed("foca-sim check --seed 7 --nodes-max 90 --fast --round-trip 40ms");
        let shorter = |keep: Option<&[(usize, u32)]>| Selection {
            nodes: Some(5),
            without: BTreeSet::from([Feature::ALL[0].0, Feature::ALL[3].0]),
            keep: keep.map(|keep| keep.iter().copied().collect()),
        };
        for keep in [None, Some(&[][..]), Some(&[(0, 1), (3, 1), (7, 16)][..])] {
            let wanted = shorter(keep);
            let read = parsed(&given.replay(7, 5, &wanted));
            assert_eq!((read.seed, read.nodes_max), (Some(7), Some(90)));
            assert_eq!(selection(&read), wanted);
            assert_eq!(read.plan(7, &wanted).between_regions.as_millis(), 18);
            assert_eq!(read.plan(7, &wanted).config.probe_period.as_millis(), 100);
        }
    }
}
