//! End-to-end tests of the `report` binary.

use std::fs;
use std::process::Command;

#[test]
fn measured_table_is_kept_without_valgrind() {
    let temporary = tempfile::tempdir().expect("a directory");
    let path = temporary.path().join("report.md");
    let document = "<!-- instructions begin -->\n<!-- instructions end -->\n";
    fs::write(&path, document).expect("a temporary file");
    let mut report = Command::new(env!("CARGO_BIN_EXE_report"));
    report
        .args(["--only", "instructions", "--write"])
        .arg(&path);
    let output = report.env("PATH", "").output().expect("report starts");
    let after = fs::read_to_string(&path).expect("the same file");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("needs valgrind"),
        "{stderr}"
    );
    assert_eq!(after, document);
}

#[test]
#[cfg(unix)]
fn valgrind_failure_does_not_stop_other_sections() {
    use std::os::unix::fs::PermissionsExt as _;

    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let valgrind = dir.join("valgrind");
    fs::write(&valgrind, "#!/bin/sh\n[ \"$1\" = --version ]\n").expect("a mock valgrind");
    fs::set_permissions(&valgrind, fs::Permissions::from_mode(0o700)).expect("a mock valgrind");
    let mut report = Command::new(env!("CARGO_BIN_EXE_report"));
    report.args([
        "--effort",
        "short",
        "--only",
        "instructions",
        "--only",
        "memory",
    ]);
    let output = report.env("PATH", dir).output().expect("report starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("valgrind failed with"),
        "{stderr}"
    );
    assert!(String::from_utf8_lossy(&output.stdout).contains("bytes of heap per member"));
}
