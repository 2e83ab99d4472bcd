//! Control socket discovery and a blocking HTTP/1.0 client.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::cli::client_args::Asked;
use crate::{Failure, control};

/// The environment variable that names the control socket.
const VARIABLE: &str = "FOCA_AGENT";

/// Default read timeout. An agent writes to an open stream at least every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Time for the agent to respond, in addition to the timeout of a command.
const GRACE: Duration = Duration::from_secs(3);

/// Timeout for connecting to each socket while looking for agents.
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(100);

/// A client for the control socket of one agent.
pub(crate) struct Agent {
    path: PathBuf,
    silence_max: Duration,
}

impl Agent {
    /// Finds the agent named by `--agent` or `FOCA_AGENT`, or else the only one on this host.
    pub(crate) fn find(asked: &Asked) -> Result<Self, Failure> {
        let named = asked.agent.clone();
        let named = named.or_else(|| std::env::var_os(VARIABLE).map(PathBuf::from));
        if let Some(path) = named {
            return Ok(Self::at(path));
        }
        let mut search = Search::default();
        let mut places = Vec::new();
        for folder in control::folders() {
            places.push(match search.scan(&folder) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    format!("{} ({error})", folder.display())
                }
                _ => folder.display().to_string(),
            });
        }
        let Search { mut living, denied } = search;
        living.sort();
        match (living.pop(), &living[..]) {
            (None, _) => Err(match denied {
                Some(path) => permission_denied(&path),
                None => Failure::NoAgent(format!(
                    "no agent answers on this host; --agent names its socket if it is elsewhere than in {}",
                    places.join(", ")
                )),
            }),
            (Some(only), []) => Ok(Self::at(only)),
            (Some(last), others) => {
                let paths = others
                    .iter()
                    .chain([&last])
                    .map(|path| path.display().to_string());
                let paths: Vec<String> = paths.collect();
                Err(Failure::NoAgent(format!(
                    "choose one of several agents with --agent or {VARIABLE}: {}",
                    paths.join(", ")
                )))
            }
        }
    }

    const fn at(path: PathBuf) -> Self {
        Self {
            path,
            silence_max: SILENCE_MAX,
        }
    }

    /// Returns a client for the same agent whose reads time out after `timeout` plus [`GRACE`].
    pub(crate) fn patient(&self, timeout: Duration) -> Self {
        Self {
            path: self.path.clone(),
            silence_max: timeout.saturating_add(GRACE),
        }
    }

    /// Sends a request, such as `GET /v1/members`, and returns a reader for the response body.
    pub(crate) fn ask(&self, request: &str, body: &str) -> Result<impl BufRead + use<>, Failure> {
        // Only the body of a response waits for peers.
        let head_timeout = self.silence_max.min(SILENCE_MAX);
        let silent = |error| unreachable(&self.path, explain_timeout(error, head_timeout));
        let mut stream = control::connect(&self.path, head_timeout).map_err(silent)?;
        let length = body.len();
        write!(
            stream,
            "{request} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .map_err(silent)?;
        let mut reader = BufReader::new(TimeoutReader {
            stream,
            timeout: head_timeout,
        });
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head).map_err(silent)? == 0 {
                return Err(silent(ErrorKind::UnexpectedEof.into()));
            }
        }
        reader.get_mut().timeout = self.silence_max;
        let status = head.split(' ').nth(1).unwrap_or_default();
        if status.starts_with('2') {
            return Ok(reader);
        }
        let mut text = String::new();
        reader.read_to_string(&mut text).map_err(silent)?;
        Err(refused(&text))
    }

    /// Sends a request and returns the whole response body.
    pub(crate) fn text(&self, request: &str, body: &str) -> Result<String, Failure> {
        let mut text = String::new();
        let read = self.ask(request, body)?.read_to_string(&mut text);
        read.map_err(|error| {
            Failure::NoAgent(format!("the agent stopped in the middle: {error}"))
        })?;
        Ok(text)
    }
}

/// A stream whose reads time out.
struct TimeoutReader {
    stream: UnixStream,
    timeout: Duration,
}

impl Read for TimeoutReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // macOS rejects this once the peer has closed, but then reads do not block.
        let _ = self.stream.set_read_timeout(Some(self.timeout));
        self.stream
            .read(buffer)
            .map_err(|error| explain_timeout(error, self.timeout))
    }
}

/// Replaces "Resource temporarily unavailable", which is how a socket reports its timeout.
fn explain_timeout(error: io::Error, timeout: Duration) -> io::Error {
    if error.kind() != ErrorKind::WouldBlock {
        return error;
    }
    let message = format!("timed out after {timeout:.0?}; the process may be stopped");
    io::Error::new(ErrorKind::TimedOut, message)
}

fn unreachable(path: &Path, error: io::Error) -> Failure {
    if error.kind() == ErrorKind::PermissionDenied {
        return permission_denied(path);
    }
    Failure::NoAgent(format!("no agent answers at {}: {error}", path.display()))
}

fn permission_denied(path: &Path) -> Failure {
    Failure::NoAgent(format!(
        "permission denied for {}; run this as root, as the agent's user, or as a member of its group",
        path.display()
    ))
}

/// The result of scanning directories for control sockets.
#[derive(Default)]
struct Search {
    /// Sockets with a listening process.
    living: Vec<PathBuf>,
    /// The first socket or directory that this user may not open.
    denied: Option<PathBuf>,
}

impl Search {
    fn scan(&mut self, directory: &Path) -> io::Result<()> {
        let entries = directory
            .read_dir()
            .inspect_err(|error| self.record_error(directory, error))?;
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "sock") {
                continue;
            }
            match control::connect(&path, DISCOVERY_TIMEOUT) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => {
                    self.record_error(&path, &error);
                }
                _ => self.living.push(path),
            }
        }
        Ok(())
    }

    fn record_error(&mut self, path: &Path, error: &io::Error) {
        if error.kind() == ErrorKind::PermissionDenied {
            self.denied.get_or_insert_with(|| path.to_owned());
        }
    }
}

#[derive(Deserialize)]
struct Refused {
    error: Problem,
}

#[derive(Deserialize)]
struct Problem {
    code: String,
    message: String,
}

fn refused(text: &str) -> Failure {
    match serde_json::from_str(text) {
        Ok(Refused { error }) => match &*error.code {
            "no_route" | "read_only" => Failure::Running(
                "the running agent is of another version, which does not know this command"
                    .to_owned(),
            ),
            "unknown_member" | "ambiguous_member" => Failure::WhichMember(error.message),
            _ => Failure::Running(error.message),
        },
        Err(_) => Failure::Running(format!("the agent refused: {}", text.trim())),
    }
}

/// Deserializes a JSON response from the agent.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Failure> {
    serde_json::from_str(text)
        .map_err(|error| Failure::Running(format!("the answer of the agent is damaged: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_error_is_not_reported_as_a_missing_agent() {
        let path = Path::new("/run/foca/agent-7946.sock");
        let failure = unreachable(path, ErrorKind::PermissionDenied.into());
        let message = failure.to_string();
        assert!(
            message.starts_with("permission denied for /run/foca/"),
            "{message}"
        );
        assert_eq!(failure.exit_code(), 10);
    }
}
