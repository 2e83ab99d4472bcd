//! A converged cluster, played by one runtime node.
//!
//! The members of a converged cluster have the same state, so one node, the *hub*, can respond for
//! all of them. A datagram from the real member, the *peer*, is readdressed to the hub, and the
//! response gets the original destination as its source.
//!
//! On average a member receives what a member sends. So the probes, gossip and anti-entropy that
//! the hub sends to a random member are *mirrored*: they reach the peer as if that member had sent
//! them.

use std::collections::{HashMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;

use foca_base::token_bucket::TokenBucket;
use foca_core::{Config, Event, Identity as _, Instant, Member, State};
use foca_meta::MetaSettings;
use foca_runtime::protocol::Node;
use foca_runtime::{NodeId, PostcardCodec};

use crate::identity::BenchIdentity as _;
use crate::stack::load::datagram::{Datagram, gossip_body, kind, value_body};
use crate::stack::{FIRST_IP, PORT, load_addr, tagged_config};

/// Virtual time in which the hub finishes gossiping the tags that it starts with.
const WARM_UP: Duration = Duration::from_secs(600);

/// A rate limit in bytes per second that is high enough never to throttle the node that responds
/// for all simulated members.
const UNLIMITED: NonZeroU32 = NonZeroU32::new(1 << 30).unwrap();

/// The highest valid limit on replies to one member per probe period.
const REPLIES_MAX: u16 = 60_000;

pub(super) struct Cluster {
    /// The node that responds for all simulated members. It is also member 0, which never restarts.
    hub: Node<NodeId, PostcardCodec>,
    members: usize,
    peer: SocketAddr,
    now: Instant,
    /// The rate limiter of each simulated member for each kind of response. They replace the limits
    /// of `hub`, which responds for all members.
    limiters: HashMap<(SocketAddr, u8), TokenBucket>,
    /// The time of the next restart, and the interval between restarts.
    next_restart: Option<(Instant, Duration)>,
    restarts: usize,
    downtime: Duration,
    /// Members that have left, with the times at which they return.
    returning: VecDeque<(Instant, usize)>,
    /// Datagrams for the real member under test, with their source addresses.
    outbox: VecDeque<(SocketAddr, Vec<u8>)>,
    buffer: Vec<u8>,
}

impl Cluster {
    pub(super) fn new(members: usize, peer: SocketAddr, downtime: Duration) -> Self {
        assert!(
            members >= 3,
            "a restart needs the hub, the member and a witness"
        );

        // The hub responds for all members, so the limits of one member must not apply to it.
        let first_id = |member| NodeId::new(load_addr(member), NodeId::numbered(0).generation());
        let protocol = Config::lan().with(|settings| {
            settings.replies_max = REPLIES_MAX;
            settings.reconciliation_bytes_per_second = UNLIMITED;
        });
        let mut meta_settings = MetaSettings::default();
        meta_settings.answers_bytes_per_second = UNLIMITED;
        let config = tagged_config(first_id(0), 0)
            .config(protocol.expect("valid settings"))
            .meta_settings(meta_settings)
            .saved((1..members).map(|member| Member::alive(first_id(member))));

        let mut cluster = Self {
            hub: Node::new(config, Instant::ZERO).expect("a valid configuration"),
            members,
            peer,
            now: Instant::ZERO,
            limiters: HashMap::new(),
            next_restart: None,
            restarts: 0,
            downtime,
            returning: VecDeque::new(),
            outbox: VecDeque::new(),
            buffer: vec![0; usize::from(u16::MAX)],
        };

        for member in 1..members {
            cluster.publish_tags(member);
        }
        while cluster.now < Instant::ZERO + WARM_UP {
            cluster.advance(cluster.now + Duration::from_millis(50));
        }
        cluster
    }

    pub(super) const fn now(&self) -> Instant {
        self.now
    }

    pub(super) fn set_restart_rate(&mut self, per_second: u32) {
        let interval = Duration::from_secs(1).checked_div(per_second);
        self.next_restart = interval.map(|interval| (self.now, interval));
    }

    /// Sets the time, and runs the timers and restarts that are due.
    pub(super) fn advance(&mut self, now: Instant) {
        self.now = now;
        while let Some((due, interval)) = self.next_restart.filter(|(due, _)| *due <= now) {
            self.next_restart = Some((due + interval, interval));
            self.stop_next_member();
        }
        while let Some(&(_, member)) = self.returning.front().filter(|(due, _)| *due <= now) {
            self.returning.pop_front();
            self.start_member(member);
        }
        if self.hub.poll_timeout().is_some_and(|due| due <= now) {
            self.hub.handle_timeout(now);
        }
        self.drain(load_addr(0));
    }

    /// Handles a datagram that the real member sent to the simulated member at `to`.
    pub(super) fn handle_datagram(&mut self, to: Ipv4Addr, bytes: &[u8]) {
        let to = SocketAddr::from((to, PORT));
        let member = self.record(to).filter(|member| member.state.is_active());
        let (Some(member), Some(mut datagram)) = (member, Datagram::decode(bytes)) else {
            return;
        };
        // The hub would reject most queries, because it tracks a limited number of them.
        if let Some(rest) = datagram.query_response() {
            datagram.dst = datagram.src;
            datagram.rest = rest;
            return self.send_as(to, datagram);
        }
        let is_stale = datagram.dst.generation() < member.id.generation();
        let generation = self.hub.identity().generation() - u64::from(is_stale);
        datagram.dst = NodeId::new(load_addr(0), generation);
        if datagram.kind == kind::DIFFERENCES && to != load_addr(0) {
            // The hub expects this response from the member whose request was mirrored.
            datagram.src = member.id;
            datagram.incarnation = member.incarnation;
        }
        self.deliver(&datagram);
        self.drain(to);
    }

    /// Returns the next datagram for the real member, and its source address.
    pub(super) fn poll_transmit(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        self.outbox.pop_front()
    }

    /// Processes the output of `hub`. Its datagrams to the real member get the source address
    /// `responder`.
    fn drain(&mut self, responder: SocketAddr) {
        loop {
            while let Some(event) = self.hub.poll_event() {
                if let Event::MemberSuspect(id) | Event::MemberDown(id) = event {
                    self.refute(*id.addr());
                }
            }
            while self.hub.poll_meta_change().is_some() {}
            let Some((to, len)) = self.hub.poll_transmit(self.now, &mut self.buffer) else {
                return;
            };
            let datagram = Datagram::decode(&self.buffer[..len]).expect("a valid datagram");
            if to != self.peer {
                self.mirror(to, datagram);
            } else if self.admit(responder, datagram.kind, len) {
                self.send_as(responder, datagram);
            }
        }
    }

    /// Handles a datagram from `hub` to a simulated member: acks it if it is a probe, and forwards
    /// it to the real member as if the simulated one had sent it.
    fn mirror(&mut self, member: SocketAddr, mut datagram: Datagram) {
        match datagram.kind {
            kind::PING => self.deliver_from(member, kind::ACK, datagram.rest.clone()),
            kind::INDIRECT_PING => {
                return self.deliver_from(member, kind::INDIRECT_ACK, datagram.rest);
            }
            kind::GOSSIP | kind::COMPARE | kind::EXTENSION => {}
            _ => return,
        }
        if let Some(peer) = self.record(self.peer).filter(|peer| peer.state.is_active()) {
            datagram.dst = peer.id;
            self.send_as(member, datagram);
        }
    }

    /// Charges a response to a member's default rate limit. Returns whether it may be sent.
    fn admit(&mut self, member: SocketAddr, kind: u8, len: usize) -> bool {
        let rate = match kind {
            kind::DIFFERENCES => Config::lan().reconciliation_bytes_per_second,
            kind::EXTENSION => MetaSettings::default().answers_bytes_per_second,
            _ => return true,
        };
        let limiter = self.limiters.entry((member, kind));
        let limiter = limiter.or_insert_with(|| TokenBucket::new(Some(rate)));
        let is_admitted = limiter.available(self.now.as_micros()) > 0;
        if is_admitted {
            limiter.charge(self.now.as_micros(), len);
        }
        is_admitted
    }

    fn stop_next_member(&mut self) {
        let member = 1 + self.restarts % (self.members - 1);
        self.restarts += 1;
        self.returning.push_back((self.now + self.downtime, member));
        if self.downtime.is_zero() {
            return;
        }
        let mut record = self.record(load_addr(member)).expect("a known member");
        record.state = State::Left;
        self.gossip(&record);
        // A member that leaves notifies every peer directly.
        if let Some(peer) = self.record(self.peer) {
            let notice = Datagram {
                kind: kind::GOSSIP,
                src: record.id,
                incarnation: record.incarnation,
                dst: peer.id,
                rest: gossip_body(&record),
            };
            self.send_as(load_addr(member), notice);
        }
    }

    fn start_member(&mut self, member: usize) {
        let previous = self.record(load_addr(member)).expect("a known member");
        self.gossip(&Member::alive(
            previous.id.renew().expect("a small generation"),
        ));
        self.publish_tags(member);
    }

    fn publish_tags(&mut self, member: usize) {
        let addr = load_addr(member);
        let id = self.record(addr).expect("a known member").id;
        let node = Node::new(tagged_config(id, member), self.now).expect("a valid configuration");
        let value = node.meta_bytes(&addr).expect("it has tags");
        self.deliver_from(addr, kind::EXTENSION, value_body(&id, value));
    }

    /// Refutes the suspicion of a simulated member, which the real member raises if the load
    /// generator is too slow to ack.
    fn refute(&mut self, addr: SocketAddr) {
        if let Some(mut record) = self.record(addr).filter(|_| addr != self.peer) {
            record.state = State::Alive;
            record.incarnation += 1;
            self.gossip(&record);
        }
    }

    /// Passes a member record to `hub`, as if an active member had gossiped it.
    fn gossip(&mut self, record: &Member<NodeId>) {
        let mut senders = self.hub.members().map(|member| *member.id.addr());
        if let Some(sender) = senders.find(|addr| *addr != self.peer && addr != record.id.addr()) {
            drop(senders);
            self.deliver_from(sender, kind::GOSSIP, gossip_body(record));
        }
    }

    fn deliver_from(&mut self, member: SocketAddr, kind: u8, rest: Vec<u8>) {
        if let Some(member) = self.record(member) {
            self.deliver(&Datagram {
                kind,
                src: member.id,
                incarnation: member.incarnation,
                dst: *self.hub.identity(),
                rest,
            });
        }
    }

    fn deliver(&mut self, datagram: &Datagram) {
        // Like any member, the hub ignores what is addressed to an earlier generation.
        let _ = self.hub.handle_datagram(self.now, &datagram.encode());
    }

    fn send_as(&mut self, member: SocketAddr, mut datagram: Datagram) {
        let Some(record) = self.record(member) else {
            return;
        };
        datagram.src = record.id;
        if member != load_addr(0) {
            datagram.incarnation = record.incarnation;
        }
        self.outbox.push_back((member, datagram.encode()));
    }

    /// Returns the hub's record of a member, which may be the hub itself.
    fn record(&self, addr: SocketAddr) -> Option<Member<NodeId>> {
        if addr.ip() == FIRST_IP {
            Some(Member::alive(*self.hub.identity()))
        } else {
            self.hub.member(&addr).cloned()
        }
    }
}
