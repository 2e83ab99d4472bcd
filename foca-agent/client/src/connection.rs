//! Control socket discovery and a blocking HTTP/1.0 client.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use foca_agent_api::connect::connect;
use foca_agent_api::directory::Directory;
use foca_agent_api::responses::{BODY_BYTES_MAX, WARNING_HEADER};
use foca_agent_os::error::Failure;
use foca_http::HEAD_BYTES_MAX;
use serde::de::DeserializeOwned;

use crate::options::ClientOptions;
use crate::output::warn;
use crate::schema::{ErrorResponse, Info, Member, MemberList};

/// The environment variable that names the control socket.
const AGENT_ENV_VAR: &str = "FOCA_AGENT";

/// Default timeout for reading from the control socket. It does not end an idle event stream,
/// because the agent writes to one at least every 15 s.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Extra time that the client waits for the agent's response, beyond the command's own timeout.
const GRACE: Duration = Duration::from_secs(3);

/// Timeout for connecting to each socket while looking for agents.
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(100);

const READ_ONLY: &str = "this node is read-only, because it is embedded in an application; it \
    supports only `members`, `log`, `wait`, and `info` without a member";

/// A client for the control socket of one agent.
pub struct Agent {
    path: PathBuf,
    read_timeout: Duration,
}

impl Agent {
    /// Finds the agent named by `--agent` or `FOCA_AGENT`, or else the only one on this host.
    pub(crate) fn find(options: &ClientOptions) -> Result<Self, Failure> {
        let variable = std::env::var_os(AGENT_ENV_VAR).filter(|path| !path.is_empty());
        let explicit = options
            .agent
            .clone()
            .or_else(|| variable.map(PathBuf::from));
        explicit.map_or_else(Self::discover, |path| Ok(Self::new(path)))
    }

    /// Finds the only agent in the default directories.
    pub fn discover() -> Result<Self, Failure> {
        let mut found = SocketScan::default();
        let directories = Directory::for_client().into_iter();
        let mut searched: Vec<_> = directories.map(|dir| found.search(&dir)).collect();
        // This comes last, so that logging in cannot make the agent of a crontab ambiguous.
        if found.listening.is_empty() {
            searched.extend(Directory::of_login_session().map(|dir| found.search(&dir)));
        }

        found.listening.sort();
        match &found.listening[..] {
            [] => Err(match found.denied {
                Some(path) => permission_denied(&path),
                None => Failure::NoAgent(format!(
                    "no agent found in {}; use --agent if its socket is elsewhere",
                    searched.join(", ")
                )),
            }),
            [only] => Ok(Self::new(only.clone())),
            several => {
                let paths = several.iter().map(|path| path.display().to_string());
                let paths: Vec<String> = paths.collect();
                Err(Failure::NoAgent(format!(
                    "choose one of several agents with --agent or {AGENT_ENV_VAR}: {}",
                    paths.join(", ")
                )))
            }
        }
    }

    pub(crate) const fn new(path: PathBuf) -> Self {
        Self {
            path,
            read_timeout: READ_TIMEOUT,
        }
    }

    /// Returns a client for the same agent whose reads time out after `timeout` plus `GRACE`.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            path: self.path.clone(),
            read_timeout: timeout.saturating_add(GRACE),
        }
    }

    /// Sends a request, such as `GET /v1/members`, and returns a reader for the response body.
    pub(crate) fn request(
        &self,
        request: &str,
        body: &str,
    ) -> Result<impl BufRead + use<>, Failure> {
        // The agent sends the response head at once. Only the body has to wait for peers.
        let head_timeout = self.read_timeout.min(READ_TIMEOUT);
        let io_failure = |error| unreachable(&self.path, explain_timeout(error, head_timeout));

        let head = format!(
            "{request} HTTP/1.0\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        check_length(&head, HEAD_BYTES_MAX)?;
        check_length(body, BODY_BYTES_MAX)?;
        let mut stream = connect(&self.path, head_timeout).map_err(io_failure)?;
        write!(stream, "{head}{body}").map_err(io_failure)?;

        // From here on, a command may have taken effect despite an error.
        let io_failure = |error| {
            if request.starts_with("POST ") {
                incomplete(request, error)
            } else {
                io_failure(error)
            }
        };
        let mut reader = BufReader::new(TimeoutReader {
            stream,
            timeout: head_timeout,
        });
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head).map_err(io_failure)? == 0 {
                return Err(io_failure(ErrorKind::UnexpectedEof.into()));
            }
        }
        reader.get_mut().timeout = self.read_timeout;

        let status = head.split(' ').nth(1).unwrap_or_default();
        if status.starts_with('2') {
            for (name, value) in head.lines().filter_map(|line| line.split_once(": ")) {
                if name.eq_ignore_ascii_case(WARNING_HEADER) {
                    warn(value);
                }
            }
            return Ok(reader);
        }

        let text = io::read_to_string(reader).map_err(io_failure)?;
        // An agent that lacks the route responds like an embedded node.
        let is_embedded = || self.info().is_ok_and(|info| info.handlers.is_none());
        if status == "405" && request.starts_with("POST ") && is_embedded() {
            return Err(Failure::Running(READ_ONLY.to_owned()));
        }
        Err(error_from_response(&text))
    }

    /// Sends a request and returns the whole response body.
    pub(crate) fn request_text(&self, request: &str, body: &str) -> Result<String, Failure> {
        io::read_to_string(self.request(request, body)?).map_err(|error| incomplete(request, error))
    }

    /// Returns whether a process listens on the control socket.
    pub(crate) fn is_listening(&self) -> bool {
        // A full backlog means that the process is stopped or hangs.
        connect(&self.path, DISCOVERY_TIMEOUT)
            .map_or_else(|error| error.kind() == ErrorKind::WouldBlock, |_| true)
    }

    /// Fetches the agent's own status.
    pub fn info(&self) -> Result<Info, Failure> {
        parse(&self.request_text("GET /v1/info", "")?)
    }

    /// Fetches all members, including those that have left.
    pub(crate) fn all_members(&self) -> Result<Vec<Member>, Failure> {
        self.fetch_members("GET /v1/members")
    }

    /// Fetches all members that have not left.
    pub(crate) fn current_members(&self) -> Result<Vec<Member>, Failure> {
        self.fetch_members("GET /v1/members?state=alive,suspect,down")
    }

    /// Sends a request for `/v1/members` and returns the members in the response.
    pub(crate) fn fetch_members(&self, request: &str) -> Result<Vec<Member>, Failure> {
        let MemberList { members } = parse(&self.request_text(request, "")?)?;
        Ok(members)
    }
}

