//! Parsing of the agent's deployment files.

use serde_json::Value;

use crate::support::harness::{HANG_TIMEOUT, is_in_namespace, launcher, run_to_completion};
use crate::support::probe::has_tool;

const TO_JSON: &str =
    "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";

/// Returns whether YAML can be parsed.
pub(crate) fn has_pyyaml() -> bool {
    // Python starts slowly, and the process that created the namespace has asked.
    is_in_namespace() || has_tool("PyYAML", &["python3", "-c", "import yaml"])
}

/// Returns the list of documents in a file of this package. Call [`has_pyyaml`] first.
pub(crate) fn documents(file: &str) -> Value {
    let path = format!("{}/{file}", env!("CARGO_MANIFEST_DIR"));
    let mut python = launcher("python3");
    python.args(["-c", TO_JSON, &path]);
    let parsed = run_to_completion(HANG_TIMEOUT, python);
    serde_json::from_slice(&parsed.stdout).expect("YAML")
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().expect("a list").iter()
}
