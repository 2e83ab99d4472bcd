//! Propagation, reloading and validation of tags.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::harness::{Agent, TIMEOUT, command, directory, run_to_completion, wait_until};

/// Waits until the members in a `--members-json` file satisfy `wanted`, and returns them.
fn members(path: &Path, what: &str, wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    wait_until(TIMEOUT, what, || {
        let file: Value =
            serde_json::from_str(&fs::read_to_string(path).ok()?).expect("complete JSON");
        let members = file["members"].as_array().expect("a list").clone();
        wanted(&members).then_some(members)
    })
}

#[test]
fn tags_propagate_and_reload() {
    let directory = directory("tags");
    let (tags, json) = (directory.join("tags.txt"), directory.join("members.json"));
    let [tags_path, json_path] = [&tags, &json].map(|path| path.to_str().expect("UTF-8"));
    fs::write(&tags, "# ours\r\nzone=a\r\nrack=7\r\n").expect("a file");
    let extra_args = ["--cluster", "tags", "--members-json", json_path];
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &extra_args);
    let seed = a.addr.to_string();
    let extra_args = [
        "--cluster",
        "tags",
        "-a",
        &seed,
        "--tags",
        tags_path,
        "--tag",
        "rack=8",
        "--name",
        "b-1",
    ];
    let b = Agent::start(&directory, "b", "127.0.0.1:0", &extra_args);
    b.wait_for_line("tags rack=8 zone=a");

    let shown = |zone: &'static str| {
        move |members: &[Value]| {
            let mut members = members.iter();
            members.any(|member| member["tags"]["zone"] == zone && member["tags"]["rack"] == "8")
        }
    };
    let listed = members(&json, "the tags arrive", shown("a"));
    assert_eq!(listed.len(), 2);
    let own = listed
        .iter()
        .find(|member| member["me"] == true)
        .expect("itself");
    assert_eq!(own["addr"], seed);
    assert_eq!(
        (&own["state"], own["tags"].to_string()),
        (&Value::from("alive"), "{}".into())
    );
    assert!(own["generation"].as_u64() > Some(0));
    let text = fs::read_to_string(&json).expect("the file");
    let fields = ["addr", "generation", "state", "me", "tags", "name", "since"];
    let places = fields.map(|field| text.find(&format!("\"{field}\":")).expect(field));
    assert!(places.is_sorted(), "{text}");

    fs::write(&tags, "zone=b").expect("a file");
    b.signal("HUP");
    b.wait_for_line("SIGHUP: tags rack=8 zone=b");
    members(&json, "the change arrives", shown("b"));
    fs::write(&tags, "zone").expect("a file");
    b.signal("HUP");
    b.wait_for_line("line 1: this is not KEY=VALUE");

    b.signal("TERM");
    members(&json, "the peer leaves the list", |members| {
        members.len() == 1
    });
    a.wait_for_line(&format!("member left {} (b-1)", b.addr));
    a.signal("TERM");
    members(&json, "the agent leaves its own list", |members| {
        members.is_empty()
    });
}

#[test]
fn invalid_tags_prevent_startup() {
    let directory = directory("no-tags");
    let file = directory.join("tags");
    let path = file.to_str().expect("UTF-8");
    fs::write(&file, "zone=a\nzone=b\n").expect("a file");
    let missing = directory.join("missing");
    let cases: [(&[&str], i32, &str); 5] = [
        (&["--tag", "zone"], 2, "is not KEY=VALUE"),
        (
            &["--tag", "a=1", "--tag", "a=2"],
            9,
            "--tag a is there twice",
        ),
        (&["--tags", path], 9, "line 2: zone is there twice"),
        (
            &["--tags", missing.to_str().expect("UTF-8")],
            9,
            "No such file",
        ),
        (&["--members-json", "/"], 7, "not a regular file"),
    ];
    for (options, code, problem) in cases {
        let arguments = [&["run", "127.0.0.1:0"], options].concat();
        let output = run_to_completion(TIMEOUT, command(&arguments));
        let error = String::from_utf8(output.stderr).expect("UTF-8");
        assert_eq!(output.status.code(), Some(code), "{options:?}: {error}");
        assert!(error.contains(problem), "{options:?}: {error}");
    }
}

#[test]
fn configured_tags_may_use_the_whole_limit() {
    let directory = directory("tag-limit");
    // Counting the longest length prefixes, these would take 100 kB.
    let small: String = (0..9_000).map(|n| format!("{n:04}=v\n")).collect();
    fs::write(directory.join("small"), small).expect("a file");
    let state = serde_json::json!({"tags": {"saved": "x".repeat(40_000)}});
    fs::write(directory.join("state"), state.to_string()).expect("a file");
    let tag = |bytes| format!("--tag=k={}", "x".repeat(bytes));
    let run = |options: &[&str]| {
        let mut run = command(&["run", "127.0.0.1:0", "--name=a"]);
        run.args(options).current_dir(&directory);
        run
    };

    for option in ["--tags=small", &tag(65_516)] {
        Agent::spawn(run(&[option]), directory.join("list"));
    }
    let too_large: [&[&str]; 4] = [
        &[&tag(65_517)],
        &[&tag(65_517), "--check"],
        &[&tag(65_540)],
        &[&tag(40_000), "--state=state"],
    ];
    for options in too_large {
        let output = run_to_completion(TIMEOUT, run(options));
        let error = String::from_utf8(output.stderr).expect("UTF-8");
        assert_eq!(output.status.code(), Some(9), "{error}");
        assert!(error.contains("the tags exceed"), "{error}");
    }
}
