//! A stream of similar queries, of which a caller can have several.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use foca_base::random::Random;
use foca_core::Instant;
use foca_core_support::{Id, Node, id_gen, seconds};
use foca_meta::Meta;

use crate::member::{Load, Outcome, RESPONDER, Report};

/// What the queries of a stream have in common.
#[derive(Clone, Debug)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// Whether each name ends with the query's serial number.
    pub(crate) has_id: bool,
    /// A rate is an average, with random gaps. Bursts repeat after each timeout.
    pub(crate) load: Load,
    pub(crate) handler: Range<Duration>,
    pub(crate) timeout: Range<Duration>,
    pub(crate) response_bytes: usize,
    /// The time after which the caller cancels a query.
    pub(crate) cancel_after: Option<Duration>,
}

impl Kind {
    pub(crate) fn new(
        name: &'static str,
        load: Load,
        handler: Duration,
        timeout: Duration,
    ) -> Self {
        Self {
            name,
            has_id: false,
            load,
            handler: handler..handler,
            timeout: timeout..timeout,
            response_bytes: 16,
            cancel_after: None,
        }
    }
}

/// The payload of a query, which tells the responder what to do.
pub(crate) struct Request {
    pub(crate) handler: Duration,
    pub(crate) response_bytes: usize,
}

impl Request {
    /// Returns `None` for a query that belongs to no stream.
    pub(crate) fn decode(payload: &[u8]) -> Option<Self> {
        let &[_, micros, bytes] = payload.as_chunks().0 else {
            return None;
        };
        Some(Self {
            handler: Duration::from_micros(u64::from_le_bytes(micros)),
            response_bytes: u64::from_le_bytes(bytes) as usize,
        })
    }

    fn encode(&self, serial: u64) -> Vec<u8> {
        let micros = self.handler.as_micros() as u64;
        let words = [serial, micros, self.response_bytes as u64];
        words.map(u64::to_le_bytes).concat()
    }
}

pub(crate) struct Stream {
    kind: Kind,
    /// The report covers the queries that start in this time.
    measured: Range<Instant>,
    pub(crate) report: Report,
    random: Random,
    next_query: Instant,
    /// The serial number and start of each pending query, oldest first.
    pending: BTreeMap<u32, (u64, Instant)>,
}

impl Stream {
    pub(crate) fn new(kind: Kind, measured: Range<Instant>, seed: u64, now: Instant) -> Self {
        let mut random = Random::new(seed);
        Self {
            kind,
            measured,
            report: Report::default(),
            next_query: now + random.within(seconds(1) / 10),
            random,
            pending: BTreeMap::new(),
        }
    }

    /// Returns whether the report is final.
    pub(crate) fn is_measured(&self, now: Instant) -> bool {
        let oldest = self.pending.values().next();
        oldest.map_or(now, |(_, start)| *start) >= self.measured.end
    }

    pub(crate) fn is_pending(&self, id: u32) -> bool {
        self.pending.contains_key(&id)
    }

    pub(crate) fn on_result(&mut self, now: Instant, id: u32, result: Outcome) {
        let query = self.pending.remove(&id).expect("a pending query");
        if self.measured.contains(&query.1) {
            self.report.record(now, query, result);
        }
    }

    fn next_cancellation(&self) -> Option<Instant> {
        Some(self.pending.values().next()?.1 + self.kind.cancel_after?)
    }

    pub(crate) fn due(&self) -> Instant {
        let cancellation = self.next_cancellation().unwrap_or(Instant::MAX);
        cancellation.min(self.next_query)
    }

    /// Cancels and sends the queries that are due. `serial` counts all queries of the member.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        serial: &mut u64,
        meta: &mut Meta<Id>,
        foca: &mut Node,
    ) {
        while self.next_cancellation().is_some_and(|due| due <= now) {
            meta.cancel_query(self.pending.pop_first().expect("a query").0);
        }
        for _ in 0..self.take_due(now) {
            *serial += 1;
            let name = if self.kind.has_id {
                format!("{}-{serial:x}", self.kind.name)
            } else {
                self.kind.name.to_owned()
            };
            let request = Request {
                handler: draw(&mut self.random, &self.kind.handler),
                response_bytes: self.kind.response_bytes,
            };
            let (to, payload) = (id_gen(RESPONDER, 1), request.encode(*serial));
            let timeout = draw(&mut self.random, &self.kind.timeout);
            match meta.query(now, &to, (&name, &payload), timeout, foca) {
                Ok(id) => drop(self.pending.insert(id, (*serial, now))),
                Err(_) => self.report.failed += u64::from(self.measured.contains(&now)),
            }
        }
    }

    /// Returns the number of queries to send now.
    fn take_due(&mut self, now: Instant) -> usize {
        let (count, gap) = match self.kind.load {
            Load::Tasks(tasks) => (tasks - self.pending.len(), seconds(1)),
            _ if now < self.next_query => return 0,
            Load::None => (0, seconds(1)),
            Load::Rate(rate) => (1, self.random.within(seconds(2) / rate)),
            Load::Bursts(count) => (count as usize, self.kind.timeout.end),
        };
        self.next_query = now + gap + Duration::from_micros(1);
        count
    }
}

fn draw(random: &mut Random, range: &Range<Duration>) -> Duration {
    range.start + random.within(range.end - range.start)
}
