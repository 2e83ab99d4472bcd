//! A model of a memberlist agent: a node plus TCP connections and indirect probe timeouts.
//!
//! Each connection has its own task, so TCP messages never wait behind datagrams. memberlist uses
//! TCP for two things:
//!
//! - An indirect probe also pings its target over TCP. An ack within the probe period counts.
//! - Agents periodically exchange their full state (push-pull). Members that the peer lists as down
//!   become suspect. A Consul agent occasionally also does this with a member that it lists as
//!   down.

use std::collections::VecDeque;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Foca, Instant, Member, NoBroadcasts, State};

use super::datagram::{IndirectMessage, PING_REQ, ack};
use super::relay::Relays;
use super::send_queue::SendQueue;
use super::tcp_message::{CONNECTION, DATAGRAM, TcpMessage};
use crate::cluster::{Id, Node};
use foca_sim_network::Machine;
use foca_sim_network::random::Dice;

/// Interval between an agent's full state exchanges (push-pulls): memberlist's `PushPullInterval`,
/// scaled for 128 agents.
const PUSH_PULL: Duration = Duration::from_secs(90);

/// Interval between attempts to reconnect to a down member: Serf's `ReconnectInterval`.
///
/// At each interval an agent makes an attempt with a probability equal to the number of down
/// members divided by the number of active members. A member that all agents list as down therefore
/// receives one attempt per interval on average.
const RECONNECT: Duration = Duration::from_secs(30);

/// Timeout for TCP writes, reads and push-pull responses: memberlist's `TCPTimeout`. The kernel of
/// an agent whose I/O is blocked still accepts a connection, but after this timeout the agent can
/// no longer read from that connection.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);

/// A node with memberlist's TCP behaviour.
pub(super) struct Agent {
    member: Node,
    send_queue: SendQueue,
    /// Queued outbound TCP messages.
    writes: VecDeque<Write>,
    /// Sequence number of the most recent probe for which the agent also sent a fallback ping over
    /// TCP.
    last_tcp_probe: Option<u32>,
    relays: Relays,
    push_pull_at: Instant,
    reconnect_at: Instant,
    /// Push-pull requests that await a response, each with its peer and send time.
    pending_pushes: Vec<(Id, Instant)>,
    random: Dice,
}

/// A queued outbound TCP message.
struct Write {
    to: Id,
    since: Instant,
    message: TcpMessage,
    /// The member list that the peer sent in its request for a full state exchange (push-pull). It
    /// is merged once this response has been written.
    peer_state: Vec<Member<Id>>,
}

impl Agent {
    pub(super) fn new(member: Node, seed: u64) -> Self {
        let mut random = Dice::new(seed ^ CONNECTION_STREAM);
        let phase_us = random.below(PUSH_PULL_US);
        let reconnect_us = random.below(RECONNECT_US);
        Self {
            member,
            send_queue: SendQueue::default(),
            writes: VecDeque::new(),
            last_tcp_probe: None,
            relays: Relays::default(),
            push_pull_at: Instant::from_micros(phase_us),
            reconnect_at: Instant::from_micros(reconnect_us),
            pending_pushes: Vec::new(),
            random,
        }
    }

    pub(super) fn foca(&self) -> &Foca<Id, PostcardCodec, NoBroadcasts> {
        self.member.foca()
    }

    fn write(&mut self, since: Instant, to: Id, message: TcpMessage) {
        self.writes.push_back(Write {
            to,
            since,
            message,
            peer_state: Vec::new(),
        });
    }

    /// Returns the full state for a push-pull: all known members and the agent itself.
    fn state(&self) -> Vec<Member<Id>> {
        let foca = self.foca();
        let myself = Member {
            id: *foca.identity(),
            incarnation: foca.incarnation(),
            state: State::Alive,
        };
        foca.all_members().copied().chain([myself]).collect()
    }

    fn push(&mut self, now: Instant) {
        self.push_pull_at = now + PUSH_PULL;
        let alive = self.ids(State::Alive);
        self.push_to_one_of(now, &alive);
    }

    fn reconnect(&mut self, now: Instant) {
        self.reconnect_at = now + RECONNECT;
        let down = self.ids(State::Down);
        let suspects = self.ids(State::Suspect);
        let active = self.ids(State::Alive).len() + suspects.len() + 1;
        if self.random.below(active as u64) < down.len() as u64 {
            self.push_to_one_of(now, &down);
        }
    }

