//! Shutdown and reload signals.

use std::fmt;

#[cfg(unix)]
pub(crate) use platform::ignores_hangup;
pub use platform::{Hangups, Signals};

/// A signal that stops the agent.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Signal {
    /// `SIGINT`. On Windows, Ctrl-C or Ctrl-Break.
    Interrupt,
    /// `SIGTERM`, or `SIGHUP` after the controlling terminal was closed. On Windows, a closed
    /// console or a system shutdown.
    Terminate,
}

impl Signal {
    /// Returns the exit code by shell convention: 128 plus the signal number. `SIGHUP` counts as
    /// `SIGTERM`.
    #[must_use]
    pub(crate) const fn exit_code(self) -> u8 {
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

/// A received signal and its name for the log.
#[derive(Clone, Copy, Debug)]
pub struct Caught {
    /// The name, such as `SIGTERM`.
    pub name: &'static str,
    /// The signal that decides the exit code.
    pub signal: Signal,
}

#[cfg(unix)]
mod platform {
    use std::io;

    use tokio::signal::unix::{SignalKind, signal};

    use super::{Caught, Signal};

    /// A stream of SIGHUPs. Each one either requests a reload or means that the terminal was
    /// closed.
    pub struct Hangups {
        /// The SIGHUP listener, or `None` if the signal is ignored.
        signal: Option<tokio::signal::unix::Signal>,
        had_terminal: bool,
        /// Whether a SIGHUP was received, and the check for a closed terminal has yet to follow.
        is_pending: bool,
        /// Whether the process started with SIGHUP ignored, as under `nohup`.
        is_nohup: bool,
    }

    impl Hangups {
        fn catch(had_terminal: bool) -> io::Result<Self> {
            Ok(Self {
                signal: Some(signal(SignalKind::hangup())?),
                had_terminal,
                is_pending: false,
                is_nohup: false,
            })
        }

        const fn ignore() -> Self {
            Self {
                signal: None,
                had_terminal: false,
                is_pending: false,
                is_nohup: true,
            }
        }

        /// Returns whether the process runs under `nohup`, in which case a SIGHUP reloads only
        /// files named on the command line.
        pub const fn is_nohup(&self) -> bool {
            self.is_nohup
        }

        /// Waits for a reload request. Never completes if SIGHUP is ignored.
        pub async fn next(&mut self) {
            while self.is_terminal_gone().await {}
        }

        /// Waits for the next SIGHUP, and returns whether the controlling terminal was closed.
        /// Cancel safe.
        async fn is_terminal_gone(&mut self) -> bool {
            if !self.is_pending {
                match &mut self.signal {
                    Some(signal) => signal.recv().await,
                    None => std::future::pending().await,
                };
                self.is_pending = true;
            }
            if self.had_terminal {
                tokio::time::sleep(TERMINAL_GRACE).await;
            }
            self.is_pending = false;
            self.had_terminal && !has_terminal()
        }
    }

    /// Delay between a SIGHUP and the check whether the terminal was closed, because the OS can
    /// send the signal just before it revokes the terminal.
    const TERMINAL_GRACE: std::time::Duration = std::time::Duration::from_millis(100);

    /// Returns whether the process has a controlling terminal.
    fn has_terminal() -> bool {
        std::fs::File::open("/dev/tty").is_ok()
    }

    /// Returns whether the process ignores `SIGHUP`. Call this before installing a signal handler.
    ///
    /// It reads `/proc` instead of calling `sigaction`, which would need unsafe code.
    pub(crate) fn ignores_hangup() -> bool {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        status
            .lines()
            .find_map(|line| line.strip_prefix("SigIgn:"))
            .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
            .map_or_else(child_survives_hangup, |mask| mask & 1 == 1)
    }

    /// Returns whether a child process survives `SIGHUP`. Children inherit ignored signals, so this
    /// detects an ignored `SIGHUP` on systems without `/proc`.
    fn child_survives_hangup() -> bool {
        std::process::Command::new("/bin/sh")
            .args(["-c", "kill -s HUP $$"])
            .env_clear()
            .status()
            .is_ok_and(|status| status.success())
    }

    /// Handlers for the signals that stop the agent.
    pub struct Signals {
        interrupt: tokio::signal::unix::Signal,
        terminate: tokio::signal::unix::Signal,
        /// The stream of SIGHUPs. Under `nohup` it yields nothing.
        hangups: Hangups,
        /// Whether SIGHUP requests a reload. If so, it stops the agent only if the terminal was
        /// closed.
        reloads: bool,
    }

    impl Signals {
        /// Installs the handlers.
        pub fn catch() -> io::Result<Self> {
            let hangups = if ignores_hangup() {
                Hangups::ignore()
            } else {
                Hangups::catch(has_terminal())?
            };
            Ok(Self {
                interrupt: signal(SignalKind::interrupt())?,
                terminate: signal(SignalKind::terminate())?,
                hangups,
                reloads: false,
            })
        }

        /// Makes SIGHUP request a reload instead of a shutdown, and returns the stream of requests.
        ///
        /// Under `nohup`, SIGHUP stays ignored unless the command line names a reloadable file.
        pub fn enable_reload(&mut self, has_reloadable_files: bool) -> io::Result<Hangups> {
            self.reloads = true;
            let is_nohup = self.hangups.is_nohup;
            if is_nohup && !has_reloadable_files {
                return Ok(Hangups::ignore());
            }
            let hangups = Hangups::catch(self.hangups.had_terminal)?;
            Ok(Hangups {
                is_nohup,
                ..hangups
            })
        }

        /// Waits for the next signal that stops the agent. Cancel safe.
        pub async fn next(&mut self) -> Caught {
            let reloads = self.reloads;
            let hangup = async { while !self.hangups.is_terminal_gone().await && reloads {} };
            let (name, signal) = tokio::select! {
                _ = self.interrupt.recv() => ("SIGINT", Signal::Interrupt),
                _ = self.terminate.recv() => ("SIGTERM", Signal::Terminate),
                () = hangup => {
                    // Both the OS and the shell send SIGHUP when a terminal is closed.
                    self.hangups = Hangups::ignore();
                    ("SIGHUP", Signal::Terminate)
                }
            };
            Caught { name, signal }
        }
    }
}

#[cfg(not(unix))]
mod platform {
    use std::io;

    use tokio::signal::windows;

    use super::{Caught, Signal};

    /// Stands in for SIGHUP, which this platform lacks.
    pub struct Hangups {}

    impl Hangups {
        /// Returns `false`, because this platform has no `nohup`.
        pub const fn is_nohup(&self) -> bool {
            false
        }

        /// Never completes, because this platform has no SIGHUP.
        pub async fn next(&mut self) {
            std::future::pending().await
        }
    }

    /// Handlers for the console events that stop the agent.
    pub struct Signals {
        ctrl_c: windows::CtrlC,
        ctrl_break: windows::CtrlBreak,
        close: windows::CtrlClose,
        shutdown: windows::CtrlShutdown,
    }

    impl Signals {
        /// Installs the handlers.
        pub fn catch() -> io::Result<Self> {
            Ok(Self {
                ctrl_c: windows::ctrl_c()?,
                ctrl_break: windows::ctrl_break()?,
                close: windows::ctrl_close()?,
                shutdown: windows::ctrl_shutdown()?,
            })
        }

        /// Returns a stand-in, because no signal reloads on this platform.
        pub fn enable_reload(&mut self, _: bool) -> io::Result<Hangups> {
            Ok(Hangups {})
        }

        /// Waits for the next console event that stops the agent, such as Ctrl-C. Cancel safe.
        ///
        /// Windows kills the process 5 s after a close or shutdown event. That leaves enough time
        /// for a graceful leave.
        pub async fn next(&mut self) -> Caught {
            let (name, signal) = tokio::select! {
                _ = self.ctrl_c.recv() => ("SIGINT", Signal::Interrupt),
                _ = self.ctrl_break.recv() => ("SIGBREAK", Signal::Interrupt),
                _ = self.close.recv() => ("console closed", Signal::Terminate),
                _ = self.shutdown.recv() => ("system shutdown", Signal::Terminate),
            };
            Caught { name, signal }
        }
    }
}
