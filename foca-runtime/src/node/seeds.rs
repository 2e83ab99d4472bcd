//! The [`Node`] methods for seeds, the advertised address and readiness.

use std::io;
use std::net::{IpAddr, SocketAddr};

use foca_core::{AnnounceError, Broadcasts, Codec, Instant, Status};

use crate::join::address_watch::AddressReport;
use crate::join::announcer::Announcer;
use crate::join::loopback::is_loopback;
use crate::join::progress::JoinProgress;
use crate::node::Node;
use crate::{Address as _, Addressable, Readiness, SeedStatus};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Sends one join request to an address, without retrying.
    ///
    /// # Errors
    ///
    /// See [`AnnounceError`].
    pub fn join(&mut self, now: Instant, addr: &I::Addr) -> Result<(), AnnounceError> {
        let addr = I::placeholder(addr).addr().clone();
        self.foca.announce(now, &addr)?;
        self.joining.announcer.on_join(addr);
        Ok(())
    }

    /// Adds seeds. See [`Handle::add_seeds`](crate::Handle::add_seeds).
    pub fn add_seeds(&mut self, now: Instant, addrs: impl IntoIterator<Item = I::Addr>) {
        let addrs: Vec<_> = addrs.into_iter().collect();
        self.joining.announcer.add(now, &mut self.foca, &addrs);
    }

    /// Adds seed names. See [`Handle::add_seed_names`](crate::Handle::add_seed_names).
    pub fn add_seed_names(&mut self, now: Instant, names: impl IntoIterator<Item = String>)
    where
        I::Addr: From<SocketAddr>,
    {
        let names = names.into_iter().collect();
        self.joining.announcer.add_names(now, &mut self.foca, names);
    }

    /// Returns the address or name of every seed, with its status.
    pub fn seeds(&self) -> Vec<(String, SeedStatus)> {
        self.joining.announcer.statuses(&self.foca)
    }

    /// Returns the seed names that are due for resolution. Resolve them without blocking, and pass
    /// the results to [`handle_lookup`](Self::handle_lookup).
    pub fn poll_lookup(&mut self) -> Option<Vec<String>> {
        self.joining.announcer.schedule.poll_lookup()
    }

    /// Handles the result of resolving a seed name. Returns the number of addresses dropped because
    /// of [`ADDRS_PER_NAME_MAX`](crate::limits::ADDRS_PER_NAME_MAX).
    ///
    /// Addresses of the other IP family are ignored. A name without usable addresses keeps its
    /// previous ones, and is logged once until it resolves again.
    pub fn handle_lookup(
        &mut self,
        now: Instant,
        name: &str,
        found: io::Result<Vec<SocketAddr>>,
    ) -> usize {
        self.joining.progress.on_lookup(now);
        self.joining
            .announcer
            .handle_lookup(now, &mut self.foca, name, found)
    }

    pub(crate) const fn announcer(&self) -> &Announcer<I, C, B> {
        &self.joining.announcer
    }

    /// Returns the arguments for an [`AddressProbe`](crate::join::address_watch::AddressProbe), if
    /// one is due.
    pub(crate) fn poll_address_check(&mut self) -> Option<(I, Option<Vec<SocketAddr>>)> {
        self.joining.address_watch.poll_check().then(|| {
            let seeds = self.may_move().then(|| self.route_targets());
            (self.identity().clone(), seeds)
        })
    }

    /// Returns the addresses whose routes select the advertised address.
    fn route_targets(&self) -> Vec<SocketAddr> {
        let schedule = &self.joining.announcer.schedule;
        let mut targets: Vec<_> = schedule
            .iter()
            .filter_map(|seed| seed.to_socket_addr())
            .collect();

        // Until a name resolves the address is a guess, which a redirect would make final. So the
        // peer stands in for the seeds.
        let peer = self.joining.address_watch.redirected_peer;
        if schedule.unresolved().next().is_some() && targets.iter().copied().all(is_loopback) {
            targets.extend(peer);
        }
        targets
    }

    /// Adopts a newly detected address, or else logs whether the advertised one was lost.
    pub(crate) fn handle_address_report(&mut self, now: Instant, report: AddressReport<I>) {
        let former = self.identity().endpoint();
        if let Some(next) = report.moved.filter(|_| self.may_move())
            && self.set_identity(now, next).is_ok()
        {
            let addr = self.identity().endpoint();
            tracing::warn!(
                "advertising {addr} instead of {former}, because the network has changed"
            );
            self.joining.address_watch.on_moved();
            let status = self.joining.announcer.status(&self.foca);
            self.joining.announcer.schedule.retry_now(now, status);
        } else {
            self.joining
                .address_watch
                .on_checked(former, report.is_assigned);
        }
    }

    /// Returns whether [`handle_host_ips`](Self::handle_host_ips) is due, once.
    pub(crate) fn poll_host_ips(&mut self) -> bool {
        self.joining.announcer.loopback.poll_check()
    }

    /// Warns if this node is on loopback, and a seed or peer has none of this host's addresses.
    pub(crate) fn handle_host_ips(&mut self, now: Instant, ips: Vec<IpAddr>) {
        let (announcer, own) = (&mut self.joining.announcer, self.foca.identity());
        let peers = self.foca.members().map(|member| member.id.addr());
        let addrs = announcer.schedule.iter().chain(peers);
        announcer.loopback.check(now, own, ips, addrs);
    }

    fn may_move(&self) -> bool {
        // A new identity would cancel a leave.
        let is_member = matches!(self.status(), Status::Alone | Status::Joined);
        is_member && !self.leaving.is_flushing() && !self.joining.address_watch.is_final()
    }

    /// Re-evaluates readiness, and starts the periodic check if the node is not ready.
    pub(crate) fn readiness(&mut self, now: Instant) -> Readiness {
        self.sync_status(now);
        self.joining
            .readiness(now, &mut self.foca, self.extension.meta.as_deref_mut())
    }

    pub(crate) const fn join_progress(&self) -> &JoinProgress {
        &self.joining.progress
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::join::address_watch::AddressWatch;
    use crate::{Config, NodeConfig, NodeId, PostcardCodec};

    fn id(host: u8) -> NodeId {
        NodeId::new(SocketAddr::from(([192, 0, 2, host], 7946)), 1)
    }

    const UNCHANGED: AddressReport<NodeId> = AddressReport {
        is_assigned: true,
        moved: None,
    };

    type TestNode = Node<NodeId, PostcardCodec>;

    fn watched(host: u8, seeds: &[u8], names: &[&str]) -> TestNode {
        let config = NodeConfig::new(id(host), PostcardCodec)
            .seeds(seeds.iter().map(|seed| id(*seed).socket_addr()))
            .seed_names(names.iter().copied());
        let mut node = Node::new(config.random_seed(host.into()), Instant::ZERO).unwrap();
        node.handle_timeout(Instant::ZERO);
        node.joining.address_watch = AddressWatch::new(Some(Instant::ZERO));
        node
    }

    fn deliver(from: &mut TestNode, to: &mut TestNode) {
        let mut out = [0; 1_500];
        while let Some((_, len)) = from.poll_transmit(Instant::ZERO, &mut out) {
            let _ = to.handle_datagram(Instant::ZERO, &out[..len]);
        }
    }

    #[test]
    fn first_response_is_checked_before_the_address_is_final() {
        let (mut node, mut seed) = (watched(1, &[2], &[]), watched(2, &[], &[]));
        let moved = AddressReport {
            moved: Some(id(3)),
            ..UNCHANGED
        };
        for report in [moved, UNCHANGED] {
            deliver(&mut node, &mut seed);
            deliver(&mut seed, &mut node);
            let (_, targets) = node.poll_address_check().unwrap();
            assert_eq!(targets, Some(vec![id(2).socket_addr()]));
            node.handle_address_report(Instant::ZERO, report);
        }

        deliver(&mut node, &mut seed);
        deliver(&mut seed, &mut node);
        assert!(node.poll_address_check().is_none() && !node.may_move());
        assert!(seed.members().map(|member| member.id).eq([id(3)]));
    }

    #[test]
    fn rejected_datagrams_cause_no_check() {
        let mut node = watched(1, &[], &["seed"]);
        assert!(node.handle_datagram(Instant::ZERO, b"noise").is_err());
        assert!(node.poll_address_check().is_none() && node.may_move());
    }

    #[test]
    fn redirected_peer_stands_in_only_for_unresolved_seeds() {
        let targets = |mut node: TestNode, contacted_at| {
            deliver(&mut watched(2, &[contacted_at], &[]), &mut node);
            node.poll_address_check().unwrap().1.unwrap()
        };
        assert_eq!(
            targets(watched(1, &[], &["seed"]), 9),
            [id(2).socket_addr()]
        );
        assert_eq!(
            targets(watched(1, &[3], &["seed"]), 9),
            [id(3).socket_addr()]
        );
        assert_eq!(targets(watched(1, &[], &["seed"]), 1), []);
        assert_eq!(targets(watched(1, &[], &[]), 9), []);
    }

    #[test]
    fn later_checks_keep_following_the_redirected_peer() {
        let mut node = watched(1, &[], &["seed"]);
        deliver(&mut watched(2, &[9], &[]), &mut node);
        for seconds in [0, 1] {
            let now = Instant::ZERO + Duration::from_secs(seconds);
            node.handle_timeout(now);
            let (_, targets) = node.poll_address_check().unwrap();
            assert_eq!(targets, Some(vec![id(2).socket_addr()]));
            node.handle_address_report(now, UNCHANGED);
        }
    }

    /// A wildcard socket receives what the node sends to its former address, and a busy process
    /// may read that only after it has moved back there.
    #[test]
    fn own_datagrams_do_not_end_the_detection_of_the_address() {
        for config in [Config::lan(), Config::lan().foca2()] {
            for seeds in [vec![], vec![id(1).socket_addr(), id(2).socket_addr()]] {
                let node = NodeConfig::new(id(1), PostcardCodec).config(config.clone());
                let mut now = Instant::ZERO;
                let mut node = Node::new(node.seeds(seeds).random_seed(1), now).unwrap();
                node.joining.address_watch = AddressWatch::new(Some(now));
                let mut socket: Vec<Vec<u8>> = Vec::new();

                for host in [2, 1, 2, 1, 3, 1, 2, 3] {
                    let moved = NodeId::new(id(host).socket_addr(), node.identity().generation());
                    let report = AddressReport {
                        is_assigned: false,
                        moved: Some(moved),
                    };
                    node.handle_address_report(now, report);
                    assert_eq!(*node.identity(), moved);

                    for datagram in socket.drain(..) {
                        let _ = node.handle_datagram(now, &datagram);
                    }
                    node.handle_address_report(now, UNCHANGED);
                    for _ in 0..100 {
                        now = now + Duration::from_millis(100);
                        node.handle_timeout(now);
                        let mut out = [0; 1_500];
                        while let Some((_, len)) = node.poll_transmit(now, &mut out) {
                            socket.push(out[..len].to_vec());
                        }
                    }
                }
                assert_eq!(node.members().len(), 0);
                assert!(node.stats().datagrams_accepted > 0 || config != Config::lan());
            }
        }
    }
}
