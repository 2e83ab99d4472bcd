//! Description of the benchmark host.

use std::process::Command;

/// Returns a one-line description of the CPU, compiler and build profile.
pub(super) fn describe() -> String {
    let processor = std::fs::read_to_string("/proc/cpuinfo")
        .ok()
        .and_then(|text| field(&text, "model name"))
        .unwrap_or_else(|| "unknown processor".to_owned());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let compiler = Command::new("rustc")
        .arg("--version")
        .output()
        .ok()
        .and_then(|output| String::from_utf8(output.stdout).ok())
        .map_or_else(|| "unknown compiler".to_owned(), |text| version(&text));
    let profile = if cfg!(debug_assertions) {
        "a build with debug assertions, whose figures mean nothing"
    } else {
        "`opt-level = 3, lto = \"fat\", codegen-units = 1`"
    };
    format!("Measured on: {processor}, {cores} cores; {compiler}; {profile}.")
}

fn field(text: &str, name: &str) -> Option<String> {
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}

/// Strips the commit hash and date from the output of `rustc --version`.
fn version(text: &str) -> String {
    text.split_whitespace()
        .take(2)
        .collect::<Vec<_>>()
        .join(" ")
}
