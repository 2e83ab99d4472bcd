//! The example Kubernetes manifests.

#[cfg(target_os = "linux")]
mod pods;

use serde_json::Value;

use crate::support::harness::{HANG_TIMEOUT, command, directory, run_to_completion};
use crate::support::yaml::{documents, has_pyyaml, list, text};

/// The Kubernetes namespace that the tests deploy to.
const NAMESPACE: &str = "infra";

struct Manifest {
    service: Value,
    /// The StatefulSet or DaemonSet.
    workload: Value,
    budget: Value,
}

impl Manifest {
    /// Parses a manifest. Call [`has_pyyaml`] first.
    fn load(file: &str) -> Self {
        let mut objects = documents(file);
        let mut take = |index| objects.get_mut(index).map_or(Value::Null, Value::take);
        Self {
            service: take(0_usize),
            workload: take(1),
            budget: take(2),
        }
    }

    fn pod(&self) -> &Value {
        &self.workload["spec"]["template"]["spec"]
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
            Some("spec.nodeName") => format!("{name}-node"),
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

#[test]
fn manifest_is_valid() {
    if !has_pyyaml() {
        return;
    }
    let manifest = Manifest::load("kubernetes.yml");
    check(&manifest);
    let spec = &manifest.workload["spec"];
    // Under the default policy, one pod that is not ready would keep the later ones from starting.
    assert_eq!(spec["podManagementPolicy"], "Parallel");
    assert_eq!(manifest.budget["spec"]["maxUnavailable"], 1);
    assert_eq!(manifest.budget["spec"]["selector"], spec["selector"]);
    let spread = &manifest.pod()["topologySpreadConstraints"][0];
    assert_eq!(spread["labelSelector"], spec["selector"]);
}

#[test]
fn daemon_set_is_valid() {
    if has_pyyaml() {
        let manifest = Manifest::load("kubernetes-daemonset.yml");
        check(&manifest);
        let line = manifest.command_line("a", "10.0.0.5");
        assert!(line.contains(&"--name=a-node".to_owned()), "{line:?}");
    }
}

fn check(manifest: &Manifest) {
    let labels = &manifest.workload["spec"]["template"]["metadata"]["labels"];
    assert_eq!(manifest.service["spec"]["selector"], *labels);
    // A namespace with a quota rejects pods without these.
    let requests = &manifest.container()["resources"]["requests"];
    assert!(requests["cpu"].is_string() && requests["memory"].is_string());
    assert_eq!(manifest.service["spec"]["publishNotReadyAddresses"], true);
    let readiness = &manifest.container()["readinessProbe"]["httpGet"];
    // A StatefulSet updates one pod at a time, and after a crash loop the first one has no peer.
    let path = match text(&manifest.workload["kind"]) {
        "StatefulSet" => "/readyz",
        _ => "/readyz?strict",
    };
    assert_eq!(readiness["path"], path);
    assert_eq!(manifest.pod()["nodeSelector"]["kubernetes.io/os"], "linux");
    assert_eq!(manifest.pod()["securityContext"]["runAsNonRoot"], true);
    assert_eq!(
        manifest.container()["securityContext"]["readOnlyRootFilesystem"],
        true
    );

    let service = text(&manifest.service["metadata"]["name"]);
    let directory = directory(&format!("manifest-{service}"));
    std::fs::write(directory.join("secret.txt"), "1".repeat(64)).expect("a file");
    let line = manifest.command_line("foca-0", "10.0.0.5");
    assert!(line.contains(&format!("--announce={service}")), "{line:?}");
    let arguments = line[1..]
        .iter()
        .map(|word| word.replace("/etc/foca", ".").replace("/run/foca", "."));
    let mut check = command(&[]);
    check.args(arguments).arg("--check").current_dir(directory);
    let output = run_to_completion(HANG_TIMEOUT, check);
    let report = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{report}");
}
