//! Joining through an alias: an address that reaches a member but is not its advertised address.

use std::net::SocketAddr;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant, JoinSignal, Status};

use crate::join::schedule::SEEDS_PER_ROUND_MAX;
use crate::log_throttle::LOG_INTERVAL;
use crate::node::Node;
use crate::{Address as _, Addressable};

/// How long a peer must keep sending join requests to an address of this node other than the
/// advertised one before a warning is logged.
const REDIRECT_GRACE: Duration = Duration::from_secs(2);

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    pub(crate) fn handle_join_signal(&mut self, now: Instant, signal: JoinSignal<I>) {
        match signal {
            JoinSignal::Feed { from, is_newcomer } => {
                self.seeds.confirm(from.addr());
                if !is_newcomer && self.joining.is_newcomer() {
                    self.establish(now, Some(from));
                }
            }
            JoinSignal::Announced { from } => self.seeds.confirm(from.addr()),
            JoinSignal::Redirect { from, nonce } => self.follow_redirect(now, from.addr(), nonce),
            JoinSignal::Misaddressed { from, to } => self.watch_joiner(now, from.addr(), to),
            JoinSignal::Looped { to } => self.handle_own_alias(now, &to),
            _ => {}
        }
    }

    /// Returns whether a seed is certainly this node. A non-loopback address that has reached this
    /// node does not count, because it may be a load balancer that picks another member next time.
    pub(crate) fn is_self(&self, seed: &I::Addr) -> bool {
        let own = self.foca.identity().addr();
        let is_loopback = |addr: SocketAddr| addr.ip().to_canonical().is_loopback();
        seed == own
            || self.seeds.resolve(seed) == own && seed.to_socket_addr().is_some_and(is_loopback)
    }

    /// Warns about seeds whose advertised address does not respond.
    pub(crate) fn warn_about_aliases(&self) {
        let own = self.foca.identity().addr();
        let aliases = self.seeds.aliases().filter(|(_, addr)| *addr != own);
        for (alias, addr) in aliases.take(SEEDS_PER_ROUND_MAX) {
            let alias = alias.to_endpoint();
            let addr = addr.to_endpoint();
            tracing::warn!(
                "seed {alias} advertises {addr}, which does not answer: members must be able to reach each other at their \
                 advertised addresses"
            );
        }
    }

    /// Handles a redirect, in which a member names its advertised address, by sending a join
    /// request to that address. A redirect that matches no pending join request is ignored, because
    /// it may be the response to a request that was replayed to another node.
    fn follow_redirect(&mut self, now: Instant, advertised: &I::Addr, nonce: u32) {
        let Some(alias) = self.pending_attempt(now, nonce).cloned() else {
            return;
        };
        self.redirects.joins.retain(|addr| *addr != alias);
        // A known member's address is never treated as an alias, because that member may return.
        if self.foca.member(&alias).is_none() {
            self.seeds.set_alias(&alias, advertised.clone());
        }
        if !self.is_active(advertised) {
            let _ = self.foca.announce(now, advertised);
        }
    }

    /// Returns the address to which the join request with `nonce` was sent, unless that address
    /// already leads to an active member.
    fn pending_attempt(&self, now: Instant, nonce: u32) -> Option<&I::Addr> {
        self.seeds.iter().chain(&self.redirects.joins).find(|addr| {
            !self.is_active(addr)
                && !self.is_active(self.seeds.resolve(addr))
                && self.foca.is_nonce_for(now, addr, nonce)
        })
    }

    fn handle_own_alias(&mut self, now: Instant, alias: &I::Addr) {
        let own = self.foca.identity().addr().clone();
        self.seeds.set_alias(alias, own);
        let is_only_seed = self.foca.status() == Status::Alone
            && self.seeds.iter().any(|seed| seed == alias)
            && self.seeds.unresolved().next().is_none()
            && self.seeds.iter().all(|seed| self.is_self(seed));
        if is_only_seed {
            self.joining.forget_seeds(now);
        }
    }

    /// Warns about a peer that keeps sending join requests to `alias` instead of following the
    /// redirect to this node's advertised address.
    fn watch_joiner(&mut self, now: Instant, joiner: &I::Addr, alias: I::Addr) {
        if self.is_active(joiner) {
            return;
        }
        let watched = self.redirects.watched.as_ref();
        let watched =
            watched.filter(|(addr, since)| now < *since + LOG_INTERVAL && !self.is_active(addr));
        let Some((addr, since)) = watched else {
            self.redirects.watched = Some((joiner.clone(), now));
            return;
        };
        if addr != joiner || now < *since + REDIRECT_GRACE || !self.redirects.throttle.admit(now) {
            return;
        }
        let joiner = joiner.to_endpoint();
        let alias = alias.to_endpoint();
        let own = self.foca.identity().endpoint();
        tracing::warn!(
            "{joiner} cannot join through {alias}, because this node advertises {own}: it runs version 0.1.0 or \
             `Wire::Foca2` and needs {own} as its seed, or the advertised addresses cannot reach each other"
        );
    }
}
