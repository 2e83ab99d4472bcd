//! The example Kubernetes manifest.

#[cfg(target_os = "linux")]
mod pods;

use std::process::Command;

use serde_json::Value;

use crate::harness::{TIMEOUT, command, directory, has_tool, run_to_completion};

const TO_JSON: &str =
    "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";

/// The Kubernetes namespace that the tests deploy to.
const NAMESPACE: &str = "infra";

struct Manifest {
    service: Value,
    stateful_set: Value,
}

impl Manifest {
    /// Parses the manifest, or returns `None` if the test is skipped.
    fn load() -> Option<Self> {
        if !has_tool("PyYAML", &["python3", "-c", "import yaml"]) {
            return None;
        }
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/kubernetes.yml");
        let mut python = Command::new("python3");
        python.args(["-c", TO_JSON, path]);
        let parsed = run_to_completion(TIMEOUT, python);
        let (service, stateful_set) = serde_json::from_slice(&parsed.stdout).expect("YAML");
        Some(Self {
            service,
            stateful_set,
        })
    }

    fn pod(&self) -> &Value {
        &self.stateful_set["spec"]["template"]["spec"]
    }

    fn container(&self) -> &Value {
        &self.pod()["containers"][0]
    }

    /// Returns the environment variables of the pod `name`.
    fn environment(&self, name: &str, ip: &str) -> Vec<(&str, String)> {
        let value = |variable: &Value| match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str()
        {
            Some("status.podIP") => ip.to_owned(),
            Some("metadata.name") => name.to_owned(),
            Some("metadata.namespace") => NAMESPACE.to_owned(),
            _ => text(&variable["value"]).to_owned(),
        };
        list(&self.container()["env"])
            .map(|variable| (text(&variable["name"]), value(variable)))
            .collect()
    }

    /// Returns the command line of the pod `name`, with each `$(VARIABLE)` expanded.
    fn command_line(&self, name: &str, ip: &str) -> Vec<String> {
        let environment = self.environment(name, ip);
        let expand = |word: &Value| {
            let mut word = text(word).to_owned();
            for (key, value) in &environment {
                word = word.replace(&format!("$({key})"), value);
            }
            word
        };
        let container = self.container();
        list(&container["command"])
            .chain(list(&container["args"]))
            .map(expand)
            .collect()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().expect("a list").iter()
}

#[test]
fn manifest_is_valid() {
    let Some(manifest) = Manifest::load() else {
        return;
    };
    assert_eq!(manifest.service["spec"]["publishNotReadyAddresses"], true);
    // Under the default policy, the first pod would wait forever for a second one.
    let readiness = &manifest.container()["readinessProbe"]["httpGet"];
    assert_eq!(readiness["path"], "/readyz?strict");
    assert_eq!(
        manifest.stateful_set["spec"]["podManagementPolicy"],
        "Parallel"
    );
    assert_eq!(manifest.pod()["securityContext"]["runAsNonRoot"], true);
    assert_eq!(
        manifest.container()["securityContext"]["readOnlyRootFilesystem"],
        true
    );

    let directory = directory("manifest");
    std::fs::write(directory.join("secret.txt"), "a long enough passphrase").expect("a file");
    let line = manifest.command_line("foca-0", "10.0.0.5");
    let arguments = line[1..]
        .iter()
        .map(|word| word.replace("/etc/foca", ".").replace("/run/foca", "."));
    let mut check = command(&[]);
    check.args(arguments).arg("--check").current_dir(directory);
    let output = run_to_completion(TIMEOUT, check);
    let report = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{report}");
}
