//! An agent of memberlist: a member with its connections and relayed probes.
//!
//! A task of its own serves each connection, so a connection waits behind no datagram. memberlist uses connections for
//! two things. A probe that asks relays also asks its target over a connection, and an answer within the probe's time
//! counts. And agents regularly exchange all they know (push-pull); members that the other agent lists as down become
//! suspected. An agent of Consul sometimes does that with a member that it lists as down, too.

use std::collections::VecDeque;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Foca, Instant, Member, NoBroadcasts, State};

use super::tcp_message::{CONNECTION, Call, DATAGRAM};
use super::datagram::{OfOthers, PING_REQ, ack};
use super::relay::Relays;
use super::send_queue::Socket;
use crate::cluster::{Id, Node};
use foca_sim_network::Machine;
use foca_sim_network::random::Dice;

/// Interval between two push-pulls of an agent among 128: `PushPullInterval`, scaled.
const PUSH_PULL: Duration = Duration::from_secs(90);

/// Interval between two attempts to reconnect to a down member: Serf's `ReconnectInterval`. The chance of an attempt is
/// the number of down members over that of active ones, so a member that all list as down gets one attempt in that
/// time.
const RECONNECT: Duration = Duration::from_secs(30);

/// Time-out for writing, for reading, and for the answer of a push-pull: `TCPTimeout`. The system of a blocked agent
/// accepts the connection, but the agent cannot read the rest once this time is over.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);

/// A member with its connections.
pub(super) struct Agent {
    member: Node,
    socket: Socket,
    /// Messages that are about to be written to connections.
    writes: VecDeque<Write>,
    /// The last probe whose target was asked over a connection.
    asked: Option<u32>,
    relays: Relays,
    push_pull_at: Instant,
    reconnect_at: Instant,
    /// Pushes without an answer: the other agent and the time.
    pushed: Vec<(Id, Instant)>,
    random: Dice,
}

/// A message that is about to be written to a connection.
struct Write {
    to: Id,
    since: Instant,
    call: Call,
    /// The members of the other agent, merged once it has been answered.
    heard: Vec<Member<Id>>,
}

impl Agent {
    pub(super) fn new(member: Node, seed: u64) -> Self {
        let mut random = Dice::new(seed ^ CONNECTION_STREAM);
        let phase_us = random.below(PUSH_PULL_US);
        let reconnect_us = random.below(RECONNECT_US);
        Self {
            member,
            socket: Socket::default(),
            writes: VecDeque::new(),
            asked: None,
            relays: Relays::default(),
            push_pull_at: Instant::from_micros(phase_us),
            reconnect_at: Instant::from_micros(reconnect_us),
            pushed: Vec::new(),
            random,
        }
    }

    pub(super) fn foca(&self) -> &Foca<Id, PostcardCodec, NoBroadcasts> {
        self.member.foca()
    }

    fn write(&mut self, since: Instant, to: Id, call: Call) {
        self.writes.push_back(Write {
            to,
            since,
            call,
            heard: Vec::new(),
        });
    }