    /// Returns the identities of the members in the given state.
    fn ids(&self, state: State) -> Vec<Id> {
        self.foca()
            .all_members()
            .filter(|member| member.state == state)
            .map(|member| member.id)
            .collect()
    }

    fn push_to_one_of(&mut self, now: Instant, peers: &[Id]) {
        let drawn = self.random.below(peers.len() as u64) as usize;
        if let Some(peer) = peers.get(drawn) {
            let state = self.state();
            self.write(now, *peer, TcpMessage::Push(now, state));
        }
    }

    fn merge(&mut self, now: Instant, mut state: Vec<Member<Id>>) {
        for member in &mut state {
            if member.state == State::Down {
                member.state = State::Suspect;
            }
        }
        self.member.with(now, |foca, now| foca.merge(now, state));
    }

    fn handle_tcp_message(&mut self, now: Instant, from: Id, message: TcpMessage) {
        match message {
            TcpMessage::Ping(number) => self.write(now, from, TcpMessage::Ack(number)),
            // The node ignores an ack that arrives after the probe has ended.
            TcpMessage::Ack(number) => {
                let ack = ack(from, *self.foca().identity(), number);
                self.member.handle_datagram(now, &ack);
            }
            TcpMessage::Push(written_at, _) if now.duration_since(written_at) > TCP_TIMEOUT => {}
            TcpMessage::Push(_, state) => {
                let message = TcpMessage::Pull(self.state());
                self.writes.push_back(Write {
                    to: from,
                    since: now,
                    message,
                    peer_state: state,
                });
            }
            TcpMessage::Pull(state) => {
                self.expire_pushes(now);
                if let Some(index) = self.pending_pushes.iter().position(|(to, _)| *to == from) {
                    self.pending_pushes.swap_remove(index);
                    self.merge(now, state);
                }
            }
        }
    }

    fn expire_pushes(&mut self, now: Instant) {
        self.pending_pushes
            .retain(|(_, since)| now.duration_since(*since) <= TCP_TIMEOUT);
    }

    /// Encodes the next TCP message that has not timed out into `out`.
    fn poll_write(&mut self, now: Instant, out: &mut [u8]) -> Option<(Id, usize)> {
        while let Some(Write {
            to,
            since,
            mut message,
            peer_state,
        }) = self.writes.pop_front()
        {
            if now.duration_since(since) > TCP_TIMEOUT {
                continue;
            }
            if let TcpMessage::Push(written, _) = &mut message {
                *written = now;
                self.expire_pushes(now);
                self.pending_pushes.push((to, now));
            }
            let bytes = message.encode(*self.foca().identity());
            out[..bytes.len()].copy_from_slice(&bytes);
            if !peer_state.is_empty() {
                self.merge(now, peer_state);
            }
            return Some((to, bytes.len()));
        }
        None
    }
}

impl Machine for Agent {
    type Addr = Id;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        match datagram.split_first() {
            Some((&DATAGRAM, datagram)) => match IndirectMessage::parse(datagram) {
                Some(ack) if self.relays.is_late(now, &ack) => {
                    self.member.handle_datagram(now, &ack.to_updates_only());
                }
                _ => self.member.handle_datagram(now, datagram),
            },
            Some((_, message)) => {
                if let Some((from, message)) = TcpMessage::decode(message) {
                    self.handle_tcp_message(now, from, message);
                }
            }
            None => {}
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.push_pull_at <= now {
            self.push(now);
        }
        if self.reconnect_at <= now {
            self.reconnect(now);
        }
        self.send_queue.handle_timeout(&mut self.member, now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(Id, usize)> {
        let send_queue = &mut self.send_queue;
        let Some((to, len)) = send_queue.poll_transmit(&mut self.member, now, &mut out[1..]) else {
            return self.poll_write(now, out);
        };
        out[0] = DATAGRAM;
        if let Some(sent) = IndirectMessage::parse(&out[1..=len]) {
            self.relays.sent(now, to, &sent);
            let IndirectMessage { number, other, .. } = sent;
            if sent.kind == PING_REQ && self.last_tcp_probe.replace(number) != Some(number) {
                self.write(now, other, TcpMessage::Ping(number));
            }
        }
        Some((to, len + 1))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let own = self.push_pull_at.min(self.reconnect_at);
        let node_deadline = self.send_queue.poll_timeout(&self.member);
        Some(node_deadline.map_or(own, |at| at.min(own)))
    }

    fn has_own_connection(&self, datagram: &[u8]) -> bool {
        datagram.first() == Some(&CONNECTION)
    }
}

const PUSH_PULL_US: u64 = PUSH_PULL.as_micros() as u64;
const RECONNECT_US: u64 = RECONNECT.as_micros() as u64;

/// XORed into the seed to separate the agent's random stream from its node's.
const CONNECTION_STREAM: u64 = 0x636f_6e6e_6563_7400;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Cluster, JoinGossip, id};
    use crate::lifeguard::configuration::{Components, Configuration};
    use crate::lifeguard::datagram::{
        GOSSIP, INDIRECT_ACK, INDIRECT_PING, kind, put_identity, written,
    };
    use foca_core::Event;
    use foca_sim_network::{Journal, Link};

