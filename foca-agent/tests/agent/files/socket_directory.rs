//! The default control socket where `/run` and `XDG_RUNTIME_DIR` are unusable, as on macOS and in
//! containers.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::support::harness::{Agent, TIMEOUT, launcher, run_to_completion};
use crate::support::http::wait_for_faults;
use crate::support::namespace::{bind_mount, is_isolated, run};

/// A user without a passwd entry.
const USER: u32 = 4242;

/// A path to the agent that every user can reach.
const PROGRAM: &str = "/run/foca-agent";

/// Leaves a read-only `/run`, an empty `/tmp` and an empty `/proc`.
fn restrict_file_system() {
    run(&format!("mount -t tmpfs none /run && touch {PROGRAM}"));
    bind_mount(Path::new(env!("CARGO_BIN_EXE_foca-agent")), PROGRAM);
    run("mount -o remount,ro /run && mount -t tmpfs none /tmp && mount -t tmpfs none /proc");
}

/// Returns a command for the agent binary that runs as `uid`, with an empty environment.
fn command(uid: u32, line: &str) -> Command {
    let mut command = launcher(PROGRAM);
    command.args(line.split(' ')).env_clear().current_dir("/");
    command.uid(uid).gid(uid);
    command
}

/// Returns the exit code of a command, and its stdout followed by its stderr.
fn output(command: Command) -> (Option<i32>, String) {
    let output = run_to_completion(TIMEOUT, command);
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), text.expect("UTF-8"))
}

#[test]
fn clients_find_the_private_directory() {
    if !is_isolated() {
        return;
    }
    restrict_file_system();
    for uid in [USER, 0] {
        let (_, log) = output(command(uid, "run 127.0.0.1:0 --check"));
        assert!(!log.contains("no control socket"), "{log}");
        assert!(!Path::new(&format!("/tmp/foca-{uid}")).exists());

        let mut start = command(uid, &format!("run 127.0.0.1:0 --name user{uid}"));
        // `su` keeps the variables of the previous user.
        start.env("XDG_RUNTIME_DIR", "/run/user/1");
        start.env("TMPDIR", "/run/user/1");
        let agent = Agent::spawn(start, format!("/tmp/members-{uid}").into());
        agent.wait_for_line(&format!("/tmp/foca-{uid}/agent-{}.sock", agent.addr.port()));
        let (code, members) = output(command(uid, "members"));
        assert_eq!(code, Some(0), "{members}");
        assert!(members.contains(&format!("user{uid}")), "{members}");
    }
}

#[test]
fn unwritable_runtime_directory_is_skipped() {
    if !is_isolated() {
        return;
    }
    restrict_file_system();
    // As in the image, when it runs as another user.
    run("mkdir -m 755 /tmp/runtime");
    let in_image = |line| {
        let mut command = command(USER, line);
        command.env("RUNTIME_DIRECTORY", "/tmp/runtime");
        command
    };
    let _agent = Agent::spawn(in_image("run 127.0.0.1:0 --name other"), "/tmp/a".into());
    let (code, members) = output(in_image("members"));
    assert!(code == Some(0) && members.contains("other"), "{members}");
}

#[test]
fn directory_of_another_user_is_not_used() {
    if !is_isolated() {
        return;
    }
    restrict_file_system();
    run("mkdir -m 777 /tmp/foca-4242 /tmp/own");
    let start = command(0, "run 127.0.0.1:0 --control /tmp/foca-4242/agent-1.sock");
    let _other = Agent::spawn(start, "/tmp/other".into());
    run("chmod 777 /tmp/foca-4242/agent-1.sock");

    let (code, error) = output(command(USER, "members"));
    assert_eq!(code, Some(10), "{error}");
    assert!(error.contains("(it belongs to user 0)"), "{error}");
    let (code, log) = output(command(USER, "run 127.0.0.1:0 --check"));
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("no control socket"), "{log}");
    let start = command(USER, "run 127.0.0.1:0 --name late --http 127.0.0.1:0");
    let agent = Agent::spawn(start, "/tmp/a".into());
    agent.wait_for_line("it belongs to user 0; set a socket path with --control PATH");
    assert!(agent.log().join("\n").contains("no control socket"));

    let with_tmpdir = |line| {
        let mut command = command(USER, line);
        command.env("TMPDIR", "/tmp/own");
        command
    };
    let _agent = Agent::spawn(with_tmpdir("run 127.0.0.1:0 --name own"), "/tmp/b".into());
    let (code, members) = output(with_tmpdir("members"));
    assert_eq!(code, Some(0), "{members}");
    assert!(members.contains("own"), "{members}");

    wait_for_faults(&agent, &["control_socket"]);
    run("mv /tmp/foca-4242 /tmp/moved");
    wait_for_faults(&agent, &[]);
    let (code, members) = output(command(USER, "members"));
    assert!(code == Some(0) && members.contains("late"), "{members}");
}

#[test]
fn cron_finds_the_agent_of_a_login_session() {
    if !is_isolated() {
        return;
    }
    restrict_file_system();
    run("mount -o remount,rw /run && mkdir -m 755 /run/user");
    run("mkdir -m 700 /run/user/4242 && chown 4242 /run/user/4242");
    let mut start = command(USER, "run 127.0.0.1:0 --name session");
    start.env("XDG_RUNTIME_DIR", "/run/user/4242");
    let _session = Agent::spawn(start, "/tmp/a".into());
    let assert_members = |code, text| {
        let found = output(command(USER, "members"));
        assert!(found.0 == Some(code) && found.1.contains(text), "{found:?}");
    };
    assert_members(0, "session");

    run("chmod 777 /run/user/4242");
    assert_members(10, "/run/user/4242 (its mode is 777");
    run("chown 0 /run/user/4242");
    assert_members(10, "/run/user/4242 (it belongs to user 0)");

    run("chown 4242 /run/user/4242 && chmod 700 /run/user/4242");
    let _other = Agent::spawn(
        command(USER, "run 127.0.0.1:0 --name boot"),
        "/tmp/b".into(),
    );
    assert_members(0, "boot");
}

#[test]
fn empty_agent_variable_counts_as_unset() {
    if !is_isolated() {
        return;
    }
    restrict_file_system();
    let _agent = Agent::spawn(command(USER, "run 127.0.0.1:0 --name db1"), "/tmp/a".into());
    let mut members = command(USER, "members");
    members.env("FOCA_AGENT", "");
    let (code, members) = output(members);
    assert!(code == Some(0) && members.contains("db1"), "{members}");
}