    /// All members that it knows, including itself.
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
        let (down, suspects) = (self.ids(State::Down), self.ids(State::Suspect));
        let living = self.ids(State::Alive).len() + suspects.len() + 1;
        if self.random.below(living as u64) < down.len() as u64 {
            self.push_to_one_of(now, &down);
        }
    }

    /// Members that it lists in this state.
    fn ids(&self, state: State) -> Vec<Id> {
        let members = self.foca().all_members();
        let members = members.filter(|member| member.state == state);
        members.map(|member| member.id).collect()
    }

    fn push_to_one_of(&mut self, now: Instant, peers: &[Id]) {
        let drawn = self.random.below(peers.len() as u64) as usize;
        if let Some(peer) = peers.get(drawn) {
            let state = self.state();
            self.write(now, *peer, Call::Push(now, state));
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

    fn handle_call(&mut self, now: Instant, from: Id, call: Call) {
        match call {
            Call::Ping(number) => self.write(now, from, Call::Ack(number)),
            // An answer after the probe's time does not count.
            Call::Ack(number) => {
                let ack = ack(from, *self.foca().identity(), number);
                self.member.handle_datagram(now, &ack);
            }
            Call::Push(written, _) if now.duration_since(written) > TCP_TIMEOUT => {}
            Call::Push(_, state) => {
                let call = Call::Pull(self.state());
                self.writes.push_back(Write {
                    to: from,
                    since: now,
                    call,
                    heard: state,
                });
            }
            Call::Pull(state) => {
                self.forget_pushes(now);
                if let Some(place) = self.pushed.iter().position(|(to, _)| *to == from) {
                    self.pushed.swap_remove(place);
                    self.merge(now, state);
                }
            }
        }
    }

    fn forget_pushes(&mut self, now: Instant) {
        self.pushed
            .retain(|(_, since)| now.duration_since(*since) <= TCP_TIMEOUT);
    }

    /// Writes the next message that has not expired to the front of `out`.
    fn poll_write(&mut self, now: Instant, out: &mut [u8]) -> Option<(Id, usize)> {
        while let Some(Write {
            to,
            since,
            mut call,
            heard,
        }) = self.writes.pop_front()
        {
            if now.duration_since(since) > TCP_TIMEOUT {
                continue;
            }
            if let Call::Push(written, _) = &mut call {
                *written = now;
                self.forget_pushes(now);
                self.pushed.push((to, now));
            }
            let bytes = call.encode(*self.foca().identity());
            out[..bytes.len()].copy_from_slice(&bytes);
            if !heard.is_empty() {
                self.merge(now, heard);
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
            Some((&DATAGRAM, datagram)) => match OfOthers::read(datagram) {
                Some(answer) if self.relays.is_late(now, &answer) => {
                    self.member.handle_datagram(now, &answer.news_alone());
                }
                _ => self.member.handle_datagram(now, datagram),
            },
            Some((_, call)) => {
                if let Some((from, call)) = Call::decode(call) {
                    self.handle_call(now, from, call);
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
        self.socket.handle_timeout(&mut self.member, now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(Id, usize)> {
        let socket = &mut self.socket;
        let Some((to, len)) = socket.poll_transmit(&mut self.member, now, &mut out[1..]) else {
            return self.poll_write(now, out);
        };
        out[0] = DATAGRAM;
        if let Some(sent) = OfOthers::read(&out[1..=len]) {
            self.relays.sent(now, to, &sent);
            let OfOthers { number, other, .. } = sent;
            if sent.kind == PING_REQ && self.asked.replace(number) != Some(number) {
                self.write(now, other, Call::Ping(number));
            }
        }
        Some((to, len + 1))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let own = self.push_pull_at.min(self.reconnect_at);
        let of_member = self.socket.poll_timeout(&self.member);
        Some(of_member.map_or(own, |at| at.min(own)))
    }

    fn has_own_connection(&self, datagram: &[u8]) -> bool {
        datagram.first() == Some(&CONNECTION)
    }
}

const PUSH_PULL_US: u64 = PUSH_PULL.as_micros() as u64;
const RECONNECT_US: u64 = RECONNECT.as_micros() as u64;

/// Separates the draws of connections from those of the member under the same seed.
const CONNECTION_STREAM: u64 = 0x636f_6e6e_6563_7400;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Cluster, Known, id};
    use crate::lifeguard::configuration::{Configuration, Parts};
    use crate::lifeguard::datagram::{
        GOSSIP, INDIRECT_ACK, INDIRECT_PING, kind, put_identity, written,
    };
    use foca_core::Event;
    use foca_sim_network::{Journal, Link};

    const PING: u8 = 0;

    /// One of five agents that know each other, whose datagrams remain unanswered.
    struct TestAgent {
        agent: Agent,
        journal: Journal<Id>,
        now: Instant,
    }

    impl TestAgent {
        fn new() -> Self {
            let config = Configuration::usual(Parts::Swim).config();
            let link = Link::default();
            let five = (5, Known::Long);
            let mut cluster = Cluster::of(1, five, link, |_| config.clone(), Agent::new);
            let mut agent = cluster.network.remove(&id(0)).expect("it is there");
            agent.member.with(Instant::ZERO, |_, _| {});
            let _ = cluster.journal.take();
            // Push-pulls and reconnects happen only when a test starts them.
            (agent.push_pull_at, agent.reconnect_at) = (Instant::MAX, Instant::MAX);
            Self {
                agent,
                journal: cluster.journal.clone(),
                now: Instant::ZERO,
            }
        }

        /// The messages that it sends over connections now.
        fn calls(&mut self) -> Vec<(Id, Call)> {
            let mut out = [0; 4_096];
            let mut calls = Vec::new();
            while let Some((to, len)) = self.agent.poll_transmit(self.now, &mut out) {
                if out[0] == CONNECTION {
                    let (from, call) = Call::decode(&out[1..len]).expect("it can be read");
                    assert_eq!(from, id(0));
                    calls.push((to, call));
                }
            }
            calls
        }

        /// Serves deadlines until it sends a message over a connection.
        fn next_calls(&mut self) -> Vec<(Id, Call)> {
            loop {
                let calls = self.calls();
                if !calls.is_empty() {
                    return calls;
                }
                self.serve();
            }
        }

        fn serve(&mut self) {
            self.now = self.agent.poll_timeout().expect("it probes");
            self.agent.handle_timeout(self.now);
        }

        fn reads(&mut self, datagram: &[u8]) {
            let bytes = [&[DATAGRAM][..], datagram].concat();
            self.agent.handle_datagram(self.now, &bytes);
        }

        /// The kinds of the datagrams that it sends now, without its own probes and gossip.
        fn kinds(&mut self) -> Vec<(Id, u8)> {
            let mut out = [0; 4_096];
            let mut kinds = Vec::new();
            while let Some((to, len)) = self.agent.poll_transmit(self.now, &mut out) {
                kinds.extend(kind(&out[1..len]).map(|kind| (to, kind)));
            }
            kinds.retain(|(_, kind)| ![PING, GOSSIP].contains(kind));
            kinds
        }

        fn hears(&mut self, from: Id, call: &Call) {
            self.agent.handle_datagram(self.now, &call.encode(from));
        }

        /// Whether it sends a full state now, and whether it suspects this member then.
        fn answers_and_takes_in(&mut self, member: Id) -> (bool, bool) {
            let calls = self.calls();
            let answers = calls.iter().any(|(_, call)| matches!(call, Call::Pull(_)));
            let suspects = self.reports().contains(&Event::MemberSuspect(member));
            (answers, suspects)
        }

        /// Its `MemberSuspect` and `MemberDown` events, in order.
        fn reports(&self) -> Vec<Event<Id>> {
            let entries = self.journal.take().into_iter();
            entries.map(|entry| entry.event).collect()
        }
    }

    #[test]
    fn probe_asks_its_target_over_a_connection_once() {
        for answers in [false, true] {
            let mut it = TestAgent::new();
            let calls = it.next_calls();
            let [(target, Call::Ping(number))] = calls[..] else {
                panic!("one question: {calls:?}");
            };
            if answers {
                it.hears(target, &Call::Ack(number));
            }
            let [(next, Call::Ping(_))] = it.next_calls()[..] else {
                panic!("one question of the next probe");
            };
            assert_ne!(next, target);
            let expected = if answers {
                vec![]
            } else {
                vec![Event::MemberSuspect(target)]
            };
            assert_eq!(it.reports(), expected);
        }
    }

    /// One round of gossip and one probe wait in the socket. Once they have left, the target of that probe alone is
    /// suspected, and the next round and the next probe say so.
    #[test]
    fn blocked_agent_suspects_one_member_late() {
        let mut it = TestAgent::new();
        it.calls();
        let news = Member {
            incarnation: 1,
            ..Member::alive(id(3))
        };
        it.agent.merge(it.now, vec![news]);
        let end = it.now + Duration::from_secs(3);
        while it.agent.poll_timeout().is_some_and(|at| at < end) {
            it.serve();
        }
        assert_eq!(it.reports(), []);
        it.now = end;
        let (mut out, mut sent) = ([0; 4_096], Vec::new());
        while let Some((_, len)) = it.agent.poll_transmit(it.now, &mut out) {
            if out[0] == DATAGRAM {
                sent.push(out[1..len].to_vec());
            }
        }
        let [Event::MemberSuspect(suspect)] = it.reports()[..] else {
            panic!("one is suspected");
        };
        let mut suspicion = vec![1, 0];
        put_identity(&mut suspicion, suspect);
        let tells = |bytes: &[u8]| bytes.windows(suspicion.len()).any(|it| it == suspicion);
        let sent = sent.iter().map(|bytes| (tells(bytes), kind(bytes)));
        let mut sent: Vec<_> = sent.collect();
        sent.sort_unstable();
        let waited = [PING, PING_REQ, PING_REQ, PING_REQ, GOSSIP, GOSSIP, GOSSIP];
        let [waited, next] = [
            (false, &waited[..]),
            (true, &[PING, GOSSIP, GOSSIP, GOSSIP]),
        ]
        .map(|(tells, kinds)| kinds.iter().map(move |kind| (tells, Some(*kind))));
        assert!(sent.into_iter().eq(waited.chain(next)));
    }

    #[test]
    fn connection_ping_is_answered_with_its_number() {
        let mut it = TestAgent::new();
        it.calls();
        it.hears(id(2), &Call::Ping(77));
        assert_eq!(it.calls(), [(id(2), Call::Ack(77))]);
    }

    #[test]
    fn push_pull_merges_down_as_suspect() {
        let mut it = TestAgent::new();
        it.calls();
        let known = it.agent.state();
        let down = Member {
            state: State::Down,
            ..Member::alive(id(3))
        };
        it.hears(id(2), &Call::Push(it.now, vec![down]));
        assert_eq!(it.reports(), [], "it answers first");
        assert_eq!(known.len(), 5);
        assert_eq!(it.calls(), [(id(2), Call::Pull(known))]);
        assert_eq!(it.reports(), [Event::MemberSuspect(id(3))]);
    }

    #[test]
    fn late_push_is_not_merged() {
        for (seconds, is_told) in [(10, true), (11, false)] {
            let mut it = TestAgent::new();
            it.calls();
            let down = Member {
                state: State::Down,
                ..Member::alive(id(3))
            };
            it.hears(id(2), &Call::Push(it.now, vec![down]));
            it.now = it.now + Duration::from_secs(seconds);
            assert_eq!(it.answers_and_takes_in(id(3)), (is_told, is_told));
        }
    }

    #[test]
    fn push_expires_after_the_tcp_time_out() {
        for (seconds, is_read) in [(10, true), (11, false)] {
            let mut it = TestAgent::new();
            it.calls();
            let written = it.now;
            it.now = it.now + Duration::from_secs(seconds);
            let down = Member {
                state: State::Down,
                ..Member::alive(id(3))
            };
            it.hears(id(2), &Call::Push(written, vec![down]));
            assert_eq!(it.answers_and_takes_in(id(3)), (is_read, is_read));
        }
    }

    #[test]
    fn tcp_time_out_starts_at_the_write() {
        let mut it = TestAgent::new();
        it.calls();
        it.agent.push(it.now);
        it.now = it.now + Duration::from_secs(5);
        let calls = it.calls();
        assert!(matches!(calls[..], [(_, Call::Push(written, _))] if written == it.now));
    }

    #[test]
    fn pull_counts_once_and_only_in_time() {
        for (seconds, counts) in [(10, true), (11, false)] {
            let mut it = TestAgent::new();
            it.calls();
            it.agent.push(it.now);
            let calls = it.calls();
            assert!(matches!(calls[..], [(_, Call::Push(..))]), "{calls:?}");
            it.now = it.now + Duration::from_secs(seconds);
            let down = |n| Member {
                state: State::Down,
                ..Member::alive(id(n))
            };
            it.hears(calls[0].0, &Call::Pull(vec![down(3)]));
            it.hears(calls[0].0, &Call::Pull(vec![down(2)]));
            let expected = if counts {
                vec![Event::MemberSuspect(id(3))]
            } else {
                vec![]
            };
            assert_eq!(it.reports(), expected);
        }
    }

    #[test]
    fn late_relayed_ack_still_delivers_updates() {
        const FORWARDED_ACK: u8 = 5;
        // One member, suspected at incarnation 0.
        let mut news = vec![0, 1, 1, 0];
        put_identity(&mut news, id(3));
        for (millis, passed_on) in [(500, true), (501, false)] {
            let mut it = TestAgent::new();
            it.calls();
            it.reads(&written(PING_REQ, (id(1), &[0]), id(0), id(2), &[0, 0]));
            assert_eq!(it.kinds(), [(id(2), INDIRECT_PING)]);
            it.now = it.now + Duration::from_millis(millis);
            it.reads(&written(INDIRECT_ACK, (id(2), &[0]), id(0), id(1), &news));
            assert_eq!(it.reports(), [Event::MemberSuspect(id(3))]);
            let expected: &[_] = if passed_on {
                &[(id(1), FORWARDED_ACK)]
            } else {
                &[]
            };
            assert_eq!(it.kinds(), expected);
        }
    }

    #[test]
    fn reconnect_picks_down_members_by_chance() {
        let mut it = TestAgent::new();
        it.calls();
        for _ in 0..100 {
            it.agent.reconnect(it.now);
        }
        assert_eq!(it.calls(), []);
        // One member, down at incarnation 0.
        let mut news = vec![0, 1, 2, 0];
        put_identity(&mut news, id(3));
        it.reads(&written(PING_REQ, (id(1), &[0]), id(0), id(2), &news));
        assert_eq!(it.reports(), [Event::MemberDown(id(3))]);
        it.calls();
        let mut turned_to = 0;
        for _ in 0..1_000 {
            it.agent.reconnect(it.now);
            for (to, call) in it.calls() {
                assert_eq!((to, matches!(call, Call::Push(..))), (id(3), true));
                turned_to += 1;
            }
        }
        // One for four active members, including itself.
        assert!((190..310).contains(&turned_to), "{turned_to}");
    }

    #[test]
    fn expired_write_is_dropped() {
        let mut it = TestAgent::new();
        it.calls();
        it.agent.push(it.now);
        it.now = it.now + TCP_TIMEOUT + Duration::from_micros(1);
        assert_eq!(it.calls(), []);
    }
}