    const PING: u8 = 0;

    /// One agent of a five-member cluster, whose peers never respond.
    struct TestAgent {
        agent: Agent,
        journal: Journal<Id>,
        now: Instant,
    }

    impl TestAgent {
        fn new() -> Self {
            let config = Configuration::standard(Components::Swim).config();
            let link = Link::default();

            let mut cluster = Cluster::with_machines(
                1,
                5,
                JoinGossip::Finished,
                link,
                |_| config.clone(),
                Agent::new,
            );
            let mut agent = cluster.network.remove(&id(0)).expect("agent exists");
            agent.member.with(Instant::ZERO, |_, _| {});
            let _ = cluster.journal.take();
            // Disable periodic push-pulls and reconnects. Tests trigger them explicitly.
            (agent.push_pull_at, agent.reconnect_at) = (Instant::MAX, Instant::MAX);
            Self {
                agent,
                journal: cluster.journal.clone(),
                now: Instant::ZERO,
            }
        }

        /// Drains the agent's output and returns the TCP messages.
        fn messages(&mut self) -> Vec<(Id, TcpMessage)> {
            let mut out = [0; 4_096];
            let mut messages = Vec::new();
            while let Some((to, len)) = self.agent.poll_transmit(self.now, &mut out) {
                if out[0] == CONNECTION {
                    let (from, message) = TcpMessage::decode(&out[1..len]).expect("valid message");
                    assert_eq!(from, id(0));
                    messages.push((to, message));
                }
            }
            messages
        }

        /// Fires timers until the agent sends TCP messages, and returns them.
        fn next_messages(&mut self) -> Vec<(Id, TcpMessage)> {
            loop {
                let messages = self.messages();
                if !messages.is_empty() {
                    return messages;
                }
                self.fire_timer();
            }
        }

        fn fire_timer(&mut self) {
            self.now = self.agent.poll_timeout().expect("probe timer is set");
            self.agent.handle_timeout(self.now);
        }

        fn receive_datagram(&mut self, datagram: &[u8]) {
            let bytes = [&[DATAGRAM][..], datagram].concat();
            self.agent.handle_datagram(self.now, &bytes);
        }

        /// Drains the agent's output and returns each datagram's destination and kind, except for
        /// pings and gossip.
        fn kinds(&mut self) -> Vec<(Id, u8)> {
            let mut out = [0; 4_096];
            let mut kinds = Vec::new();
            while let Some((to, len)) = self.agent.poll_transmit(self.now, &mut out) {
                kinds.extend(kind(&out[1..len]).map(|kind| (to, kind)));
            }
            kinds.retain(|(_, kind)| ![PING, GOSSIP].contains(kind));
            kinds
        }

        fn receive_tcp(&mut self, from: Id, message: &TcpMessage) {
            self.agent.handle_datagram(self.now, &message.encode(from));
        }

        /// Returns whether the agent sends its full state now, and whether it then suspects
        /// `member`.
        fn responds_and_suspects(&mut self, member: Id) -> (bool, bool) {
            let messages = self.messages();
            let responds = messages
                .iter()
                .any(|(_, message)| matches!(message, TcpMessage::Pull(_)));
            let suspects = self.events().contains(&Event::MemberSuspect(member));
            (responds, suspects)
        }

