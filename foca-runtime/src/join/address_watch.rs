//! Periodic checks of the advertised address.
//!
//! A detected address can be wrong while the host boots, so it follows the routes until a peer has
//! reached this node. From then on peers depend on it, and its loss is only logged.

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
    /// Whether the address is detected from the routes to the seeds.
    pub(crate) follows_seeds: bool,
    /// The identity at the detected address, if that differs from the advertised one.
    pub(crate) moved: Option<I>,
}

#[derive(Default)]
pub(crate) struct AddressWatch {
    /// `None` if the address is not checked.
    pub(crate) next_check: Option<Instant>,
    is_due: bool,
    /// Whether a peer has reached this node, or the application has chosen an address.
    pub(crate) is_final: bool,
    /// `None` until the host has had the address, which behind NAT it never does.
    is_assigned: Option<bool>,
}

impl AddressWatch {
    pub(crate) fn handle_timeout(&mut self, now: Instant, config: &Config) {
        if self.next_check.is_some_and(|due| due <= now) {
            let periods = if self.is_final { FINAL_PERIODS } else { 1 };
            self.next_check = Some(now + config.probe_period * periods);
            self.is_due = true;
        }
    }

    /// Returns whether this host had the advertised address and no longer has it.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_assigned == Some(false)
    }

    /// Makes a check due at once, unless the address is final.
    pub(crate) const fn check_now(&mut self) {
        self.is_due |= self.next_check.is_some() && !self.is_final;
    }

    /// Returns whether a check is due, once.
    pub(crate) fn poll_check(&mut self) -> bool {
        std::mem::take(&mut self.is_due)
    }

    /// Starts over at a newly detected address, which this host has and no peer knows.
    pub(crate) const fn on_moved(&mut self) {
        self.is_final = false;
        self.is_assigned = Some(true);
    }

    /// Records whether this host has the advertised address `addr`, and logs a change.
    pub(crate) fn on_checked(&mut self, addr: impl Display, is_assigned: bool) {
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
