//! The signals that a wrapper passes on to its command.

use std::fs::File;
use std::io;

use nix::sys::signal::Signal;
use nix::unistd::{Pid, getpgid, tcgetpgrp};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::signals::ignores_hangup;
use crate::tasks::Tasks;

/// The signals that are passed on to the command.
const FORWARDED: [Signal; 6] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];

/// The handlers of the `FORWARDED` signals.
pub struct Forwarder {
    /// The signals that have arrived.
    pub caught: mpsc::Receiver<Signal>,
    _listeners: Tasks,
}

impl Forwarder {
    /// Installs the handlers.
    pub fn catch() -> io::Result<Self> {
        let (sender, caught) = mpsc::channel(FORWARDED.len());
        let mut listeners = Tasks::default();
        for number in FORWARDED {
            // Under `nohup` the command must inherit the ignored signal. A handler would undo that.
            if number == Signal::SIGHUP && ignores_hangup() {
                continue;
            }
            let mut listener = signal(SignalKind::from_raw(number as i32))?;
            let sender = sender.clone();
            listeners.spawn(async move {
                while listener.recv().await.is_some() && sender.send(number).await.is_ok() {}
            });
        }
        Ok(Self {
            caught,
            _listeners: listeners,
        })
    }
}

/// Returns whether a key such as Ctrl-C sends this signal to the process directly. That needs the
/// foreground process group, which some commands leave, such as `timeout`.
pub fn terminal_delivers(number: Signal, pid: Pid) -> bool {
    matches!(number, Signal::SIGINT | Signal::SIGQUIT)
        && File::open("/dev/tty").is_ok_and(|terminal| {
            tcgetpgrp(terminal).is_ok_and(|group| getpgid(Some(pid)) == Ok(group))
        })
}