        /// Drains the agent's membership events.
        fn events(&self) -> Vec<Event<Id>> {
            let entries = self.journal.take().into_iter();
            entries.map(|entry| entry.event).collect()
        }
    }

    #[test]
    fn indirect_probe_pings_target_over_tcp_once() {
        for responds in [false, true] {
            let mut test = TestAgent::new();
            let messages = test.next_messages();
            let [(target, TcpMessage::Ping(number))] = messages[..] else {
                panic!("expected one TCP ping: {messages:?}");
            };
            if responds {
                test.receive_tcp(target, &TcpMessage::Ack(number));
            }
            let [(next, TcpMessage::Ping(_))] = test.next_messages()[..] else {
                panic!("expected one TCP ping for the next probe");
            };
            assert_ne!(next, target);
            let expected = if responds {
                vec![]
            } else {
                vec![Event::MemberSuspect(target)]
            };
            assert_eq!(test.events(), expected);
        }
    }

    /// Checks that an agent whose I/O is blocked queues only one gossip round and one probe. Once
    /// those are sent, the agent suspects only that probe's target, and its next gossip round and
    /// probe carry the suspicion.
    #[test]
    fn blocked_agent_suspects_one_member_late() {
        let mut test = TestAgent::new();
        test.messages();
        let updates = Member {
            incarnation: 1,
            ..Member::alive(id(3))
        };
        test.agent.merge(test.now, vec![updates]);
        let end = test.now + Duration::from_secs(3);
        while test.agent.poll_timeout().is_some_and(|at| at < end) {
            test.fire_timer();
        }
        assert_eq!(test.events(), []);
        test.now = end;
        let (mut out, mut sent) = ([0; 4_096], Vec::new());
        while let Some((_, len)) = test.agent.poll_transmit(test.now, &mut out) {
            if out[0] == DATAGRAM {
                sent.push(out[1..len].to_vec());
            }
        }
        let [Event::MemberSuspect(suspect)] = test.events()[..] else {
            panic!("expected one suspicion");
        };
        let mut suspicion = vec![1, 0];
        put_identity(&mut suspicion, suspect);
        let has_suspicion = |bytes: &[u8]| {
            bytes
                .windows(suspicion.len())
                .any(|window| window == suspicion)
        };
        let mut sent: Vec<_> = sent
            .iter()
            .map(|bytes| (has_suspicion(bytes), kind(bytes)))
            .collect();
        sent.sort_unstable();
        let waited = [PING, PING_REQ, PING_REQ, PING_REQ, GOSSIP, GOSSIP, GOSSIP];
        let [waited, next] = [
            (false, &waited[..]),
            (true, &[PING, GOSSIP, GOSSIP, GOSSIP]),
        ]
        .map(|(has_suspicion, kinds)| kinds.iter().map(move |kind| (has_suspicion, Some(*kind))));
        assert!(sent.into_iter().eq(waited.chain(next)));
    }

    #[test]
    fn tcp_ping_is_acked_with_its_number() {
        let mut test = TestAgent::new();
        test.messages();
        test.receive_tcp(id(2), &TcpMessage::Ping(77));
        assert_eq!(test.messages(), [(id(2), TcpMessage::Ack(77))]);
    }

    #[test]
    fn push_pull_merges_down_as_suspect() {
        let mut test = TestAgent::new();
        test.messages();
        let known = test.agent.state();
        let down = Member {
            state: State::Down,
            ..Member::alive(id(3))
        };
        test.receive_tcp(id(2), &TcpMessage::Push(test.now, vec![down]));
        assert_eq!(test.events(), [], "the response must precede the merge");
        assert_eq!(known.len(), 5);
        assert_eq!(test.messages(), [(id(2), TcpMessage::Pull(known))]);
        assert_eq!(test.events(), [Event::MemberSuspect(id(3))]);
    }

    #[test]
    fn late_push_is_not_merged() {
        for (seconds, is_merged) in [(10, true), (11, false)] {
            let mut test = TestAgent::new();
            test.messages();
            let down = Member {
                state: State::Down,
                ..Member::alive(id(3))
            };
            test.receive_tcp(id(2), &TcpMessage::Push(test.now, vec![down]));
            test.now = test.now + Duration::from_secs(seconds);
            assert_eq!(test.responds_and_suspects(id(3)), (is_merged, is_merged));
        }
    }

