//! Errors that end the agent, each with a line and an exit code.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::Signal;

/// Why the agent ended with an error. Prints as a single line. Exit code 2 is that of invalid
/// command lines.
#[derive(Debug)]
#[non_exhaustive]
pub enum Failure {
    /// An error while running.
    Running(String),
    /// An address on the command line is invalid.
    BadAddress {
        /// The argument that has it.
        argument: &'static str,
        /// The given text.
        text: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The socket cannot be bound.
    Bind {
        /// The address to bind.
        addr: SocketAddr,
        /// The error of the system.
        error: io::Error,
    },
    /// A seed can never be reached from this socket.
    Seed {
        /// The given text.
        seed: String,
        /// What is wrong with it.
        problem: String,
    },
    /// Other members could not send to the announced address.
    Identity(String),
    /// The member file cannot be written at the start.
    MemberFile {
        /// The path of the file.
        path: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// The file of `--state` cannot be written at the start.
    StateFile {
        /// The path of the file.
        path: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// The file of `--state` cannot be read, or is not a state file. It was left untouched.
    UnusableState {
        /// The path of the file.
        path: PathBuf,
        /// The cause and the remedy.
        problem: String,
    },
    /// The control socket cannot be made.
    Control {
        /// The path of the socket.
        path: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// No agent answers a command.
    NoAgent(String),
    /// A command names no member, or several.
    WhichMember(String),
    /// What a command waits for did not happen in time.
    TimeOver(String),
    /// The secret cannot be read or used.
    Secret(String),
    /// The tags cannot be read or used.
    Tags(String),
    /// Nobody reads the output any more, as after `foca-agent demo | head`. That is no error.
    Unread,
    /// A signal asked to end at once.
    Interrupted(Signal),
}

impl Failure {
    /// The exit code of the process.
    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Unread => 0,
            Self::Running(_) => 1,
            Self::BadAddress { .. } => 3,
            Self::Bind { .. } | Self::Control { .. } => 4,
            Self::Seed { .. } => 5,
            Self::Identity(_) => 6,
            Self::MemberFile { .. } | Self::StateFile { .. } | Self::UnusableState { .. } => 7,
            Self::Secret(_) => 8,
            Self::Tags(_) => 9,
            Self::NoAgent(_) => 10,
            Self::WhichMember(_) => 11,
            Self::TimeOver(_) => 12,
            Self::Interrupted(signal) => signal.exit_code(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Running(problem)
            | Self::Identity(problem)
            | Self::Secret(problem)
            | Self::Tags(problem)
            | Self::NoAgent(problem)
            | Self::WhichMember(problem)
            | Self::TimeOver(problem) => f.write_str(problem),
            Self::BadAddress {
                argument,
                text,
                problem,
            } => write!(f, "bad address {text:?} for {argument}: {problem}"),
            Self::Bind { addr, error } if error.kind() == io::ErrorKind::AddrInUse => {
                write!(f, "cannot bind to {addr}: the port is in use already")
            }
            Self::Bind { addr, error } => write!(f, "cannot bind to {addr}: {error}"),
            Self::Seed { seed, problem } => write!(f, "cannot announce to {seed}: {problem}"),
            Self::MemberFile { path, error } => {
                write!(f, "cannot write the member file {path:?}: {error}")
            }
            Self::StateFile { path, error } => {
                write!(f, "cannot write the state file {path:?}: {error}")
            }
            Self::UnusableState { path, problem } => {
                write!(f, "cannot use the state file {path:?}: {problem}")
            }
            Self::Control { path, error } => {
                write!(f, "cannot make the control socket {path:?}: {error}")
            }
            Self::Unread => f.write_str("nobody reads the output any more"),
            Self::Interrupted(signal) => write!(f, "interrupted by {signal}"),
        }
    }
}

impl std::error::Error for Failure {}
