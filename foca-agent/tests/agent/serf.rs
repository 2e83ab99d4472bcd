//! Handler behavior that scripts written for serf rely on.

use std::fs;

use crate::control::{TestCluster, cli, cli_output};
use crate::harness::{TIMEOUT, directory, wait_until};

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
