//! Configuration examples and scripts, extracted from the documentation.

use std::fs;
use std::path::Path;

use crate::support::harness::{SECRET, TIMEOUT, command, directory, launcher, run_to_completion};

/// Pages whose TOML blocks are all agent configuration.
const PAGES: [&str; 4] = [
    "../docs/AGENT.md",
    "../docs/DEPLOYING.md",
    "../docs/HANDLERS.md",
    "../docs/OPERATING.md",
];

fn toml_blocks(page: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    let text = fs::read_to_string(path).expect(page);
    text.split("```toml\n")
        .skip(1)
        .map(|rest| rest.split_once("```").expect("a closing fence").0.into())
        .collect()
}

#[test]
fn toml_examples_pass_the_config_check() {
    let directory = directory("doc-examples");
    let root = directory.to_str().expect("UTF-8");
    fs::write(directory.join("secret.txt"), SECRET).expect("a file");
    let config = directory.join("agent.toml");
    for page in PAGES {
        let examples = toml_blocks(page);
        assert!(!examples.is_empty(), "{page} has no examples");
        for example in examples {
            let text = example
                .replace("/etc/foca", root)
                .replace("/var/lib/foca", root);
            fs::write(&config, text).expect("a file");
            // Most examples are fragments without `bind`.
            let mut check = command(&["run", "127.0.0.1:7946", "--check", "--config"]);
            check.arg(&config);
            let output = run_to_completion(TIMEOUT, check);
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{page}:\n{example}\n{stderr}");
        }
    }
}

#[test]
fn default_config_is_valid_with_all_its_examples() {
    let directory = directory("default-config");
    let root = directory.to_str().expect("UTF-8");
    fs::write(directory.join("secret.txt"), SECRET).expect("a file");
    let text = include_str!("../../../agent.toml")
        .replace("/etc/foca", root)
        .replace("/var/lib/foca", root);
    let uncommented = text.lines().map(|line| match line.strip_prefix('#') {
        Some(example) if !example.starts_with(' ') => example,
        Some(_) | None => line,
    });
    let uncommented = uncommented.collect::<Vec<_>>().join("\n");
    for text in [text, uncommented] {
        fs::write(directory.join("agent.toml"), text).expect("a file");
        let mut check = command(&["run", "127.0.0.1:7946", "-i", "127.0.0.1", "--check"]);
        check.args(["--config", "agent.toml"]).current_dir(root);
        let output = run_to_completion(TIMEOUT, check);
        assert!(output.status.success(), "{output:?}");
    }
}

/// Runs the `roll` function of SECURITY.md, with an `ssh` that appends its input to a file.
#[cfg(unix)]
#[test]
fn rotation_script_sends_whole_secret_files_or_nothing() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/SECURITY.md");
    let page = fs::read_to_string(page).expect("a page");
    let (_, rest) = page.split_once("roll() {").expect("the function");
    let (body, _) = rest.split_once("```").expect("a closing fence");
    let roll = |agent_status: u8, files: &str| {
        let directory = directory("doc-roll");
        for (name, text) in [("hosts.txt", "a\n"), ("old", "1"), ("new", "2\n")] {
            fs::write(directory.join(name), text).expect("a file");
        }
        let function = format!("roll() {{{body}").replace("foca-agent", "agent");
        let mocks = format!("ssh() {{ cat >>sent; }}; agent() {{ return {agent_status}; }}");
        let mut shell = launcher("sh");
        shell.args(["-c", &format!("{mocks}\n{function}\nroll {files}")]);
        shell.current_dir(&directory);
        let succeeded = run_to_completion(TIMEOUT, shell).status.success();
        let sent = fs::read_to_string(directory.join("sent")).unwrap_or_default();
        (succeeded, sent)
    };
    assert_eq!(roll(0, "old new"), (true, "1\n2\n".to_owned()));
    assert_eq!(roll(0, "odl new"), (false, String::new()));
    assert_eq!(roll(10, "old new"), (false, String::new()), "no agent");
}
