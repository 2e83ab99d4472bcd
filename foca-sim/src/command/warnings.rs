//! Warnings about a scenario that runs milder than it reads, or whose figures would mislead.
//!
//! They are not errors, because released scenario files keep their results.

use std::collections::BTreeSet;

use foca_sim::scenario::{
    Between, Fault, FaultSpan, Kind, LinkSpec, NetworkSpec, Pick, Scenario, Span,
};
use toml::Table;

use super::batch::Runs;
use super::table::counted;

/// A scenario's file and overrides, which tell a key that was left out from one that has its
/// default value.
pub(crate) struct Source {
    pub(crate) file: serde_json::Value,
    pub(crate) changes: Vec<String>,
}

impl Source {
    /// Returns whether `key` was written in the table at the dotted `path`.
    fn has(&self, path: &str, key: &str) -> bool {
        let path = format!("{path}.{key}");
        let last_change = self.changes.iter().rfind(|change| {
            let changed = change.split('=').next().unwrap_or_default().trim();
            change.starts_with(&path) || path.starts_with(&format!("{changed}."))
        });
        let in_file = self.file.pointer(&format!("/{}", path.replace('.', "/")));
        last_change.map_or_else(|| in_file.is_some(), |change| change.contains(key))
    }
}

/// Prints the warnings about a scenario and its runs to stderr, each after `prefix`.
pub(crate) fn warn(prefix: &str, scenario: &Scenario, source: &Source, runs: &Runs) {
    let print = |what: String| eprintln!("foca-sim: warning: {prefix}{what}");
    check_links(&scenario.network, source, print);
    check_access(scenario, print);
    for (n, fault) in scenario.faults.iter().enumerate() {
        let problem = runs.faults.iter().find_map(|run| {
            let spans: Vec<_> = run.iter().filter(|span| span.fault == n).collect();
            missed_members(fault, &spans, scenario).or_else(|| cut_short(fault, &spans, scenario))
        });
        if let Some(what) = problem {
            print(format!("faults.{n} ({}): {what}", fault.kind));
        }
    }
    check_convergence(runs, print);
}

/// Warns if views diverged again, because the figures give only their first convergence.
fn check_convergence(runs: &Runs, warn: impl Fn(String)) {
    let all = runs.iter().zip(&runs.last_heal_seconds);
    let diverged: Vec<(u64, f64)> = all
        .map(|(run, last)| (run, last.unwrap_or(f64::INFINITY)))
        .filter(|(run, last)| run.heal_seconds.is_some_and(|first| first < *last))
        .map(|(run, last)| (run.seed, last))
        .collect();
    let Some((seed, last)) = diverged.iter().max_by(|a, b| a.1.total_cmp(&b.1)) else {
        return;
    };
    let when = if last.is_finite() {
        format!("last differed {last:.1} s after the last fault")
    } else {
        "still differed at the end".to_owned()
    };
    warn(format!(
        "views diverged again after the reported convergence in {} of {}; with seed {seed} they {when}",
        diverged.len(),
        counted(runs.len() as u64, "run"),
    ));
}

fn check_links(network: &NetworkSpec, source: &Source, warn: impl Fn(String)) {
    let as_table = |link: &LinkSpec| Table::try_from(link).unwrap_or_default();
    let (chosen, plain) = (as_table(&network.link), as_table(&LinkSpec::default()));
    for (n, between) in network.between.iter().enumerate() {
        let name = format!("network.between.{n}.link");
        for (key, value) in &chosen {
            if plain.get(key) != Some(value) && !source.has(&name, key) {
                warn(format!(
                    "{name} does not inherit from network.link; write `{key} = {value}` in it, or \
                     the value that you mean"
                ));
            }
        }
        let mut later = network.between.iter().skip(n + 1);
        if later.any(|later| replaces(later, between)) {
            warn(format!(
                "{name} is replaced by a later entry; merge them, or write `one_way = true` in both"
            ));
        }
    }
    let between = network.between.iter().map(|between| &between.link);
    let mut links = between.chain([&network.link]);
    if links.any(|link| link.reordered_percent > 0.0 && link.reordered_by.0.is_zero()) {
        warn("`reordered_percent` has no effect; write `reordered_by` in the same link".into());
    }
}

fn replaces(later: &Between, earlier: &Between) -> bool {
    let is_same = later.from == earlier.from && later.to == earlier.to;
    let is_reverse = later.from == earlier.to && later.to == earlier.from;
    if later.one_way {
        is_same && earlier.one_way
    } else {
        is_same || is_reverse
    }
}

fn check_access(scenario: &Scenario, warn: impl Fn(String)) {
    let has_joins = scenario.faults.iter().any(|fault| fault.kind == Kind::Join);
    let mut covered = BTreeSet::new();
    for (n, access) in scenario.network.access.iter().enumerate() {
        let members = BTreeSet::from_iter(&access.members);
        if let Some(member) = members.intersection(&covered).next() {
            warn(format!(
                "network.access.{n} is ignored for members with an earlier entry, such as \
                 {member}; write all keys for a member in one entry"
            ));
        }
        if access.queue_bytes_max.is_some() && access.bytes_per_second_out.is_none() {
            warn(format!(
                "network.access.{n} has a queue that never fills; write `bytes_per_second_out` too"
            ));
        }
        if has_joins && members.len() == scenario.nodes {
            warn(format!(
                "network.access.{n} misses members that `join`; use a `restart` fault"
            ));
        }
        covered.extend(members);
    }
}

/// Describes how a fault's occurrences in one run missed members, if they did.
fn missed_members(fault: &Fault, spans: &[&FaultSpan], scenario: &Scenario) -> Option<String> {
    if fault.members.index.is_some() && fault.members.pick != Pick::Once {
        return Some("`pick` has no effect on `index`; write `count` instead".into());
    }
    let selects_all = spans.iter().any(|span| span.members == scenario.nodes);
    if fault.kind == Kind::Partition && fault.parts.is_none() && selects_all {
        return Some("puts all members on one side; select fewer, or write `parts`".into());
    }
    let empty = spans.iter().find(|span| span.members == 0);
    // Such a fault is meant to select no member once each has had its turn.
    if fault.members.pick == Pick::Next && fault.times.is_none() {
        let reached: usize = spans.iter().map(|span| span.members).sum();
        let is_open_ended = fault.every.or(fault.rest).is_some() && fault.until.is_none();
        return (is_open_ended && empty.is_none() && reached < scenario.nodes).then(|| {
            format!("reaches only {reached} members; raise `duration`, or write `times`")
        });
    }
    Some(format!(
        "selects no running member at {}; write `pick = \"each\"`, or start it before they stop",
        Span(empty?.start)
    ))
}

/// Describes how the end of a run, or `until`, cut a fault short, if it did.
fn cut_short(fault: &Fault, spans: &[&FaultSpan], scenario: &Scenario) -> Option<String> {
    let (count, times) = (spans.len(), fault.times.unwrap_or(1) as usize);
    if count < times {
        return Some(format!(
            "occurs only {count} of {times} times; raise `duration` and any `until`, or write \
             `times = {count}`"
        ));
    }
    if fault.until.is_some_and(|until| until.0 < spans[0].start) {
        return Some("starts after `until`; raise that, or lower `within`".into());
    }
    // Without `times`, later occurrences are meant to go on for as long as the run does.
    let ends = spans[..times].iter().filter_map(|span| span.end.map(Span));
    let (end, duration) = (ends.chain(fault.until).max()?, scenario.duration);
    (end > duration).then(|| format!("lasts until {end}; raise `duration` from {duration}"))
}
