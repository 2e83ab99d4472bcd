//! A host on which no thread or process can start for a while.

use std::fs;
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::process::Command;

use foca_http::StatusService;
use foca_runtime_tokio::{Addresses, join};
use http_body::Body as _;
use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};
use nix::unistd::{Uid, setuid};
use tokio::time::timeout;
use tower_service::Service as _;

use crate::support::client::{cli, cli_output};
use crate::support::harness::{
    Agent, TIMEOUT, directory, launcher, run_to_completion, runtime_directory,
};
use crate::support::http::wait_for_faults;
use crate::support::namespace::{bind_mount, is_isolated};

/// The limit of tasks does not apply to root.
const NOBODY: u32 = 65_534;

/// Returns a command that runs as `user`, but can use root's files.
fn unprivileged(user: u32, arguments: &[&str]) -> Command {
    let mut command = launcher("setpriv");
    command.arg(format!("--reuid={user}"));
    command.args(["--inh-caps=+dac_override", "--ambient-caps=+dac_override"]);
    command.args(arguments);
    command
}

/// Starts an agent with files in `directory`, and a control socket and a handler's output in a new
/// working directory.
fn start_unprivileged(directory: &Path) -> Agent {
    let path = |name| directory.join(name);
    fs::write(path("tags"), "zone=a").expect("a file");
    fs::write(path("agent.toml"), "name = 'limited'").expect("a file");
    // A socket's path must be short.
    std::env::set_current_dir(runtime_directory()).expect("a directory");
    let mut run = unprivileged(
        NOBODY,
        &[env!("CARGO_BIN_EXE_foca-agent"), "run", "127.0.0.1:8000"],
    );
    run.args(["--control", "agent.sock", "--http", "127.0.0.1:0"]);
    run.args(["--handler", "member-join=cat >>joined"]);
    for (option, name) in [
        ("--config", "agent.toml"),
        ("--tags", "tags"),
        ("--state", "state"),
    ] {
        run.arg(option).arg(path(name));
    }
    Agent::spawn(run, path("members"))
}

/// Sets the soft limit of tasks, for the agent's process only.
fn limit_tasks(agent: &Agent, tasks: rlim_t) {
    let (pid, limit) = (agent.id().to_string(), format!("--nproc={tasks}:"));
    let output = run_to_completion(
        TIMEOUT,
        unprivileged(NOBODY, &["prlimit", "--pid", &pid, &limit]),
    );
    assert!(output.status.success(), "{output:?}");
}

fn wait_for_log(agent: &Agent, parts: &[&str]) {
    agent.wait_until(TIMEOUT, &format!("a log line with {parts:?}"), || {
        let mut lines = agent.log().into_iter();
        lines.find(|line| parts.iter().all(|part| line.contains(part)))
    });
}

#[test]
fn agent_works_again_after_the_limit() {
    if !is_isolated() {
        return;
    }
    let directory = directory("task-limit");
    let path = |name| directory.join(name);
    fs::write(path("hosts"), "127.0.0.1 seed.test\n").expect("a file");
    bind_mount(&path("hosts"), "/etc/hosts");
    let (agent, socket) = (start_unprivileged(&directory), "agent.sock".as_ref());
    assert_eq!(cli(socket, "wait").0, 0);
    let seed = Agent::start(&directory, "seed", "127.0.0.1:8001", &[]);

    limit_tasks(&agent, 0);
    let peer = Agent::start(
        &directory,
        "peer",
        "127.0.0.1:8002",
        &["-a", "127.0.0.1:8000"],
    );
    wait_for_log(&agent, &["handler", "failed with exit code 126"]);
    fs::write(path("tags"), "zone=b").expect("a file");
    let (code, _, error) = cli_output(socket, "reload");
    assert!(
        code == 1 && error.contains("cannot start a thread"),
        "{error}"
    );
    assert_eq!(cli_output(socket, "join seed.test:8001").0, 1);
    wait_for_log(&agent, &["seed.test:8001 has no address", "thread"]);
    assert_eq!(
        cli_output(socket, "tags drain=yes").0,
        1,
        "it cannot be saved"
    );
    fs::remove_file(socket).expect("a socket");
    wait_for_faults(
        &agent,
        &["control_socket", "member_file", "reload", "state_file"],
    );
    wait_for_log(&agent, &["member file", "cannot start a thread"]);

    limit_tasks(
        &agent,
        getrlimit(Resource::RLIMIT_NPROC).expect("a limit").0,
    );
    wait_for_faults(&agent, &["reload"]);
    agent.wait_for_file(&[agent.addr, seed.addr, peer.addr]);
    assert_eq!(cli_output(socket, "reload").0, 0);
    assert_eq!(cli(socket, "wait zone=b").0, 0);
    wait_for_faults(&agent, &[]);
    let state = fs::read_to_string(path("state")).expect("a file");
    assert!(state.contains("127.0.0.1:8002"), "{state}");
    let _late = Agent::start(
        &directory,
        "late",
        "127.0.0.1:8003",
        &["-a", "127.0.0.1:8000"],
    );
    agent.wait_until(TIMEOUT, "the handler runs again", || {
        let joined = fs::read_to_string("joined").ok()?;
        joined.contains("127.0.0.1:8003").then_some(())
    });
}

#[test]
fn http_server_that_cannot_start_is_an_error() {
    if !is_isolated() {
        return;
    }
    let agent = env!("CARGO_BIN_EXE_foca-agent");
    // Enough for the main thread and the log's, because no other test runs as this user.
    let mut run = unprivileged(NOBODY - 1, &["prlimit", "--nproc=2", agent, "run"]);
    run.args(["127.0.0.1:0", "--control", "none", "--http", "127.0.0.1:0"]);
    let output = run_to_completion(TIMEOUT, run);
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("HTTP server: cannot start a thread"), "{log}");
}

#[tokio::test]
async fn event_history_starts_after_the_limit() {
    if !is_isolated() {
        return;
    }
    let addrs = || Addresses::new().bind("127.0.0.1:0").expect("an address");
    let (node, _) = join(addrs(), |config| config).await.expect("a node");
    // This process runs no other test.
    setuid(Uid::from_raw(NOBODY)).expect("root");
    let (soft, hard) = getrlimit(Resource::RLIMIT_NPROC).expect("a limit");
    setrlimit(Resource::RLIMIT_NPROC, 0, hard).expect("a lower limit");
    let mut service = StatusService::new(&node).with_public_access();
    let mut get = |path| {
        let request = http::Request::get(path).body(()).expect("a request");
        service.call(request).into_inner().expect("infallible")
    };
    let statuses = ["/v1/events", "/v1/members"].map(|path| get(path).status());

    setrlimit(Resource::RLIMIT_NPROC, soft, hard).expect("the former limit");
    assert_eq!(statuses, [503, 200]);
    let events = get("/v1/events?since=60");
    assert_eq!(events.status(), 200);
    let seeds = [node.identity().socket_addr()];
    let peer = join(addrs(), |config| config.seeds(seeds).name("peer"));
    let _peer = peer.await.expect("a node");
    let mut body = pin!(events.into_body());
    let first_event = async {
        while let Some(Ok(frame)) = poll_fn(|cx| body.as_mut().poll_frame(cx)).await {
            if String::from_utf8_lossy(frame.data_ref()?).contains(r#""event":"up""#) {
                return Some(());
            }
        }
        None
    };
    assert_eq!(timeout(TIMEOUT, first_event).await, Ok(Some(())));
}
