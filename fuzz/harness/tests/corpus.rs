//! Replay of the fuzz corpus without libFuzzer.

use std::path::{Path, PathBuf};
use std::{fs, io};

use foca_core::Stats;

/// Returns the path and content of each input of a target, sorted by path.
fn corpus(name: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let corpora = Path::new(env!("CARGO_MANIFEST_DIR")).join("../corpus");
    let entries = fs::read_dir(corpora.join(name)).expect("every target has a corpus");
    let read = |entry: io::Result<fs::DirEntry>| {
        let path = entry.expect("readable directory entry").path();
        let input = fs::read(&path).expect("readable file");
        (path, input)
    };
    let mut inputs: Vec<_> = entries.map(read).collect();
    inputs.sort();
    inputs
}

#[test]
fn targets_pass_their_corpus() {
    for (name, target) in foca_fuzz::TARGETS {
        let inputs = corpus(name);
        assert!(inputs.len() > 2, "{name} has no corpus");
        for (path, input) in inputs {
            println!("{}", path.display());
            target(&input);
        }
    }
}

/// The `schedule` corpus exercises every part of the failure detector, so replaying it is
/// meaningful.
#[test]
fn schedule_corpus_covers_detector() {
    let inputs = corpus("schedule").into_iter();
    let stats: Vec<_> = inputs
        .flat_map(|(_, input)| foca_fuzz::schedule_stats(&input))
        .collect();
    let sum = |counter: fn(&Stats) -> u64| stats.iter().map(counter).sum::<u64>();
    let sums = [
        ("datagrams_accepted", sum(|stats| stats.datagrams_accepted)),
        ("probes_started", sum(|stats| stats.probes_started)),
        ("probes_failed", sum(|stats| stats.probes_failed)),
        ("checks_started", sum(|stats| stats.checks_started)),
        ("checks_agreed", sum(|stats| stats.checks_agreed)),
        (
            "suspicions_confirmed",
            sum(|stats| stats.suspicions_confirmed),
        ),
        ("refutations", sum(|stats| stats.refutations)),
        ("nacks_sent", sum(|stats| stats.nacks_sent)),
        ("nacks_accepted", sum(|stats| stats.nacks_accepted)),
    ];
    println!("{sums:?}");
    assert!(sums.iter().all(|(_, sum)| *sum > 0), "{sums:?}");
}
