//! Client commands, and agents with control sockets for them.

use std::path::{Path, PathBuf};

use crate::support::harness::{
    Agent, HANG_TIMEOUT, TIMEOUT, command, directory, run_while_printing, temporary_directory,
};

/// The timeout of a query whose duration no test is about, because a busy machine can exceed the
/// default. It is below `HANG_TIMEOUT`, so that the client reports which member did not respond.
pub(crate) const QUERY_TIMEOUT_SECONDS: u64 = 120;

/// Runs a client command against the socket `agent`. Returns its exit code, stdout and stderr.
///
/// A query without `--timeout` gets [`QUERY_TIMEOUT_SECONDS`].
pub(crate) fn cli_output(agent: &Path, line: &str) -> (i32, String, String) {
    cli_args(agent, &line.split(' ').collect::<Vec<_>>())
}

/// Runs a client command like [`cli_output`], with arguments that may have spaces, such as paths.
pub(crate) fn cli_args(agent: &Path, arguments: &[&str]) -> (i32, String, String) {
    let mut client_run = command(arguments);
    client_run.env("FOCA_AGENT", agent);
    let has_timeout = arguments.iter().any(|it| it.starts_with("--timeout"));
    let timeout = if arguments[0] == "query" && !has_timeout {
        client_run.arg(format!("--timeout={QUERY_TIMEOUT_SECONDS}s"));
        HANG_TIMEOUT
    } else {
        TIMEOUT
    };

    let output = run_while_printing(timeout, client_run);
    let code = output.status.code().expect("not killed by a signal");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (code, text(output.stdout), text(output.stderr))
}

/// Runs a client command. Returns its exit code with stdout on success or stderr on failure, and
/// asserts that the other stream is empty.
pub(crate) fn cli(agent: &Path, line: &str) -> (i32, String) {
    let (code, stdout, stderr) = cli_output(agent, line);
    let (text, other) = match code {
        0 => (stdout, stderr),
        _ => (stderr, stdout),
    };
    assert!(other.is_empty(), "{line}: {other}");
    (code, text)
}

/// Returns the faults that `info` lists for a ready agent.
pub(crate) fn fault_lines(socket: &Path) -> Vec<String> {
    let (_, info) = cli(socket, "info");
    assert!(info.contains("\nready"), "{info}");
    let faults = info.lines().filter_map(|line| line.strip_prefix("fault: "));
    faults.map(str::to_owned).collect()
}

/// A factory for agents of one cluster. Their control sockets are in a temporary directory, because
/// socket paths must be short.
pub(crate) struct TestCluster {
    cluster: &'static str,
    pub(crate) sockets: tempfile::TempDir,
    pub(crate) directory: PathBuf,
}

impl TestCluster {
    pub(crate) fn new(cluster: &'static str) -> Self {
        Self {
            cluster,
            sockets: temporary_directory(),
            directory: directory(cluster),
        }
    }

    /// Starts an agent on a free port, and returns it with the path of its control socket.
    pub(crate) fn start(&self, name: &str, extra_args: &[&str]) -> (Agent, PathBuf) {
        self.start_at(name, "127.0.0.1:0", extra_args)
    }

    pub(crate) fn start_at(&self, name: &str, addr: &str, extra_args: &[&str]) -> (Agent, PathBuf) {
        let mut run = command(&["run", addr, "--name", name]);
        run.args(["--cluster", self.cluster]).args(extra_args);
        run.env("RUNTIME_DIRECTORY", self.sockets.path());
        let agent = Agent::spawn(run, self.directory.join(name));
        let socket = format!("agent-{}.sock", agent.addr.port());
        (agent, self.sockets.path().join(socket))
    }
}
