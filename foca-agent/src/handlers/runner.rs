//! Runs the command of a handler.

use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use foca_http::Body;
use foca_runtime_tokio::text::sanitize;
use foca_runtime_tokio::{Handle, MemberView, NodeId};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::handlers::metrics::Counts;
use crate::handlers::process::{Outcome, Ran, run};
use crate::handlers::spec::Handler;
use crate::util::names::name_or_addr;

/// What belongs to the agent alone: its secret, and what systemd tells this process.
const NOT_INHERITED: [&str; 18] = [
    "FOCA_SECRET",
    "FOCA_AGENT",
    "CACHE_DIRECTORY",
    "CONFIGURATION_DIRECTORY",
    "CREDENTIALS_DIRECTORY",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "LISTEN_FDNAMES",
    "LISTEN_FDS",
    "LISTEN_PID",
    "LOGS_DIRECTORY",
    "MAINPID",
    "NOTIFY_SOCKET",
    "RUNTIME_DIRECTORY",
    "STATE_DIRECTORY",
    "SYSTEMD_EXEC_PID",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
];

/// Questions that a handler answers at the same time.
const ANSWERS_MAX: usize = 8;

/// A handler at work.
pub(crate) struct Runner {
    pub(crate) handler: Handler,
    pub(crate) handle: Handle,
    pub(crate) counts: Counts,
    /// Its answers under way.
    pub(crate) answers: Semaphore,
    /// All other runs come one after the other.
    turn: Semaphore,
    /// The control socket of this agent.
    socket: Option<PathBuf>,
    /// This agent's last entry, which the view lacks after a leave.
    me: Mutex<Option<MemberView>>,
}

impl Runner {
    pub(crate) fn new(handler: Handler, handle: &Handle, socket: Option<&Path>) -> Self {
        Self {
            handler,
            handle: handle.clone(),
            counts: Counts::default(),
            answers: Semaphore::new(ANSWERS_MAX),
            turn: Semaphore::new(1),
            socket: socket.map(socket_for_handlers),
            me: Mutex::new(handle.view().me().cloned()),
        }
    }

    /// Whether the filters accept the sender of an event or a question.
    pub(crate) fn accepts_from(&self, from: &NodeId) -> bool {
        let view = self.handle.view();
        let sender = view.get(&from.socket_addr());
        self.handler.filters.is_empty() || sender.is_some_and(|it| self.handler.accepts(it))
    }

    /// Records this agent's entry for the variables of later runs.
    pub(crate) fn set_me(&self, me: &MemberView) {
        *self.me.lock().unwrap_or_else(PoisonError::into_inner) = Some(me.clone());
    }

    /// Counts an event that found the queue full, and says so the first time.
    pub(crate) fn drop_event(&self) {
        let dropped = self.counts.add(Outcome::Dropped, Duration::ZERO, None);
        if dropped == 1 {
            let handler = &self.handler;
            warn!("handler {handler} is too slow, and misses events; /metrics counts them");
        }
    }

    /// Runs the command when it is its turn. Returns whether it succeeded.
    pub(crate) async fn run(&self, variables: &[(&str, &str)], input: Body) -> bool {
        // Nobody closes it.
        let _turn = self.turn.acquire().await;
        // What it prints is seen where the agent's lines are.
        let ran = self.finish(variables, input, Stdio::inherit()).await;
        ran.outcome == Outcome::Done
    }

    /// Runs the command at once, and keeps what it prints.
    pub(crate) async fn answer(&self, variables: &[(&str, &str)], input: Body) -> Ran {
        self.finish(variables, input, Stdio::piped()).await
    }

    async fn finish(&self, variables: &[(&str, &str)], input: Body, stdout: Stdio) -> Ran {
        let mut command = self.command();
        command.envs(variables.iter().copied()).stdout(stdout);
        let start = Instant::now();
        let ran = run(command, input, self.handler.time_max).await;
        self.counts
            .add(ran.outcome, start.elapsed(), Some(ran.code));
        let (handler, said) = (&self.handler, one_line(&ran.said));
        match ran.outcome {
            Outcome::Done | Outcome::Dropped => debug!("handler {handler} has run{said}"),
            Outcome::Failed => warn!("handler {handler} failed with exit code {}{said}", ran.code),
            Outcome::Ended => {
                let time = self.handler.time_max;
                warn!("handler {handler} was ended, because it took longer than {time:?}{said}");
            }
        }
        ran
    }

    /// The command with the variables that all handlers have.
    fn command(&self) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &self.handler.command]);
        for name in NOT_INHERITED {
            command.env_remove(name);
        }
        if let Some(socket) = &self.socket {
            command.env("FOCA_AGENT", socket);
        }
        let last = self
            .me
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some(me) = self.handle.view().me().or(last.as_ref()) {
            command.env("SERF_SELF_NAME", name_or_addr(me));
            command.env("SERF_SELF_ROLE", me.tag("role"));
            for (key, value) in me.tags().iter().filter(|(key, _)| *key != "name") {
                command.env(format!("SERF_TAG_{}", variable(key)), value);
            }
        }
        command
    }
}

/// The absolute path, because a handler may change its directory, unless only the relative one is
/// short enough to connect to.
fn socket_for_handlers(path: &Path) -> PathBuf {
    std::path::absolute(path)
        .ok()
        .filter(|absolute| SocketAddr::from_pathname(absolute).is_ok())
        .unwrap_or_else(|| path.to_owned())
}

/// The key of a tag as serf writes it in the names of variables.
fn variable(key: &str) -> String {
    let is_kept = |char: char| char.is_ascii_uppercase() || char.is_ascii_digit();
    let upper = key.to_uppercase();
    upper.replace(|char| !is_kept(char), "_")
}

/// What a command said, behind a colon.
fn one_line(said: &[u8]) -> String {
    let said = String::from_utf8_lossy(said);
    let lines = said.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<&str> = lines.collect();
    match lines.is_empty() {
        true => String::new(),
        false => sanitize(&format!(": {}", lines.join(" / ")).replace('\t', " ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handlers_get_a_socket_path_that_is_short_enough() {
        let long = PathBuf::from("s".repeat(103));
        assert_eq!(socket_for_handlers(&long), long);
    }
}
