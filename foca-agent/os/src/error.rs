//! Fatal errors and their exit codes.

use std::net::SocketAddr;
use std::{fmt, io};

use crate::signals::Signal;

/// The exit code if a socket cannot be bound.
pub const BIND_FAILED: u8 = 4;

/// An error that makes the agent exit. Displays as a single line.
///
/// No variant has exit code 2, which is reserved for usage errors.
#[derive(Debug)]
pub enum Failure {
    /// A runtime error that no other variant covers.
    Running(String),
    /// An address on the command line is invalid.
    BadAddress {
        /// The name of the argument.
        argument: &'static str,
        /// The rejected value.
        text: String,
        /// Why the value was rejected.
        problem: String,
    },
    /// A socket cannot be bound to its address.
    Bind {
        /// The address to bind.
        addr: SocketAddr,
        /// The underlying I/O error.
        error: io::Error,
    },
    /// A seed is permanently unusable, for example because the agent's socket cannot send to its
    /// address.
    Seed(String),
    /// The address to advertise is ambiguous, or is not one that peers could send to.
    Identity(String),
    /// A member file or the state file cannot be used at startup.
    File(String),
    /// The control socket cannot be created.
    Control(String),
    /// A client command cannot reach an agent.
    NoAgent(String),
    /// A member name matches no member, or more than one.
    WhichMember(String),
    /// A command timed out.
    TimeOver(String),
    /// The secret cannot be read or used.
    Secret(String),
    /// The tags cannot be read or used.
    Tags(String),
    /// Stdout was closed, as in `foca-agent demo | head`. The exit code is 0.
    Unread,
    /// A signal interrupted startup or shutdown.
    Interrupted(Signal),
}

impl Failure {
    /// Returns the error for an `argument` whose `text` is no valid address.
    pub fn bad_address(argument: &'static str, text: &str, problem: impl ToString) -> Self {
        Self::BadAddress {
            argument,
            text: text.to_owned(),
            problem: problem.to_string(),
        }
    }

    /// Returns the error for a seed that the agent cannot use.
    pub fn bad_seed(seed: &str, problem: impl fmt::Display) -> Self {
        // Escaped, so that the error stays on one line.
        let seed = seed.escape_debug();
        Self::Seed(format!("cannot announce to {seed}: {problem}"))
    }

    /// Returns the error for signal handlers that cannot be installed.
    pub fn catching_signals(error: io::Error) -> Self {
        Self::Running(format!("cannot catch signals: {error}"))
    }

    /// Returns the process exit code for this error.
    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Unread => 0,
            Self::Running(_) => 1,
            Self::BadAddress { .. } => 3,
            Self::Bind { .. } | Self::Control(_) => BIND_FAILED,
            Self::Seed(_) => 5,
            Self::Identity(_) => 6,
            Self::File(_) => 7,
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
            | Self::Seed(problem)
            | Self::Identity(problem)
            | Self::File(problem)
            | Self::Control(problem)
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
                write!(f, "cannot bind to {addr}: the port is already in use")
            }
            Self::Bind { addr, error } => write!(f, "cannot bind to {addr}: {error}"),
            Self::Unread => f.write_str("stdout was closed"),
            Self::Interrupted(signal) => write!(f, "interrupted by {signal}"),
        }
    }
}

impl std::error::Error for Failure {}
