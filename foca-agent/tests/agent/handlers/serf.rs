//! Handler behavior that scripts written for serf rely on.

use std::fs;

use crate::support::client::{TestCluster, cli, cli_output};
use crate::support::harness::{TIMEOUT, command, directory, run_to_completion, wait_until};

/// Runs `--check` with these options, and returns its exit code, stdout and stderr.
fn check(options: &[&str]) -> (Option<i32>, String, String) {
    let mut check = command(&["run", "127.0.0.1:0", "--check", "--control", "none"]);
    check.args(options);
    let output = run_to_completion(TIMEOUT, check);
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

fn handler_options<'a>(handlers: &[&'a str]) -> Vec<&'a str> {
    let handlers = handlers.iter().flat_map(|handler| ["--handler", handler]);
    handlers.chain(["--plaintext", "send"]).collect()
}

#[test]
fn separate_join_and_leave_handlers_cause_no_warning() {
    let split = ["member-join=: add", "member-leave,member-failed=: drop"];
    let (code, _, log) = check(&handler_options(&split));
    assert_eq!((code, &*log), (Some(0), ""));
}

#[test]
fn query_goes_to_the_most_specific_handler() {
    let cluster = TestCluster::new("query-order");
    let handlers = [
        "echo all",
        "query=echo any",
        "query=echo second",
        "query:load=echo named",
    ];
    let (_db1, db1) = cluster.start("db1", &handler_options(&handlers));
    let (_db2, db2) = cluster.start("db2", &handler_options(&handlers[..1]));
    assert_eq!(cli_output(&db1, "query load").1, "db1: named\n");
    assert_eq!(cli_output(&db1, "query backup").1, "db1: any\n");
    assert_eq!(cli_output(&db2, "query backup").1, "db2: all\n");
}

#[test]
fn json_files_of_serf_are_refused() {
    let path = directory("serf-files").join("file");
    let check_file = |option, text: &str| {
        fs::write(&path, text).expect("a file");
        check(&[option, path.to_str().expect("UTF-8")])
    };
    for text in ["{\n  \"role\": \"web\"\n}", r#"{"role":"web"}"#, "{}"] {
        let (code, _, log) = check_file("--tags", text);
        assert!(code == Some(9) && log.contains("is JSON"), "{text}: {log}");
    }
    assert!(!check_file("--tags", "{{ tags }}").2.contains("JSON"));

    let key = "5K9OtfP7efFrNKe5WCQvXvnaXJ5cWP0SvXiwe0kkjM4=";
    for text in [format!("[\n  \"{key}\"\n]"), format!("[\"{key}\"]\n")] {
        let (code, _, log) = check_file("--secret-file", &text);
        assert_eq!(code, Some(8), "{text}: {log}");
        assert!(log.contains("is not a key") && !log.contains(key), "{log}");
    }
}

#[test]
fn event_and_query_names_can_contain_colons() {
    let out = directory("colon-names-out").join("out");
    let on_event = format!("user:app:deploy=echo \"$SERF_USER_EVENT $(cat)\" >> {out:?}");
    let on_query = "query:app:version=echo \"$SERF_QUERY_NAME\"";
    let handlers = ["--handler", &on_event, "--handler", on_query];
    let cluster = TestCluster::new("colon-names");
    let (_agent, socket) =
        cluster.start("db1", &[&["--plaintext", "send"], &handlers[..]].concat());

    // The handler must match the whole name, not one of its parts.
    for event in ["event app v0", "event deploy v1", "event app:deploy v2"] {
        assert_eq!(cli(&socket, event).0, 0, "{event}");
    }
    let handled = wait_until(TIMEOUT, "the handler runs", || {
        fs::read_to_string(&out)
            .ok()
            .filter(|text| !text.is_empty())
    });
    assert_eq!(handled, "app:deploy v2\n");

    let (code, response, _) = cli_output(&socket, "query app:version");
    assert_eq!((code, &*response), (0, "db1: app:version\n"));
}

#[test]
fn background_job_outlives_the_agent() {
    let directory = directory("background-job-out");
    // The job gives up after 20 s, so that a failed test leaves no process behind.
    let handler = format!(
        "query:start=cd {directory:?}; (for _ in $(seq 400); do test -e go && break; sleep 0.05; done
        echo progress; echo warning >&2; touch finished) &"
    );
    let cluster = TestCluster::new("background-job");
    let (agent, socket) = cluster.start("db1", &["--plaintext", "send", "--handler", &handler]);
    assert_eq!(cli_output(&socket, "query start").0, 0);
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));

    fs::write(directory.join("go"), "").expect("a file");
    wait_until(TIMEOUT, "the job finishes", || {
        directory.join("finished").exists().then_some(())
    });
}
