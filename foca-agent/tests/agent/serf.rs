//! Handler behavior that scripts written for serf rely on.

use std::fs;

use crate::control::{Site, printed};
use crate::process::{PATIENCE, directory, within};

#[test]
fn background_job_outlives_the_agent() {
    let directory = directory("background-job-out");
    // The job gives up after 20 s, so that a failed test leaves no process behind.
    let handler = format!(
        "query:start=cd {directory:?}; (for _ in $(seq 400); do test -e go && break; sleep 0.05; done
        echo progress; echo warning >&2; touch finished) &"
    );
    let site = Site::new("background-job");
    let (agent, socket) = site.start("db1", &["--plaintext", "send", "--handler", &handler]);
    assert_eq!(printed(&socket, "query start").0, 0);
    agent.signal("TERM");
    assert_eq!(agent.end(PATIENCE).0, Some(0));

    fs::write(directory.join("go"), "").expect("a file");
    within(PATIENCE, "the job finishes", || {
        directory.join("finished").exists().then_some(())
    });
}