/// Fails if the agent would refuse this part of a request. It does that without reading the rest,
/// so its reason may not arrive.
fn check_length(part: &str, bytes_max: usize) -> Result<(), Failure> {
    if part.len() <= bytes_max {
        return Ok(());
    }
    Err(Failure::Running(format!(
        "the filters or arguments are too long: the request takes {} bytes, and the limit is \
         {bytes_max}",
        part.len()
    )))
}

/// A stream whose reads time out.
struct TimeoutReader {
    stream: UnixStream,
    timeout: Duration,
}

impl Read for TimeoutReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // macOS refuses to set a timeout once the agent has closed the connection, but then reads
        // do not block.
        let _ = self.stream.set_read_timeout(Some(self.timeout));
        self.stream
            .read(buffer)
            .map_err(|error| explain_timeout(error, self.timeout))
    }
}

/// Replaces the OS's message for a socket timeout, "Resource temporarily unavailable", with one
/// that says "timed out". Returns other errors unchanged.
fn explain_timeout(error: io::Error, timeout: Duration) -> io::Error {
    if error.kind() != ErrorKind::WouldBlock {
        return error;
    }
    let message = format!("timed out after {timeout:.0?}; the process may be stopped");
    io::Error::new(ErrorKind::TimedOut, message)
}

/// Reports that `request` was sent, but its response did not arrive in full.
pub(crate) fn incomplete(request: &str, error: io::Error) -> Failure {
    let hint = if request.starts_with("POST ") {
        "; the command may have taken effect, or may still do so"
    } else {
        ""
    };
    Failure::NoAgent(format!("incomplete response from the agent: {error}{hint}"))
}

fn unreachable(path: &Path, error: io::Error) -> Failure {
    if error.kind() == ErrorKind::PermissionDenied {
        return permission_denied(path);
    }
    Failure::NoAgent(format!(
        "cannot reach the agent at {}: {error}",
        path.display()
    ))
}

fn permission_denied(path: &Path) -> Failure {
    Failure::NoAgent(format!(
        "permission denied for {}; run this as root, as the agent's user, or as a member of its group",
        path.display()
    ))
}

/// The result of scanning directories for control sockets.
#[derive(Default)]
struct SocketScan {
    /// Sockets with a listening process.
    listening: Vec<PathBuf>,
    /// The first socket or directory that this user may not open.
    denied: Option<PathBuf>,
}

impl SocketScan {
    /// Scans a directory if it can be trusted, and returns its path with any problem.
    fn search(&mut self, directory: &Directory) -> String {
        let path = directory.path();
        match directory.verify().and_then(|()| self.scan(path)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                format!("{} ({error})", path.display())
            }
            _ => path.display().to_string(),
        }
    }

    fn scan(&mut self, directory: &Path) -> io::Result<()> {
        let entries = directory
            .read_dir()
            .inspect_err(|error| self.record_error(directory, error))?;
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "sock") {
                continue;
            }
            match connect(&path, DISCOVERY_TIMEOUT) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => {
                    self.record_error(&path, &error);
                }
                _ => self.listening.push(path),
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

fn error_from_response(text: &str) -> Failure {
    match serde_json::from_str(text) {
        Ok(ErrorResponse { error }) => match &*error.code {
            "no_route" | "read_only" => Failure::Running(
                "the running agent is a different version and does not support this command"
                    .to_owned(),
            ),
            "unknown_member" | "ambiguous_member" => Failure::WhichMember(error.message),
            _ if error.message.contains("unknown field `") && error.code != "bad_config" => {
                Failure::Running(format!(
                    "the running agent is a different version: {}",
                    error.message
                ))
            }
            _ => Failure::Running(error.message),
        },
        Err(_) => Failure::Running(format!("the agent rejected the request: {}", text.trim())),
    }
}

/// Deserializes a JSON response from the agent.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Failure> {
    serde_json::from_str(text)
        .map_err(|error| Failure::Running(format!("invalid response from the agent: {error}")))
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
