//! Periodic checks of the advertised address.
//!
//! A detected address can be wrong while the host boots, so it follows the routes until a peer has
//! reached this node. From then on peers depend on it, and its loss is only logged.
//!
//! The routes may have changed since the last periodic check, so until then an accepted datagram
//! also causes one, before any response is sent.
//!
//! A check needs no name lookup, so the driver runs it without a thread, between receiving and
//! sending. A rejected datagram thus causes no check, and a flood of valid ones only one per round.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;

use foca_core::{Config, Instant};

/// Probe periods between checks once the address is final. Before that, it is one.
const FINAL_PERIODS: u32 = 10;

/// Asks the operating system about the address of an identity. Given the addresses of the seeds,
/// it also repeats the detection.
pub(crate) type AddressProbe<I> =
    Arc<dyn Fn(&I, Option<Vec<SocketAddr>>) -> AddressReport<I> + Send + Sync>;

/// The result of an [`AddressProbe`].
pub(crate) struct AddressReport<I> {
    /// Whether this host has the advertised address.
    pub(crate) is_assigned: bool,
    /// The identity at the detected address, if that differs from the advertised one.
    pub(crate) moved: Option<I>,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Stage {
    Tentative,
    /// A peer has reached this node, so the address becomes final if the next check confirms it.
    Reached,
    Final,
}

pub(crate) struct AddressWatch {
    /// `None` if the address is not checked.
    next_check: Option<Instant>,
    is_due: bool,
    stage: Stage,
    /// The latest peer whose join request arrived at another address of this host.
    pub(crate) redirected_peer: Option<SocketAddr>,
    /// `None` until the host has had the address, which behind NAT it never does.
    is_assigned: Option<bool>,
}

impl AddressWatch {
    /// Creates a watch. Without `first_check`, it never checks the address.
    pub(crate) const fn new(first_check: Option<Instant>) -> Self {
        Self {
            next_check: first_check,
            is_due: false,
            stage: Stage::Tentative,
            redirected_peer: None,
            is_assigned: None,
        }
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.next_check
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant, config: &Config) {
        if self.next_check.is_some_and(|due| due <= now) {
            let periods = if self.is_final() { FINAL_PERIODS } else { 1 };
            self.next_check = Some(now + config.probe_period * periods);
            self.is_due = true;
        }
    }

    /// Returns whether this host had the advertised address and no longer has it.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_assigned == Some(false)
    }

    pub(crate) fn is_final(&self) -> bool {
        self.stage == Stage::Final
    }

    pub(crate) const fn make_final(&mut self) {
        self.stage = Stage::Final;
    }

    /// Makes a check due after an accepted datagram, unless the address is final.
    pub(crate) fn on_accepted(&mut self, proves_contact: bool) {
        if self.is_final() || self.next_check.is_none() {
            return;
        }
        self.is_due = true;
        if proves_contact {
            self.stage = Stage::Reached;
        }
    }

    /// Returns whether a check is due, once.
    pub(crate) fn poll_check(&mut self) -> bool {
        std::mem::take(&mut self.is_due)
    }

    /// Starts over at a newly detected address, which this host has and no peer knows.
    pub(crate) const fn on_moved(&mut self) {
        self.stage = Stage::Tentative;
        self.is_assigned = Some(true);
    }

    /// Records whether this host has the advertised address `addr`, and logs a change.
    pub(crate) fn on_checked(&mut self, addr: impl Display, is_assigned: bool) {
        if self.stage == Stage::Reached {
            self.make_final();
        }
        match (self.is_assigned, is_assigned) {
            (None, false) => return,
            (Some(true), false) => tracing::warn!(
                "this host no longer has the advertised address {addr}, so peers cannot reach it: \
                 restore the address, or restart to use another"
            ),
            (Some(false), true) => {
                tracing::warn!("this host has the advertised address {addr} again")
            }
            (None | Some(true), true) | (Some(false), false) => {}
        }
        self.is_assigned = Some(is_assigned);
    }
}