    #[test]
    fn push_expires_after_the_tcp_timeout() {
        for (seconds, is_read) in [(10, true), (11, false)] {
            let mut test = TestAgent::new();
            test.messages();
            let written = test.now;
            test.now = test.now + Duration::from_secs(seconds);
            let down = Member {
                state: State::Down,
                ..Member::alive(id(3))
            };
            test.receive_tcp(id(2), &TcpMessage::Push(written, vec![down]));
            assert_eq!(test.responds_and_suspects(id(3)), (is_read, is_read));
        }
    }

    #[test]
    fn tcp_timeout_starts_at_the_write() {
        let mut test = TestAgent::new();
        test.messages();
        test.agent.push(test.now);
        test.now = test.now + Duration::from_secs(5);
        let messages = test.messages();
        assert!(matches!(messages[..], [(_, TcpMessage::Push(written, _))] if written == test.now));
    }

    #[test]
    fn pull_counts_once_and_only_in_time() {
        for (seconds, counts) in [(10, true), (11, false)] {
            let mut test = TestAgent::new();
            test.messages();
            test.agent.push(test.now);
            let messages = test.messages();
            assert!(
                matches!(messages[..], [(_, TcpMessage::Push(..))]),
                "{messages:?}"
            );
            test.now = test.now + Duration::from_secs(seconds);
            let down = |n| Member {
                state: State::Down,
                ..Member::alive(id(n))
            };
            test.receive_tcp(messages[0].0, &TcpMessage::Pull(vec![down(3)]));
            test.receive_tcp(messages[0].0, &TcpMessage::Pull(vec![down(2)]));
            let expected = if counts {
                vec![Event::MemberSuspect(id(3))]
            } else {
                vec![]
            };
            assert_eq!(test.events(), expected);
        }
    }

    #[test]
    fn late_relayed_ack_still_delivers_updates() {
        const FORWARDED_ACK: u8 = 5;
        // One update: suspect, incarnation 0.
        let mut updates = vec![0, 1, 1, 0];
        put_identity(&mut updates, id(3));
        for (millis, forwarded) in [(500, true), (501, false)] {
            let mut test = TestAgent::new();
            test.messages();
            test.receive_datagram(&written(PING_REQ, (id(1), &[0]), id(0), id(2), &[0, 0]));
            assert_eq!(test.kinds(), [(id(2), INDIRECT_PING)]);
            test.now = test.now + Duration::from_millis(millis);
            test.receive_datagram(&written(
                INDIRECT_ACK,
                (id(2), &[0]),
                id(0),
                id(1),
                &updates,
            ));
            assert_eq!(test.events(), [Event::MemberSuspect(id(3))]);
            let expected: &[_] = if forwarded {
                &[(id(1), FORWARDED_ACK)]
            } else {
                &[]
            };
            assert_eq!(test.kinds(), expected);
        }
    }

    #[test]
    fn reconnect_picks_down_members_at_random() {
        let mut test = TestAgent::new();
        test.messages();
        for _ in 0..100 {
            test.agent.reconnect(test.now);
        }
        assert_eq!(test.messages(), []);
        // One update: down, incarnation 0.
        let mut updates = vec![0, 1, 2, 0];
        put_identity(&mut updates, id(3));
        test.receive_datagram(&written(PING_REQ, (id(1), &[0]), id(0), id(2), &updates));
        assert_eq!(test.events(), [Event::MemberDown(id(3))]);
        test.messages();
        let mut attempts = 0;
        for _ in 0..1_000 {
            test.agent.reconnect(test.now);
            for (to, message) in test.messages() {
                assert_eq!((to, matches!(message, TcpMessage::Push(..))), (id(3), true));
                attempts += 1;
            }
        }
        // The probability is 1/4: one down member and four active members, including the agent.
        assert!((190..310).contains(&attempts), "{attempts}");
    }

    #[test]
    fn expired_write_is_dropped() {
        let mut test = TestAgent::new();
        test.messages();
        test.agent.push(test.now);
        test.now = test.now + TCP_TIMEOUT + Duration::from_micros(1);
        assert_eq!(test.messages(), []);
    }
}
