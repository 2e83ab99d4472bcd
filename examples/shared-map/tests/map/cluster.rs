// SPDX-License-Identifier: CC0-1.0
//! A simulated cluster with encryption, in which every member has the map.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use foca_runtime::crypto::{ClusterTag, SealedEnvelope, SealingKey};
use foca_runtime::{Change, GoneReason, NodeConfig, NodeId, PostcardCodec};
use foca_sim::levels::DriverMachine;
use foca_sim::{Access, Link, Network};
use shared_map::{DEFAULT_BYTES_PER_SECOND, Map, Settings};
use tracing_subscriber::filter::LevelFilter;

use crate::host::Host;

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub fn addr(host: usize) -> SocketAddr {
    ([10, 0, 0, host as u8 + 1], 7946).into()
}

fn key(number: usize) -> String {
    format!("entry-of-the-size-of-a-uuid-{number:08}")
}

/// Returns a link with a round trip of about 2.5 ms more than `round_trip_millis`.
pub fn link(loss_percent: u32, round_trip_millis: u64) -> Link {
    let (lan, delay) = (
        Link::default(),
        Duration::from_millis(round_trip_millis / 2),
    );
    Link {
        loss_per_million: loss_percent * 10_000,
        latency: *lan.latency.start() + delay..=*lan.latency.end() + delay,
        ..lan
    }
}

thread_local! {
    static WARNINGS: RefCell<String> = const { RefCell::new(String::new()) };
}

struct WarningWriter;

impl io::Write for WarningWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        WARNINGS.with_borrow_mut(|log| log.push_str(&String::from_utf8_lossy(line)));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the warnings that this thread has logged since the previous call.
pub fn take_warnings() -> String {
    WARNINGS.take()
}

pub struct Cluster {
    pub net: Network<Host>,
    pub rng: Rng,
    /// The settings and the rate of the members that start from now on.
    pub settings: Settings,
    pub rate: u32,
    /// How often a member has declared a peer down.
    pub downs: Rc<Cell<u32>>,
    /// How many entries [`Self::write`] has added.
    written: usize,
    /// How many of them were found everywhere since the latest start, and need no further check.
    found: Cell<usize>,
}

impl Cluster {
    pub fn new(seed: u64, link: Link) -> Self {
        let log = tracing_subscriber::fmt().with_max_level(LevelFilter::WARN);
        let _ = log
            .with_ansi(false)
            .with_writer(|| WarningWriter)
            .try_init();
        take_warnings();
        let mut net = Network::new(seed).with_link(link);
        net.count_headers(28);
        net.omit_payloads_from_trace();
        Self {
            net,
            rng: Rng::with_seed(seed),
            settings: Settings::default(),
            rate: DEFAULT_BYTES_PER_SECOND,
            downs: Rc::default(),
            written: 0,
            found: Cell::new(0),
        }
    }

    pub fn lan() -> Self {
        Self::new(1, Link::default())
    }

    pub fn with_members(mut self, members: usize) -> Self {
        (0..members).for_each(|host| self.start(host));
        self.net.run_for(secs(20));
        self
    }

    /// Starts a member. The first three are the seeds.
    pub fn start(&mut self, host: usize) {
        let now = self.net.now();
        let key = SealingKey::new(&[7; 32], ClusterTag::from_name("test"));
        let minute = (now.as_micros() / 60_000_000) as u32;
        let nonce = std::array::from_fn(|_| self.rng.u8(..));
        let envelope = SealedEnvelope::new([key], now, minute, nonce).expect("one key");
        let id = NodeId::new(addr(host), 1 + now.as_micros() / 1_000);
        let config = NodeConfig::new(id, PostcardCodec)
            .envelope(envelope)
            .receive_meta(true)
            .seeds((0..3).map(addr))
            .random_seed(self.rng.u64(..));

        let driver = DriverMachine::start(config, now).expect("a valid configuration");
        let mut process = Host::new(driver, now, self.rate, self.settings.clone());
        let (mut updates, downs) = (process.node.watch(), Rc::clone(&self.downs));
        process.spawn(async move {
            while let Some(update) = updates.next().await {
                let is_down =
                    |change: &&Change| matches!(change, Change::Gone(_, GoneReason::Down));
                downs.set(downs.get() + update.changes.iter().filter(is_down).count() as u32);
            }
        });

        self.found.set(0);
        self.net.insert(addr(host), process);
    }

    /// Runs a command in a member's process.
    pub fn at<R>(&mut self, host: usize, command: impl FnOnce(&mut Host) -> R) -> R {
        let result = self.net.with(&addr(host), |process, now| {
            process.set_now(now);
            command(process)
        });
        result.expect("the member runs")
    }

