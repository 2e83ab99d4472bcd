//! Runs tests that change names and routes in a network namespace, so that the host's stay
//! unchanged.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::harness::{PATIENCE, check_tool, finished};

/// Deadline of a whole test in a namespace.
const TEST_TIMEOUT: Duration = Duration::from_secs(180);

/// The PID namespace ensures that no agent outlives a test that is killed at its deadline.
const UNSHARE: [&str; 7] = [
    "unshare",
    "--net",
    "--mount",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
];

/// Set for the test inside the namespace.
const INSIDE: &str = "FOCA_TEST_IS_ISOLATED";

/// Set where tests must not be skipped.
const REQUIRED: &str = "FOCA_TEST_NAMESPACES";

/// Runs the test `name` again in a network namespace of its own, with loopback up and private
/// mounts. Returns whether this process is inside: the caller continues if so, and returns
/// otherwise.
pub(crate) fn is_isolated(name: &str) -> bool {
    if env::var_os(INSIDE).is_some() {
        run("ip link set lo up");
        return true;
    }
    let test = env::current_exe().expect("the path of the tests");
    let probe = [&UNSHARE[..], &["ip", "link", "set", "lo", "up"]].concat();
    if !check_tool(
        "root, `unshare` and `ip`",
        &probe,
        env::var_os(REQUIRED).is_some(),
    ) {
        return false;
    }
    let mut unshare = Command::new(UNSHARE[0]);
    unshare
        .args(&UNSHARE[1..])
        .arg(test)
        .args(["--exact", name, "--nocapture"])
        .env(INSIDE, "1");
    let output = finished(TEST_TIMEOUT, unshare);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{stdout}\n{stderr}");
    assert!(stdout.contains("1 passed"), "{name} is no test: {stdout}");
    false
}

/// Runs one command in the namespace.
pub(crate) fn run(line: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", line]);
    let output = finished(PATIENCE, shell);
    assert!(output.status.success(), "{line}: {output:?}");
}

/// Replaces a file of the system by `file`, for this test alone.
pub(crate) fn stands_in(file: &Path, for_path: &str) {
    run(&format!("mount --bind '{}' {for_path}", file.display()));
}
