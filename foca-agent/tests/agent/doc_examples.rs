//! Configuration examples, extracted from the documentation.

use std::fs;
use std::path::Path;

use crate::harness::{TIMEOUT, command, directory, run_to_completion};

/// Pages whose TOML blocks are all agent configuration.
const PAGES: [&str; 2] = ["README.md", "../docs/OPERATING.md"];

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
    fs::write(directory.join("secret.txt"), "a long enough passphrase").expect("a file");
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
