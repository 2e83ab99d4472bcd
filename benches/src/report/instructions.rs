//! Report section on instructions per workload, counted by valgrind in one process per
//! implementation.

use std::path::Path;
use std::process::{Command, Stdio};

use super::table::{Table, digits, factor, thousands};
use super::{Rows, name};
use crate::Implementation;
use crate::workload::{Work, Workload, time};

/// Number of warm-up runs before instructions are counted, so that all buffers reach their final
/// size.
const WARM_UP_RUNS: u64 = 64;
const COUNTED_RUNS: u64 = 64;

const ROWS: &[(Work, usize)] = &[
    (Work::Ping, 10),
    (Work::Ping, 1_000),
    (Work::Ping, 10_000),
    (Work::KnownUpdates, 10),
    (Work::KnownUpdates, 1_000),
    (Work::AppliedUpdates, 1_000),
    (Work::GossipRound, 10),
    (Work::GossipRound, 1_000),
    (Work::Announce, 10),
    (Work::Announce, 1_000),
    (Work::Restore, 10),
    (Work::Restore, 1_000),
    (Work::Merge, 10),
];

/// Runs the selected workloads in table order and prints their iteration counts. This is the child
/// process that valgrind runs as `report --count-instructions`.
pub fn run_counted(implementation: Implementation, rows: &Rows) {
    for (work, members) in wanted(rows) {
        let mut workload = work.prepare(implementation, *members);
        time(workload.as_mut(), WARM_UP_RUNS);
        workload.replenish();
        let runs = COUNTED_RUNS.min(workload.runs_left());
        benches_counted_runs(workload.as_mut(), runs);
        workload.verify();
        println!("{runs}");
    }
}

fn wanted(rows: &Rows) -> impl Iterator<Item = &'static (Work, usize)> {
    ROWS.iter().filter(|(work, _)| rows.matches(*work))
}

/// Runs the workload. Valgrind finds this function by name and counts only the instructions inside
/// it.
#[inline(never)]
fn benches_counted_runs(workload: &mut dyn Workload, runs: u64) {
    workload.run(runs);
}

pub(super) fn section(rows: &Rows) -> Result<String, String> {
    if !valgrind_works() {
        return Ok("Not counted: valgrind is not installed.".to_owned());
    }
    let columns: Result<Vec<Vec<f64>>, String> = Implementation::FOCA
        .into_iter()
        .map(|implementation| {
            eprintln!("instructions: {}", implementation.as_str());
            count(implementation, rows)
        })
        .collect();
    Ok(table(rows, &columns?))
}

fn table(rows: &Rows, columns: &[Vec<f64>]) -> String {
    let mut headers = vec!["instructions per run".to_owned(), "N".to_owned()];
    headers.extend(Implementation::FOCA.map(|implementation| implementation.as_str().to_owned()));
    headers.push(format!("{} / ours", Implementation::Published.as_str()));
    let mut table = Table::new(headers);
    for (index, (work, members)) in wanted(rows).enumerate() {
        let figures: Vec<f64> = columns.iter().map(|column| column[index]).collect();
        let mut cells = vec![work.as_str().to_owned(), thousands(*members as u64)];
        cells.extend(figures.iter().map(|figure| digits(*figure)));
        let published = figures.last().copied().unwrap_or_default();
        cells.push(factor(published / figures[0]));
        table.row(cells);
    }
    table.finish()
}

/// Returns whether valgrind is installed and runs.
#[must_use]
pub fn valgrind_works() -> bool {
    let mut command = Command::new("valgrind");
    command.arg("--version").stdout(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Runs this executable under valgrind and returns the instructions per run of each selected
/// benchmark case.
fn count(implementation: Implementation, rows: &Rows) -> Result<Vec<f64>, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let dir = std::env::temp_dir().join(format!("foca-benches-{}", std::process::id()));
    std::fs::create_dir_all(&dir).map_err(|error| error.to_string())?;
    let figures = count_in(&program, &dir, implementation, rows);
    // A leftover temporary directory is harmless.
    let _ = std::fs::remove_dir_all(&dir);
    figures
}

fn count_in(
    program: &Path,
    dir: &Path,
    implementation: Implementation,
    rows: &Rows,
) -> Result<Vec<f64>, String> {
    let file = dir.join("out");
    let output = Command::new("valgrind")
        .args([
            "--tool=callgrind",
            "--toggle-collect=*benches_counted_runs*",
        ])
        // The pattern must differ from the previous one, or valgrind ignores it.
        .arg("--dump-after=*counted_runs")
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(program)
        .args([
            "--count-instructions",
            &name(implementation),
            "--rows",
            &rows.0,
        ])
        .stderr(Stdio::null())
        .output()
        .map_err(|error| error.to_string())?;
    if !output.status.success() {
        return Err(format!("valgrind failed with {}", output.status));
    }

    // The program prints the number of runs of each row.
    let text = String::from_utf8_lossy(&output.stdout);
    let runs: Vec<f64> = text.lines().filter_map(|line| line.parse().ok()).collect();
    let wanted = wanted(rows).count();
    if runs.len() != wanted {
        return Err(format!("{} of {wanted} rows were run", runs.len()));
    }

    // Callgrind writes one dump per row, numbered from 1.
    runs.iter()
        .enumerate()
        .map(|(index, runs)| {
            let dump = dir.join(format!("out.{}", index + 1));
            let text = std::fs::read_to_string(&dump).map_err(|error| error.to_string())?;
            let total = total(&text).ok_or("callgrind dump has no total")?;
            Ok(total / runs)
        })
        .collect()
}

/// Parses the total instruction count from a callgrind dump.
fn total(dump: &str) -> Option<f64> {
    let line = dump.lines().find_map(|line| line.strip_prefix("totals:"))?;
    line.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dump_total_is_parsed() {
        let dump = "version: 1\nevents: Ir\nsummary: 1234\n\nfn=(1)\n16 400\n\ntotals: 1234\n";
        assert_eq!(total(dump), Some(1_234.0));
        assert_eq!(total("version: 1\n"), None);
    }
}
