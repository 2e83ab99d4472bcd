//! The `demo` command.

use std::process::Stdio;
use std::time::Duration;

use crate::support::harness::{
    HANG_TIMEOUT, KillOnDrop, Lines, TIMEOUT, command, run_to_completion, signal, wait_until,
};

#[test]
fn demo_reports_all_measurements() {
    let output = run_to_completion(HANG_TIMEOUT, command(&["demo", "--members", "3"]));
    let stdout = String::from_utf8(output.stdout).expect("UTF-8");
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(0), "{stdout}{stderr}");
    assert_eq!(stderr, "");
    assert!(
        !stdout.contains('\x1b'),
        "escape codes in piped output: {stdout}"
    );

    // The events that peers report, in order.
    let mut rest = stdout.as_str();
    for line in [
        "sees member 3 up",
        "member 3 is killed",
        "sees member 3 suspect",
        "sees member 3 down",
        "member 3 starts again",
        "sees member 3 up",
        "member 2 leaves gracefully",
        "sees member 2 left",
        "Summary of 3 members",
    ] {
        let (_, later) = rest
            .split_once(line)
            .unwrap_or_else(|| panic!("{line}: {stdout}"));
        rest = later;
    }
    // In the last table, the two remaining members list the third as left rather than down.
    assert!(
        stdout.contains("* L o") && stdout.contains("o L *"),
        "{stdout}"
    );

    let measured = |phase: &str| -> Duration {
        let line = rest
            .lines()
            .find(|line| line.trim_start().starts_with(phase));
        let line = line.unwrap_or_else(|| panic!("{phase}: {stdout}"));
        let words: Vec<&str> = line.trim_start()[phase.len()..]
            .split_whitespace()
            .collect();
        let number: f64 = words[0].parse().unwrap_or_else(|_| panic!("{line}"));
        match words[1] {
            "ms" => Duration::from_secs_f64(number / 1_000.0),
            "s" => Duration::from_secs_f64(number),
            _ => panic!("{line}"),
        }
    };
    for phase in ["join complete after", "back after", "left after"] {
        assert!(measured(phase) < Duration::from_secs(15), "{stdout}");
    }
    // Confirming a failure takes five rounds of 133 ms. An ICMP port unreachable error fails the
    // probe immediately and counts as one of them.
    let down_after = Duration::from_millis(4 * 133);
    assert!(measured("down after") >= down_after - ROUNDING);
    assert!(measured("down after") >= measured("suspected after"));
}

/// Tolerance for durations that are printed with three significant digits.
const ROUNDING: Duration = Duration::from_millis(10);

#[test]
fn ctrl_c_stops_the_demo() {
    let child = command(&["demo", "--plain"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the agent starts");
    let mut child = KillOnDrop(child);
    let lines = Lines::new(child.0.stdout.take().expect("piped"));
    wait_until(TIMEOUT, "the demo starts", || {
        (!lines.snapshot().is_empty()).then_some(())
    });
    signal(child.0.id(), "INT");
    let status = child.wait();
    assert_eq!(status.code(), Some(130));
}

#[test]
fn demo_exits_quietly_on_closed_stdout() {
    let child = command(&["demo", "--members", "2"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the agent starts");
    let mut child = KillOnDrop(child);
    drop(child.0.stdout.take());
    let stderr = Lines::new(child.0.stderr.take().expect("piped"));
    let status = child.wait();
    assert_eq!((status.code(), stderr.into_text().as_str()), (Some(0), ""));
}
