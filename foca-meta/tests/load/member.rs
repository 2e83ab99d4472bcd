//! A simulated member whose application generates load, and checks what it gets.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use foca_base::random::Random;
use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Event, Foca, Instant, Member as Record, Setup};
use foca_core_support::{Id, Node, Policy, id_gen, millis, salted};
use foca_meta::{Meta, MetaSettings, QueryError, UserQuery};
use foca_sim_network::Machine;

use crate::stream::{Request, Stream};

/// Queries go to this member, unless the plan names others.
pub(crate) const RESPONDER: u16 = 0;

const BATCH_NAME: &str = "job";

pub(crate) type Outcome = Result<Vec<u8>, QueryError>;

/// How a member sends queries.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Load {
    None,
    /// This many tasks, each of which sends a query when its previous one has ended.
    Tasks(usize),
    /// This many queries a second, whatever becomes of them.
    Rate(u32),
    /// This many queries at once, every second.
    Bursts(u32),
}

/// How long the responder's application takes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler {
    /// It reads a query only when it has responded to the previous one.
    Serial(Duration),
    Concurrent(Duration),
    /// It handles queries concurrently. Those of a batch take this long, give or take a fifth, and
    /// the others no time.
    SlowBatch(Duration),
}

impl Handler {
    fn time(self, name: &str, serial: u64) -> Duration {
        match self {
            Self::Serial(time) | Self::Concurrent(time) => time,
            Self::SlowBatch(time) if name == BATCH_NAME => {
                time * 4 / 5 + Random::new(salted(serial)).within(time * 2 / 5)
            }
            Self::SlowBatch(_) => Duration::ZERO,
        }
    }
}

/// What a member has seen since the report was last taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub(crate) answered: u64,
    pub(crate) failed: u64,
    pub(crate) quickest: Option<Duration>,
    pub(crate) slowest: Duration,
    pub(crate) suspicions: u64,
    pub(crate) events_sent: u64,
    pub(crate) events_received: u64,
}

impl Report {
    pub(crate) fn record(
        &mut self,
        now: Instant,
        (serial, start): (u64, Instant),
        result: Outcome,
    ) {
        let took = now.duration_since(start);
        self.quickest = Some(self.quickest.unwrap_or(took).min(took));
        self.slowest = self.slowest.max(took);
        match result {
            Ok(bytes) => {
                assert_eq!(bytes[..8], serial.to_le_bytes(), "another query's response");
                self.answered += 1;
            }
            Err(_) => self.failed += 1,
        }
    }
}

pub(crate) struct Member {
    pub(crate) foca: Node,
    pub(crate) meta: Meta<Id>,
    pub(crate) load: Load,
    /// The members to which the load goes in turn.
    pub(crate) responders: &'static [u16],
    pub(crate) timeout: Duration,
    pub(crate) handler: Handler,
    pub(crate) response_bytes: usize,
    pub(crate) report: Report,
    /// What has become of the queries of [`Member::send_batch`].
    pub(crate) batch_report: Report,
    /// More queries to the responder, beside the load.
    pub(crate) streams: Vec<Stream>,
    /// The result of a query that is not part of the load.
    pub(crate) other_result: Option<Outcome>,
    /// The payload of the next query. Its upper half is unique to this process.
    serial: u64,
    next_query: Instant,
    /// The payload and start of each pending query of the load, and of the batches.
    pending: BTreeMap<u32, (u64, Instant)>,
    batch: BTreeMap<u32, (u64, Instant)>,
    running: VecDeque<(Instant, UserQuery<Id>)>,
    /// A bit for each payload that has been delivered.
    delivered: BTreeMap<u64, u128>,
}

impl Member {
    pub(crate) fn new(
        id: Id,
        peers: &[Id],
        settings: MetaSettings,
        pause_tolerance: Duration,
        seed: u32,
        now: Instant,
    ) -> Self {
        let config = Config::lan().with(|config| {
            config.extensions = true;
            config.pause_tolerance = pause_tolerance;
        });
        let seed = salted(seed.into());
        let setup = Setup {
            identity: id,
            config: config.expect("valid"),
            codec: PostcardCodec,
            broadcasts: Policy::default(),
            envelope: Box::new(CheckedEnvelope::default()),
            seed,
        };
        let mut foca = Foca::new(setup, now).expect("valid");
        let peers = peers.iter().filter(|peer| **peer != id);
        foca.restore(now, peers.map(|peer| Record::alive(*peer)));
        Self {
            meta: Meta::new(settings, seed, now, &foca),
            foca,
            load: Load::None,
            responders: &[RESPONDER],
            timeout: millis(10_000),
            handler: Handler::Serial(Duration::ZERO),
            response_bytes: 16,
            report: Report::default(),
            batch_report: Report::default(),
            streams: Vec::new(),
            other_result: None,
            serial: seed << 32,
            next_query: now,
            pending: BTreeMap::new(),
            batch: BTreeMap::new(),
            running: VecDeque::new(),
            delivered: BTreeMap::new(),
        }
    }

