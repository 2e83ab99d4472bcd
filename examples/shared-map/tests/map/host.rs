// SPDX-License-Identifier: CC0-1.0
//! A simulated process: a driver, an executor for the application's tasks, and a clock.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Wake, Waker};
use std::time::{self, Duration, SystemTime, UNIX_EPOCH};

use foca_runtime::Handle;
use foca_runtime::io::Instant;
use foca_sim::Machine;
use foca_sim::levels::DriverMachine;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use shared_map::{Clock, LargeQueries, Map, Settings};
use tokio::sync::oneshot;

/// The wall clock at the start of a simulation, in milliseconds.
const EPOCH: u64 = 1_800_000_000_000;

struct Time {
    origin: time::Instant,
    now: Instant,
    skew_millis: i64,
    timers: BTreeMap<Instant, Vec<oneshot::Sender<()>>>,
}

#[derive(Clone)]
pub struct VirtualClock(Arc<Mutex<Time>>);

impl VirtualClock {
    fn lock(&self) -> MutexGuard<'_, Time> {
        self.0.lock().expect("not poisoned")
    }

    /// Moves the wall clock.
    pub fn step(&self, millis: i64) {
        self.lock().skew_millis += millis;
    }

    pub fn millis(&self) -> u64 {
        let time = self.lock();
        (EPOCH + time.now.as_micros() / 1_000).saturating_add_signed(time.skew_millis)
    }
}

impl Clock for VirtualClock {
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let (timer, fired) = oneshot::channel();
        let mut time = self.lock();
        let deadline = time.now + duration;
        time.timers.entry(deadline).or_default().push(timer);
        fired.map(drop).boxed()
    }

    fn now(&self) -> time::Instant {
        let time = self.lock();
        time.origin + Duration::from_micros(time.now.as_micros())
    }

    fn wall(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.millis())
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub struct Host {
    pub node: Handle,
    pub large: Arc<LargeQueries>,
    pub map: Map,
    pub clock: VirtualClock,
    driver: DriverMachine,
    tasks: Vec<LocalBoxFuture<'static, ()>>,
    woken: Arc<Woken>,
}

impl Host {
    /// Starts the map "test". Other queries get their payload's length and checksum, and those
    /// called "large" are assembled first.
    pub fn new(driver: DriverMachine, now: Instant, rate: u32, settings: Settings) -> Self {
        let clock = VirtualClock(Arc::new(Mutex::new(Time {
            origin: time::Instant::now(),
            now,
            skew_millis: 0,
            timers: BTreeMap::new(),
        })));
        let node = driver.handle().clone();
        let mut queries = node.queries();
        let large = LargeQueries::new(&node, clock.clone(), rate);
        let (map, task) = Map::start(&large, "test", settings).expect("a valid tag");
        let mut host = Self {
            node,
            large: Arc::clone(&large),
            map: map.clone(),
            clock,
            driver,
            tasks: Vec::new(),
            woken: Arc::new(Woken(true.into())),
        };
        host.spawn(task);
        host.spawn(async move {
            while let Some(query) = queries.next().await {
                let query = match map.handle(query) {
                    Some(part) if part.name == "large" => large.assemble(part).await,
                    other => other,
                };
                if let Some(query) = query {
                    let response = summary(&query.payload);
                    query.respond(response).expect("a short response");
                }
            }
        });
        host
    }

    /// Adds a task. Later ones are polled first, so a second stream of queries gets them all.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + 'static) {
        self.tasks.insert(0, task.boxed_local());
        self.woken.0.store(true, Ordering::Relaxed);
    }

    pub fn set_now(&mut self, now: Instant) {
        self.driver.command(now, |_| ());
        let mut time = self.clock.lock();
        time.now = now;
        // Dropping a timer fires it.
        while let Some(timer) = time.timers.first_entry().filter(|it| *it.key() <= now) {
            timer.remove();
        }
    }
}

pub fn summary(payload: &[u8]) -> Vec<u8> {
    let checksum = siphasher::sip::SipHasher13::new().hash(payload);
    format!("{} {checksum}", payload.len()).into()
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_datagram(now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_refused(now, datagram);
    }

    fn reads_on(&self) -> bool {
        self.driver.reads_on()
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.driver.poll_timeout().is_some_and(|at| at <= now) {
            self.driver.handle_timeout(now);
        }
        self.set_now(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        self.set_now(now);
        loop {
            let sent = self.driver.poll_transmit(now, out);
            if sent.is_some() || !self.woken.0.swap(false, Ordering::Relaxed) {
                return sent;
            }
            let waker = Waker::from(Arc::clone(&self.woken));
            let mut cx = Context::from_waker(&waker);
            self.tasks
                .retain_mut(|task| task.poll_unpin(&mut cx).is_pending());
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let timer = self.clock.lock().timers.keys().next().copied();
        self.driver.poll_timeout().into_iter().chain(timer).min()
    }
}
