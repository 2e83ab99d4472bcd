//! Simulation of tokio applications.

mod host;
mod panics;

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use foca_runtime::error::StartError;
use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec};
use foca_sim_network::Network;
use foca_sim_network::levels::DriverMachine;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::task::JoinHandle;

pub use host::Host;
use host::TICK;

/// How long [`Simulation::block_on`] waits, in virtual time.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The Unix time at the start: 2026-01-01 00:00 UTC. Like 1970-01-01 it is a Thursday, so that the
/// start is a multiple of a week too.
const START: Duration = Duration::from_secs(1_767_225_600);

/// Runs a tokio application on simulated hosts, in virtual time.
///
/// Each [`Host`] has a node and its own tokio runtime. Use it in a plain `#[test]`, as in the
/// [example](crate#testing-an-application), which also lists the limits.
///
/// [`now`](Network::now) starts at zero, which is 2026-01-01 00:00 UTC for the ticks of jobs.
///
/// It dereferences to a [`Network`], whose methods act on a host's node and tasks alike:
///
/// | method | effect on the tasks |
/// |---|---|
/// | [`run_for`](Network::run_for) | they run, and tokio's clock advances with the network's |
/// | [`remove`](Network::remove), [`kill`](Network::kill) | they are dropped with the host, and nothing more is sent |
/// | [`pause`](Network::pause), [`resume`](Network::resume) | they stop, and their timers fire late |
/// | [`jump_clock`](Network::jump_clock) | tokio's clock jumps too |
///
/// # Panics
///
/// If code on a host panics, so does the call that runs the simulation, even if the application
/// catches the panic. To detect this, the first host wraps the process's panic hook.
/// [`resume_unwind`](std::panic::resume_unwind) skips the hook, so use it to test how the
/// application handles a panic.
#[derive(Debug)]
pub struct Simulation {
    network: Network<Host>,
    rng: ChaCha8Rng,
    /// Shared with the hosts.
    step: Rc<Cell<Duration>>,
}

impl Simulation {
    /// Creates a simulation without hosts. `seed` seeds the network and every node.
    ///
    /// # Panics
    ///
    /// Panics inside a tokio runtime, because runtimes cannot be nested.
    #[must_use]
    #[track_caller]
    pub fn new(seed: u64) -> Self {
        assert!(
            tokio::runtime::Handle::try_current().is_err(),
            "a simulation has its own runtimes: use #[test] instead of #[tokio::test]"
        );
        Self {
            network: Network::new(seed),
            rng: ChaCha8Rng::seed_from_u64(seed),
            step: Rc::new(Cell::new(TICK)),
        }
    }

    /// Lets tokio's timers fire up to `step` late on all hosts, which makes long tests faster. The
    /// default is a millisecond, with which they are exact.
    ///
    /// The network and the nodes keep their exact times. A task that is woken by its node, by
    /// another task on its host, or by the test between two runs does not wait for the step.
    ///
    /// # Panics
    ///
    /// Panics unless `step` is a positive, whole number of milliseconds.
    #[doc(alias("tick_duration"))]
    #[track_caller]
    pub fn set_step(&mut self, step: Duration) {
        assert!(
            !step.is_zero() && step.subsec_nanos().is_multiple_of(1_000_000),
            "the step must be a positive, whole number of milliseconds, not {step:?}"
        );
        self.step.set(step);
    }

    /// Starts a host at `addr`, or restarts one that has crashed, and returns its node's handle.
    ///
    /// `configure` receives a configuration that has an identity and a random seed. Seed names
    /// resolve only if it sets a [`resolver`](NodeConfig::resolver), which takes no virtual time.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid.
    ///
    /// # Panics
    ///
    /// Panics if there is already a host at `addr`. A host remains after its node has left, until
    /// you [`remove`](Network::remove) it.
    pub fn start(
        &mut self,
        addr: SocketAddr,
        configure: impl FnOnce(NodeConfig) -> NodeConfig,
    ) -> Result<Handle, StartError> {
        // As in production, the generation counts milliseconds, so that a restart has a higher one.
        let now = self.network.now();
        let id = NodeId::new(addr, 1 + now.as_micros() / 1_000);
        let config = NodeConfig::new(id, PostcardCodec).random_seed(self.rng.next_u64());
        let config = configure(config.resolver(resolve_without_dns)).simulated(START);
        let driver = DriverMachine::start(config, now)?;

        let node = driver.handle().clone();
        let host = Host::new(driver, now, Rc::clone(&self.step), self.rng.next_u64());
        self.network.insert(addr, host);
        Ok(node)
    }

    /// Spawns `task` on the host at `addr`. The tasks that it spawns belong to that host too.
    ///
    /// # Panics
    ///
    /// Panics if there is no host at `addr`.
    #[track_caller]
    pub fn spawn<F>(&self, addr: SocketAddr, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let Some(host) = self.network.machine(&addr) else {
            panic!("no host at {addr}");
        };
        host.runtime.spawn(task)
    }

    /// Runs the simulation until `future` completes on the host at `addr`, and returns its output.
    /// This takes at least a millisecond of virtual time.
    ///
    /// # Panics
    ///
    /// Panics if there is no host at `addr`, or after 60 s of virtual time. For longer work, use
    /// [`spawn`](Self::spawn) and [`run_for`](Network::run_for).
    #[track_caller]
    pub fn block_on<F: Future>(&mut self, addr: SocketAddr, future: F) -> F::Output {
        let mut future = pin!(future);
        let deadline = self.network.now() + WAIT_MAX;
        self.wake_all();
        while self.network.now() < deadline {
            // The future is no task, so its host ticks every millisecond, whatever the step.
            self.network.run_for(Duration::ZERO);
            self.wake(addr);
            self.network.run_for(TICK);
            let poll = |host: &mut Host, now| host.poll(now, future.as_mut());
            match self.network.with(&addr, poll) {
                Some(Poll::Ready(output)) => return output,
                Some(Poll::Pending) => {}
                None => panic!("no host at {addr}"),
            }
        }
        panic!("the future on {addr} is still pending after {WAIT_MAX:?} of virtual time");
    }

    /// Makes all hosts tick within a millisecond, because the test may have spawned a task, woken
    /// one, or called a handle.
    fn wake_all(&mut self) {
        let addrs: Vec<_> = self.network.machines().map(|(addr, _)| *addr).collect();
        for addr in addrs {
            self.wake(addr);
        }
    }

    fn wake(&mut self, addr: SocketAddr) {
        let now = self.network.now() + self.network.clock_ahead(&addr);
        if self
            .network
            .machine(&addr)
            .is_some_and(|host| host.wake_after(now))
        {
            // This only makes the network read the new deadline. `with` would also send, perhaps
            // just before the test crashes the host or cuts it off.
            self.network.jump_clock(&addr, Duration::ZERO);
        }
    }
}

/// Replaces the system resolver, whose results are not reproducible.
fn resolve_without_dns(name: &str) -> io::Result<Vec<SocketAddr>> {
    let problem = "a simulation has no DNS: set a `resolver`";
    let unknown = |_| io::Error::new(io::ErrorKind::NotFound, problem);
    Ok(vec![name.parse().map_err(unknown)?])
}

impl Deref for Simulation {
    type Target = Network<Host>;

    fn deref(&self) -> &Network<Host> {
        &self.network
    }
}

impl DerefMut for Simulation {
    fn deref_mut(&mut self) -> &mut Network<Host> {
        // Every run starts here.
        self.wake_all();
        &mut self.network
    }
}
