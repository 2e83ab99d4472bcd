//! Files that keep the agent from starting.

use std::fs;
use std::process::{Command, Stdio};

use crate::support::harness::{KillOnDrop, Lines, command, directory, launcher, wait_for_text};

const RUN: [&str; 3] = ["run", "127.0.0.1:0", "--control=none"];

fn spawn(mut command: Command) -> (KillOnDrop, Lines) {
    let mut agent = KillOnDrop(command.stderr(Stdio::piped()).spawn().expect("it starts"));
    let log = Lines::new(agent.0.stderr.take().expect("piped"));
    (agent, log)
}

#[test]
fn input_that_does_not_arrive_is_named() {
    let directory = directory("hung-inputs");
    let agents = [
        ("--config", "name = 'db1'"),
        ("--secret-file", "correct horse battery staple"),
        ("--tags", "role=db"),
    ]
    .map(|(option, contents)| {
        let pipe = directory.join(option);
        let made = launcher("mkfifo").arg(&pipe).status();
        assert!(made.expect("a pipe").success());
        let mut run = command(&RUN);
        run.arg(option).arg(&pipe);
        (spawn(run), pipe, contents)
    });

    for ((_agent, log), pipe, contents) in agents {
        wait_for_text(|| log.snapshot(), &format!("still waiting for {pipe:?}"));
        fs::write(pipe, contents).expect("a reader");
        wait_for_text(|| log.snapshot(), "listening on");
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
        (spawn(strace), state, seconds > 5)
    };

    for ((_agent, log), state, is_named) in [
        start("hung-read", "read", 8),
        start("hung-write", "fsync", 8),
        start("slow-read", "read", 1),
    ] {
        wait_for_text(|| log.snapshot(), "listening on");
        let log = log.snapshot().join("\n");
        let warning = format!("WARN still waiting for {state:?}");
        assert_eq!(log.contains(&warning), is_named, "{log}");
    }
}
