//! Join requests to seeds, and tracking of their responses.

use std::io;
use std::net::SocketAddr;

use foca_core::{Broadcasts, Codec, Instant, Status};

use crate::join::resolver::{ADDRS_PER_NAME_MAX, reachable};
use crate::node::Node;
use crate::{Address as _, Addressable};

/// Number of peers that a joining node asks whether they have found the cluster, in each round of
/// join requests. It asks more than one, because members saved before a restart may no longer
/// exist.
const PEERS_PER_ROUND: usize = 2;

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Returns the seed names that are due for resolution. Resolve them without blocking, and pass
    /// the results to [`handle_lookup`](Self::handle_lookup).
    pub fn poll_lookup(&mut self) -> Option<Vec<String>> {
        self.seeds.poll_lookup()
    }

    /// Handles the result of resolving a seed name. Returns the number of addresses dropped because
    /// of [`ADDRS_PER_NAME_MAX`].
    ///
    /// Addresses of the other IP family are ignored. A name without usable addresses keeps its
    /// previous ones, and is logged once until it resolves again.
    pub fn handle_lookup(
        &mut self,
        now: Instant,
        name: &str,
        found: io::Result<Vec<SocketAddr>>,
    ) -> usize {
        let own = self.foca.identity().addr().to_socket_addr();
        let (Some(addr_of), Some(own)) = (self.addr_of, own) else {
            return 0;
        };
        let addrs = match found.and_then(|addrs| reachable(own, addrs)) {
            Ok(addrs) => addrs,
            Err(error) => {
                if self.seeds.lookup_failed(name) {
                    tracing::warn!("seed {name} has no address, will retry: {error}");
                }
                return 0;
            }
        };
        let ignored = addrs.len().saturating_sub(ADDRS_PER_NAME_MAX);
        let taken = addrs.iter().take(ADDRS_PER_NAME_MAX);
        let taken = taken.map(|addr| I::placeholder(&addr_of(*addr)).addr().clone());
        let new = self.seeds.lookup_succeeded(name, taken.collect());
        self.announce_to_seeds(now, new);
        ignored
    }

    /// Sends a round of join requests if one is due.
    pub(crate) fn handle_seed_timeout(&mut self, now: Instant) {
        if self.seeds.poll_timeout().is_none_or(|due| now < due) {
            return;
        }
        let unresponsive: Vec<I::Addr> = self.seeds.unresponsive().cloned().collect();
        for seed in &unresponsive {
            if self.has_responded(seed) {
                self.seeds.mark_responded(seed);
            }
        }
        let turn = self.seeds.handle_timeout(now, self.foca.config());
        self.announce_to_seeds(now, turn);
        if self.joining.is_newcomer() && self.known_status() == Status::Joined {
            self.poll_peers(now);
        }
    }

    /// Marks seeds that have become members as responsive. This runs for every datagram, so it
    /// stops at the first seed that is not a member to keep the cost constant.
    pub(crate) fn mark_responsive_seeds(&mut self, now: Instant) {
        if !self.seeds.is_retrying() && !self.joining.is_newcomer() {
            return;
        }
        while let Some(seed) = self.seeds.first_unresponsive()
            && self.has_responded(&seed)
        {
            self.seeds.mark_responded(&seed);
        }
        if self.joining.is_newcomer() && self.seeds.have_all_responded() {
            self.finish_handshakes(now);
        }
        if !self.joining.is_newcomer() {
            self.seeds.finish_retries(now);
        }
    }

    /// Ends the wait for seeds once all of them are members.
    ///
    /// A seed becomes a member halfway through the join handshake, before it has sent its member
    /// list (the `Feed` message). Two joining nodes could agree on a list that lacks the seed's
    /// peers, so this node waits one probe timeout for the `Feed`. After that, it fetches the list
    /// through anti-entropy.
    fn finish_handshakes(&mut self, now: Instant) {
        let Some(addr) = self.seeds.first_unconfirmed(self.foca.identity().addr()) else {
            return self.establish(now, None);
        };
        let timeout = self.foca.config().probe_rtt;
        if now >= *self.joining.handshakes_until.get_or_insert(now + timeout) {
            let seed = self.foca.member(addr).map(|member| member.id.clone());
            self.establish(now, seed);
        }
    }

    /// Returns the addresses and unresolved names of the seeds that have not responded.
    pub(crate) fn unresponsive_seeds(&self) -> Vec<String> {
        self.seeds
            .unresponsive()
            .filter(|seed| !self.has_responded(seed))
            .map(|seed| seed.to_endpoint().to_string())
            .chain(self.seeds.unresolved().cloned())
            .collect()
    }

    /// Returns whether the member at `addr` is active. A member restored from before a restart
    /// counts as active only once some peer has reached this node.
    pub(crate) fn is_active(&self, addr: &I::Addr) -> bool {
        let member = self.foca.member(addr);
        self.known_status() == Status::Joined
            && member.is_some_and(|member| member.state.is_active())
    }

    /// Returns whether a seed address leads to an active member or to this node, even if that
    /// member advertises a different address.
    fn has_responded(&self, seed: &I::Addr) -> bool {
        let addr = self.seeds.resolve(seed);
        addr == self.foca.identity().addr() || self.is_active(addr) || self.is_active(seed)
    }

    /// Sends join requests to the seeds that do not lead to an active member.
    fn announce_to_seeds(&mut self, now: Instant, seeds: Vec<I::Addr>) {
        for seed in seeds {
            if self.is_active(&seed) {
                self.seeds.forget_alias(&seed);
            } else if !self.is_active(self.seeds.resolve(&seed)) && !self.is_self(&seed) {
                // If the send queue is full, the next round retries.
                let _ = self.foca.announce(now, &seed);
            }
        }
    }

    /// Sends join requests to a few peers, because each response says whether that peer is itself
    /// still joining.
    fn poll_peers(&mut self, now: Instant) {
        let members = self.foca.members();
        let spare = members.len().saturating_sub(PEERS_PER_ROUND);
        let peers: Vec<I::Addr> = members
            .skip((self.seeds.next_random() % (spare as u64 + 1)) as usize)
            .take(PEERS_PER_ROUND)
            .map(|member| member.id.addr().clone())
            .collect();
        for peer in peers {
            let _ = self.foca.announce(now, &peer);
        }
    }
}