    /// Runs the application.
    pub(crate) fn step(&mut self, now: Instant) {
        while let Some(event) = self.foca.poll_event() {
            self.meta.handle_event(now, &event, &self.foca);
            self.report.suspicions += u64::from(matches!(event, Event::MemberSuspect(_)));
        }
        while self.meta.poll_change().is_some() {}
        while self.meta.poll_user_event().is_some() {
            self.report.events_received += 1;
        }
        self.serve(now);
        while let Some((id, result)) = self.meta.poll_response() {
            if let Some(query) = self.pending.remove(&id) {
                self.report.record(now, query, result);
            } else if let Some(query) = self.batch.remove(&id) {
                self.batch_report.record(now, query, result);
            } else if let Some(stream) = self.streams.iter_mut().find(|it| it.is_pending(id)) {
                stream.on_result(now, id, result);
            } else {
                assert_eq!(self.other_result.replace(result), None);
            }
        }
        for stream in &mut self.streams {
            stream.step(now, &mut self.serial, &mut self.meta, &mut self.foca);
        }
        match self.load {
            Load::None => self.next_query = now,
            Load::Tasks(tasks) => (self.pending.len()..tasks).for_each(|_| self.query(now)),
            Load::Rate(rate) => {
                while self.next_query <= now {
                    self.next_query = self.next_query + millis(1_000) / rate;
                    self.query(now);
                }
            }
            Load::Bursts(count) => {
                while self.next_query <= now {
                    self.next_query = self.next_query + millis(1_000);
                    (0..count).for_each(|_| self.query(now));
                }
            }
        }
    }

    fn query(&mut self, now: Instant) {
        let to = self.responders[self.serial as usize % self.responders.len()];
        match self.send(now, to, "get", self.timeout) {
            Ok(id) => drop(self.pending.insert(id, (self.serial, now))),
            Err(_) => self.report.failed += 1,
        }
    }

    /// Sends `count` queries at once to the responder, beside the load.
    pub(crate) fn send_batch(&mut self, now: Instant, count: u64, timeout: Duration) {
        for _ in 0..count {
            let id = self
                .send(now, RESPONDER, BATCH_NAME, timeout)
                .expect("room");
            self.batch.insert(id, (self.serial, now));
        }
    }

    pub(crate) fn cancel_all(&mut self) {
        while let Some((id, _)) = self.pending.pop_first() {
            self.meta.cancel_query(id);
        }
    }

    fn send(
        &mut self,
        now: Instant,
        to: u16,
        name: &str,
        timeout: Duration,
    ) -> Result<u32, QueryError> {
        self.serial += 1;
        let request = (name, &self.serial.to_le_bytes()[..]);
        self.meta
            .query(now, &id_gen(to, 1), request, timeout, &mut self.foca)
    }

    fn serve(&mut self, now: Instant) {
        loop {
            while self.running.front().is_some_and(|(done, _)| *done <= now) {
                let (_, query) = self.running.pop_front().expect("a query");
                let request = Request::decode(&query.payload);
                let len = request.map_or(self.response_bytes, |request| request.response_bytes);
                let mut bytes = query.payload.clone();
                bytes.resize(len, 0);
                assert_eq!(self.meta.respond(&query, 0, &bytes, &self.foca), Ok(()));
            }
            if matches!(self.handler, Handler::Serial(_)) && !self.running.is_empty() {
                return;
            }
            let Some(query) = self.meta.poll_query(now) else {
                return;
            };
            let serial = u64::from_le_bytes(query.payload[..8].try_into().expect("eight bytes"));
            let bits = self.delivered.entry(serial / 128).or_default();
            assert_eq!(
                *bits >> (serial % 128) & 1,
                0,
                "a query was delivered twice"
            );
            *bits |= 1 << (serial % 128);
            let done = match Request::decode(&query.payload) {
                Some(request) => now + request.handler,
                None => now + self.handler.time(&query.name, serial),
            };
            let index = self.running.partition_point(|(other, _)| *other <= done);
            self.running.insert(index, (done, query));
        }
    }
}

impl Machine for Member {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        if self.foca.handle_datagram(now, datagram).is_ok() {
            self.meta.handle_extension(now, &mut self.foca);
        }
        self.step(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.foca.handle_timeout(now);
        self.meta.handle_timeout(now, &mut self.foca);
        self.step(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let sent = self.foca.poll_transmit(now, out);
        let sent = sent.map(|sent| (*sent.to, sent.len));
        sent.or_else(|| self.meta.poll_transmit(now, &mut self.foca, out))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let deadlines = [
            self.foca.poll_timeout(),
            self.meta.poll_timeout(),
            matches!(self.load, Load::Rate(_) | Load::Bursts(_)).then_some(self.next_query),
            self.running.front().map(|(done, _)| *done),
            self.streams.iter().map(Stream::due).min(),
        ];
        deadlines.into_iter().flatten().min()
    }
}
