//! The lines that say why an agent with `--log json` exits.

use serde_json::Value;

use crate::support::harness::{HANG_TIMEOUT, command, directory, run_to_completion};

#[test]
fn fatal_errors_are_json() {
    let directory = directory("json-errors");
    std::fs::write(directory.join("json.toml"), "log = 'json'").expect("a file");
    let standby = "standby 127.0.0.1:0 --log=json";
    for (line, code, cause) in [
        ("run 127.0.0.1:0 --log=json --tags=missing", 9, "missing"),
        (
            "run 127.0.0.1:0 --config=json.toml --tags=missing",
            9,
            "missing",
        ),
        (
            "run 127.0.0.1:0 --log=json --tags=missing --check",
            9,
            "missing",
        ),
        (&format!("{standby} -- true"), 2, "--quorum N"),
        (
            &format!("{standby} --election=a --quorum=1 -- ./missing"),
            127,
            "cannot run",
        ),
        (
            &format!("{standby} --election=a --quorum=1 --tags=missing -- true"),
            9,
            "missing",
        ),
        // The process between a wrapper and its command, here without a wrapper to report to.
        ("_subreaper-json ./missing", 1, "cannot track the service"),
    ] {
        let mut agent = command(&line.split(' ').collect::<Vec<_>>());
        // The log's filter must not hide why the agent exits.
        agent.current_dir(&directory).env("RUST_LOG", "off");
        let output = run_to_completion(HANG_TIMEOUT, agent);
        let log = String::from_utf8(output.stderr).expect("UTF-8");
        assert_eq!(output.status.code(), Some(code), "{line}: {log}");

        let parse = |text| serde_json::from_str(text).expect(text);
        let lines: Vec<Value> = log.lines().map(parse).collect();
        let last = lines.last().expect(line);
        assert_eq!(last["level"], "ERROR", "{log}");
        assert!(last["timestamp"].is_string(), "{log}");
        let message = last["message"].as_str().expect("a message");
        assert!(message.contains(cause), "{log}");
    }
}
