//! The signals that ask the agent to end, or to read its files again.

use std::fmt;
use std::io;

/// A signal that asks the agent to end.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Signal {
    /// `SIGINT`, or Ctrl-C.
    Interrupt,
    /// `SIGTERM`, or the `SIGHUP` of a terminal that is gone.
    Terminate,
}

impl Signal {
    /// The exit code of a process that was ended by such a signal, as shells have it: 128 plus the
    /// number of the signal. `SIGHUP` counts as `SIGTERM`.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Interrupt => 130,
            Self::Terminate => 143,
        }
    }
}

impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupt => "SIGINT",
            Self::Terminate => "SIGTERM",
        })
    }
}

/// SIGHUPs. One says that the terminal is gone, or asks to read files again.
pub(crate) struct HangUps {
    /// `None` if they are ignored.
    #[cfg(unix)]
    signal: Option<tokio::signal::unix::Signal>,
    #[cfg(unix)]
    had_terminal: bool,
    /// Whether one came, and it is not known yet what it means.
    #[cfg(unix)]
    is_unclear: bool,
    /// Whether the process was started to ignore them.
    #[cfg(unix)]
    is_unasked: bool,
}

#[cfg(unix)]
impl HangUps {
    fn catch(had_terminal: bool) -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Self {
            signal: Some(signal(SignalKind::hangup())?),
            had_terminal,
            is_unclear: false,
            is_unasked: false,
        })
    }

    const fn ignore() -> Self {
        Self {
            signal: None,
            had_terminal: false,
            is_unclear: false,
            is_unasked: true,
        }
    }

    /// Whether it is `nohup` that started this process. Then one asks only for files that the command line names.
    pub(crate) const fn is_unasked(&self) -> bool {
        self.is_unasked
    }

    /// Waits until one asks to read files again, perhaps for ever.
    pub(crate) async fn next(&mut self) {
        while self.is_terminal_gone().await {}
    }

    /// Waits for the next one. Returns whether it says that the terminal is gone. Cancel safe.
    async fn is_terminal_gone(&mut self) -> bool {
        if !self.is_unclear {
            match &mut self.signal {
                Some(signal) => signal.recv().await,
                None => std::future::pending().await,
            };
            self.is_unclear = true;
        }
        if self.had_terminal {
            tokio::time::sleep(TERMINAL_GRACE).await;
        }
        self.is_unclear = false;
        self.had_terminal && !has_terminal()
    }
}

#[cfg(not(unix))]
impl HangUps {
    pub(crate) const fn is_unasked(&self) -> bool {
        false
    }

    /// Waits for ever.
    pub(crate) async fn next(&mut self) {
        std::future::pending().await
    }
}

/// The system can send the signal a moment before it takes the terminal away.
#[cfg(unix)]
const TERMINAL_GRACE: std::time::Duration = std::time::Duration::from_millis(100);

/// Whether this process belongs to a terminal that is still there.
#[cfg(unix)]
fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

/// A received signal, by the name that operators know.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caught {
    pub(crate) name: &'static str,
    pub(crate) signal: Signal,
}

/// Whether this process was started with `SIGHUP` ignored. Only Linux reports it without unsafe
/// code.
#[cfg(unix)]
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & 1 == 1)
}

/// All of these signals, caught from the moment this exists.
pub(crate) struct Signals {
    #[cfg(unix)]
    interrupt: tokio::signal::unix::Signal,
    #[cfg(unix)]
    terminate: tokio::signal::unix::Signal,
    /// Ignored under `nohup`.
    #[cfg(unix)]
    hang_ups: HangUps,
    /// Whether only the loss of the terminal ends the agent, and no other SIGHUP.
    #[cfg(unix)]
    reloads: bool,
    #[cfg(not(unix))]
    interrupt: tokio::signal::windows::CtrlC,
}

impl Signals {
    #[cfg(unix)]
    pub(crate) fn catch() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let hang_ups = if ignores_hang_up() {
            HangUps::ignore()
        } else {
            HangUps::catch(has_terminal())?
        };
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_ups,
            reloads: false,
        })
    }

    #[cfg(not(unix))]
    pub(crate) fn catch() -> io::Result<Self> {
        Ok(Self {
            interrupt: tokio::signal::windows::ctrl_c()?,
        })
    }

    /// Takes out the SIGHUPs that ask to read files again. Under `nohup` they do so only if the command
    /// line names the file.
    #[cfg(unix)]
    pub(crate) fn separate_hang_ups(&mut self, is_named: bool) -> io::Result<HangUps> {
        self.reloads = true;
        let is_unasked = self.hang_ups.is_unasked;
        if is_unasked && !is_named {
            return Ok(HangUps::ignore());
        }
        let hang_ups = HangUps::catch(self.hang_ups.had_terminal)?;
        Ok(HangUps {
            is_unasked,
            ..hang_ups
        })
    }

    #[cfg(not(unix))]
    pub(crate) fn separate_hang_ups(&mut self, _: bool) -> io::Result<HangUps> {
        Ok(HangUps {})
    }

    /// Waits for the next signal. Cancel safe.
    #[cfg(unix)]
    pub(crate) async fn next(&mut self) -> Caught {
        let reloads = self.reloads;
        let hang_up = async { while !self.hang_ups.is_terminal_gone().await && reloads {} };
        let (name, signal) = tokio::select! {
            _ = self.interrupt.recv() => ("SIGINT", Signal::Interrupt),
            _ = self.terminate.recv() => ("SIGTERM", Signal::Terminate),
            () = hang_up => {
                // Both the system and the shell send one when a terminal is closed.
                self.hang_ups = HangUps::ignore();
                ("SIGHUP", Signal::Terminate)
            }
        };
        Caught { name, signal }
    }

    /// Waits for the next signal. Cancel safe.
    #[cfg(not(unix))]
    pub(crate) async fn next(&mut self) -> Caught {
        self.interrupt.recv().await;
        let (name, signal) = ("SIGINT", Signal::Interrupt);
        Caught { name, signal }
    }
}
