//! Files that keep the agent from starting or reloading.

use std::fs;

use crate::support::harness::{Process, SECRET, TIMEOUT, command, directory, launcher, signal};

const RUN: [&str; 3] = ["run", "127.0.0.1:0", "--control=none"];

#[test]
fn input_that_does_not_arrive_is_named() {
    let directory = directory("hung-inputs");
    let agents = [
        ("--config", "name = 'db1'"),
        ("--secret-file", SECRET),
        ("--tags", "role=db"),
    ]
    .map(|(option, contents)| {
        let pipe = directory.join(option);
        let made = launcher("mkfifo").arg(&pipe).status();
        assert!(made.expect("a pipe").success());
        let mut run = command(&RUN);
        run.arg(option).arg(&pipe);
        (Process::spawn(&mut run), pipe, contents)
    });

    for (agent, pipe, contents) in agents {
        agent.wait_for_text(&format!("still waiting for {pipe:?}"));
        fs::write(pipe, contents).expect("a reader");
        agent.wait_for_text("listening on");
    }
}

#[test]
fn file_that_hangs_a_reload_is_named() {
    let directory = directory("hung-reloads");
    let secret = SECRET;
    let agents = [
        (Some("--config"), "config", "name = 'db1'"),
        (Some("--secret-file"), "secret", secret),
        (Some("--tags"), "tags", "role=db"),
        (None, "foca-secret", secret),
    ]
    .map(|(option, name, contents)| {
        let file = directory.join(name);
        fs::write(&file, contents).expect("a file");
        let mut run = command(&RUN);
        match option {
            Some(option) => run.arg(option).arg(&file),
            None => run.env("CREDENTIALS_DIRECTORY", &directory),
        };
        let agent = Process::spawn(&mut run);
        agent.wait_for_text("listening on");

        fs::remove_file(&file).expect("a file");
        let made = launcher("mkfifo").arg(&file).status();
        assert!(made.expect("a pipe").success());
        signal(agent.id(), "HUP");
        (agent, file, contents)
    });

    for (agent, pipe, contents) in agents {
        agent.wait_for_text(&format!("still waiting for {pipe:?} after"));
        let before = agent.log().len();
        fs::write(pipe, contents).expect("a reader");
        agent.wait_until(TIMEOUT, "the reload continues", || {
            agent
                .log()
                .into_iter()
                .skip(before)
                .find(|line| line.contains("INFO SIGHUP"))
        });
    }
}

#[cfg(target_os = "linux")]
#[test]
fn only_a_disk_that_hangs_for_seconds_is_named() {
    if !crate::support::probe::has_tool("strace", &["strace", "true"]) {
        return;
    }
    // `-D` makes the agent the child, so that killing it also ends `strace`.
    let start = |name: &str, call: &str, seconds: u32| {
        let state = directory(name).join("state");
        fs::write(&state, "{}").expect("a file");
        let mut strace = launcher("strace");
        strace.args(["-D", "-o", "/dev/null", "-e"]);
        strace.arg(format!("inject={call}:delay_enter={seconds}s:when=1"));
        if call == "read" {
            strace.arg("-P").arg(&state);
        }
        strace.arg(env!("CARGO_BIN_EXE_foca-agent"));
        strace.args(RUN).arg("--state").arg(&state);
        (Process::spawn(&mut strace), state, seconds > 5)
    };

    for (agent, state, is_named) in [
        start("hung-read", "read", 8),
        start("hung-write", "fsync", 8),
        start("slow-read", "read", 1),
    ] {
        agent.wait_for_text("listening on");
        let log = agent.log().join("\n");
        let warning = format!("WARN still waiting for {state:?}");
        assert_eq!(log.contains(&warning), is_named, "{log}");
    }
}