    /// Runs a future in a member's process, for at most ten minutes.
    pub fn block_on<T: 'static>(
        &mut self,
        host: usize,
        future: impl Future<Output = T> + 'static,
    ) -> T {
        let output = Rc::new(RefCell::new(None));
        let slot = Rc::clone(&output);
        self.at(host, |process| {
            process.spawn(async move { drop(slot.replace(Some(future.await))) })
        });
        self.until(secs(600), |_| output.borrow().is_some());
        output.take().expect("the future has completed")
    }

    pub fn synced(&mut self, host: usize) -> Result<(), shared_map::Error> {
        let map = self.map(host);
        self.block_on(host, async move { map.synced().await })
    }

    pub fn map(&mut self, host: usize) -> Map {
        self.at(host, |process| process.map.clone())
    }

    /// Adds entries with a key of 36 bytes and a random value of 300.
    pub fn write(&mut self, host: usize, count: usize) {
        let numbers = self.written..self.written + count;
        self.written += count;
        self.at(host, |process| {
            for number in numbers {
                let mut value = [0; 300];
                Rng::with_seed(number as u64).fill(&mut value);
                process
                    .map
                    .insert(&key(number), value)
                    .expect("there is room");
            }
        });
    }

    /// Runs for half a second, in which `hosts` together overwrite 250 of `keys` random keys.
    pub fn write_steadily(&mut self, hosts: &[usize], keys: u32) {
        for &host in hosts.iter().cycle().take(10) {
            let map = self.map(host);
            for _ in 0..25 {
                let key = format!("steady/{}", self.rng.u32(..keys));
                let value = self.rng.u64(..).to_le_bytes();
                map.insert(&key, value).expect("there is room");
            }
            // This lets the process send the writes.
            self.at(host, |_| ());
            self.net.run_for(Duration::from_millis(50));
        }
    }

    /// Returns whether every member has all entries from [`Self::write`].
    pub fn is_complete(&self) -> bool {
        let has = |key: String| {
            self.net
                .machines()
                .all(|(_, it)| it.map.get(&key).is_some())
        };
        let missing = (self.found.get()..self.written).find(|number| !has(key(*number)));
        self.found.set(missing.unwrap_or(self.written));
        missing.is_none()
    }

    /// Runs until `is_done`, and returns how long that took, to within 2 %. Panics after `limit`.
    #[track_caller]
    pub fn until(&mut self, limit: Duration, mut is_done: impl FnMut(&Self) -> bool) -> Duration {
        let mut waited = Duration::ZERO;
        while !is_done(self) {
            assert!(waited < limit, "timed out:\n{}", take_warnings());
            let step = Duration::from_millis(1).max(waited / 50);
            self.net.run_for(step);
            waited += step;
        }
        waited
    }

    /// Separates the members below `first` from the others.
    pub fn split(&mut self, first: usize) {
        let side = move |member: &SocketAddr| *member < addr(first);
        self.net.partition(move |from, to| side(from) != side(to));
    }

    /// Starts members on uplinks of `kbits` per second, with half of that as their rate.
    pub fn on_uplinks(seed: u64, members: usize, kbits: u32) -> Self {
        Self::on_uplinks_with_rate(seed, members, kbits, kbits * 125 / 2)
    }

    pub fn on_uplinks_with_rate(seed: u64, members: usize, kbits: u32, rate: u32) -> Self {
        let mut cluster = Self::new(seed, link(0, 10));
        cluster.rate = rate;
        // One more for a newcomer.
        for host in 0..=members {
            let access = Access {
                bytes_per_second_out: NonZeroU32::new(kbits * 125),
                ..Access::default()
            };
            cluster.net.set_access(&addr(host), access);
        }
        cluster.with_members(members)
    }

    /// Runs until the map is complete, while five members send ordinary queries with a timeout of
    /// one second. Returns the seconds that it took, and the percentage of those that failed.
    pub fn complete_beside_queries(&mut self) -> (u32, f64) {
        let (mut seconds, failed) = (0, Rc::new(Cell::new(0)));
        while !self.is_complete() {
            assert!(seconds < 900, "timed out:\n{}", take_warnings());
            for host in 0..5 {
                let to = self.at((host + 1) % 5, |peer| peer.node.identity());
                let failed = Rc::clone(&failed);
                self.at(host, |process| {
                    let node = process.node.clone();
                    process.spawn(async move {
                        let response = node.query(&to, "other", b"", secs(1)).await;
                        failed.set(failed.get() + u32::from(response.is_err()));
                    });
                });
            }
            self.net.run_for(secs(1));
            seconds += 1;
        }
        // A false suspicion needs time to become a Down.
        self.net.run_for(secs(30));
        let percent = f64::from(100 * failed.get()) / f64::from(5 * seconds);
        (seconds, percent)
    }
}
