//! The example Kubernetes manifest.

use std::process::Command;

use serde_json::Value;

use crate::harness::{TIMEOUT, command, directory, has_tool, run_to_completion};

const TO_JSON: &str =
    "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";

#[test]
fn manifest_is_valid() {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/kubernetes.yml");
    let mut python = Command::new("python3");
    python.args(["-c", TO_JSON, manifest]);
    if !has_tool("PyYAML", &["python3", "-c", "import yaml"]) {
        return;
    }
    let parsed = run_to_completion(TIMEOUT, python);
    let objects: Value = serde_json::from_slice(&parsed.stdout).expect("YAML");
    assert_eq!(objects[0]["spec"]["publishNotReadyAddresses"], true);
    let container = &objects[1]["spec"]["template"]["spec"]["containers"][0];
    // Under the default policy, the first pod would wait forever for a second one.
    let readiness = &container["readinessProbe"]["httpGet"];
    assert_eq!(readiness["path"], "/readyz?strict");
    assert_eq!(objects[1]["spec"]["podManagementPolicy"], "Parallel");
    let secret = directory("manifest").join("secret.txt");
    std::fs::write(&secret, "a long enough passphrase").expect("a file");
    let texts = container["args"].as_array().expect("a list").iter();
    let arguments = texts.map(|text| {
        let text = text
            .as_str()
            .expect("UTF-8")
            .replace("$(POD_IP)", "10.0.0.5");
        let text = text.replace("$(POD_NAME)", "foca-0");
        text.replace("/etc/foca/secret.txt", secret.to_str().expect("UTF-8"))
    });
    let mut check = command(&["run", "--check"]);
    check.args(arguments);
    let output = run_to_completion(TIMEOUT, check);
    let report = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{report}");
}
