//! A member on a thread of its own.

use std::fs::File;
use std::io;
use std::net::UdpSocket;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use foca_runtime_tokio::{
    Handle, MetaError, NodeConfig, NodeId, PostcardCodec, Reading, Status, TokioIo, View,
    hear_refusals, spawn,
};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tracing::Dispatch;
use tracing::dispatcher::with_default;

use crate::EndedError;
use crate::arguments::{self, os_error, seconds};
use crate::discovery::{DiscoveryDir, Registration};
use crate::election::Election;
use crate::lifecycle::Lifecycle;
use crate::listener::Listener;
use crate::log::Log;
use crate::member::{Meta, RawMember, has, raw_member};
use crate::messages::{self, Events, PendingQuery, Queries, Text};
use crate::ready::Ready;
use crate::ring::Ring;

const DEFUNCT: &str =
    "this member was declared down for good: another one uses its address, or pretends to";

/// A running member. It does not end with this object: see `begin_leave`.
#[pyclass(frozen, module = "foca_cluster._native")]
pub(crate) struct Node {
    handle: Handle,
    /// The address that other members use.
    #[pyo3(get)]
    addr: String,
    /// Device and inode of its socket and of its file in the folder. A forked process has copies of both.
    #[pyo3(get)]
    files: Vec<(u64, u64)>,
    /// Its warnings.
    #[pyo3(get)]
    log: Py<Log>,
    lifecycle: Arc<Lifecycle>,
}

impl Node {
    /// A view that is frozen raises an error, so that it is not used by mistake.
    fn view(&self) -> PyResult<View> {
        self.lifecycle.check_process()?;
        match self.lifecycle.failure.get() {
            Some(Some(failure)) => Err(EndedError::new_err(failure.clone())),
            _ => Ok(self.handle.view()),
        }
    }
}

#[pymethods]
impl Node {
    #[new]
    #[expect(clippy::too_many_arguments, reason = "those of `join`")]
    fn new(
        py: Python<'_>,
        addr: &str,
        seeds: Vec<String>,
        folder: Option<PathBuf>,
        cluster: Option<&str>,
        sealing: (Option<&str>, Option<&str>),
        advertise: Option<&str>,
        profile: &str,
        about: (Option<&str>, Option<Meta>),
        waits: (f64, f64),
        random_seed: u64,
    ) -> PyResult<Self> {
        let advertise = advertise.map(|text| arguments::addr("advertise", text));
        let config = arguments::profile(profile)?;
        let socket = arguments::bind(py, arguments::addr("addr", addr)?)?;
        hear_refusals(&socket);
        let bound = socket.local_addr()?;
        let addr = arguments::advertised(bound, advertise.transpose()?)?;
        let mut node = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
            .config(config)
            .join_through(arguments::seeds(&seeds, bound)?)
            .patience(seconds("join_timeout", waits.0)?)
            .keep_gone(seconds("retain_departed", waits.1)?)
            .random_seed(random_seed)
            // Events are not read.
            .events_max(1);
        if let Some(name) = cluster {
            node = node.cluster(arguments::cluster(name)?);
        }
        if let (_, Some(meta)) = about {
            node = node.tags(meta);
        }
        if let (Some(name), _) = about {
            node = node.name(name);
        }
        if let (_, Some(plaintext)) = sealing {
            node = node.plaintext(arguments::plaintext(plaintext)?);
        }
        if let (Some(secret), _) = sealing {
            node = node.secret(secret);
        }
        let mut files = vec![device_and_inode(socket.try_clone()?)?];
        let mut registration = None;
        if let Some(path) = folder {
            let raised = |error| os_error(py, error, &path.display().to_string());
            let folder = DiscoveryDir::open(&path).map_err(raised)?;
            let own = folder.enter(addr).map_err(raised)?;
            node = folder.join(addr, node).map_err(raised)?;
            files.push(device_and_inode(own.lock.try_clone()?)?);
            registration = Some(own);
        }
        let (log, to_log) = Log::new()?;
        let started = start(socket, registration, node, to_log);
        let (handle, lifecycle) = started.map_err(arguments::start_error)?;
        Ok(Self {
            handle,
            addr: addr.to_string(),
            files,
            log: Py::new(py, log)?,
            lifecycle,
        })
    }

    #[getter]
    fn has_ended(&self) -> PyResult<bool> {
        self.lifecycle.check_process()?;
        Ok(self.handle.has_ended())
    }

    /// All active members, in the order of their addresses.
    fn members(&self) -> PyResult<Vec<RawMember>> {
        Ok(self.view()?.iter().map(raw_member).collect())
    }

    /// The members that went and are still kept, in the order of their addresses.
    fn gone(&self) -> PyResult<Vec<RawMember>> {
        Ok(self.view()?.gone().map(raw_member).collect())
    }

    fn ready(&self) -> PyResult<Ready> {
        Ready::new(self.handle.clone(), &self.lifecycle)
    }

    #[getter]
    fn not_ready(&self) -> PyResult<Option<String>> {
        self.lifecycle.check_process()?;
        let failure = self.lifecycle.failure.get().cloned().flatten();
        Ok(failure.or_else(|| self.handle.not_ready()))
    }

    #[getter]
    fn unanswered(&self) -> PyResult<Option<String>> {
        self.lifecycle.check_process()?;
        Ok(self.handle.unanswered())
    }

    /// Divides keys among the members with these tags.
    fn ring(&self, tags: Meta) -> PyResult<Ring> {
        Ok(Ring(self.view()?.ring(|member| has(member, &tags))))
    }

    fn election(&self, tags: Meta, quorum: usize) -> PyResult<Election> {
        self.lifecycle.check_process()?;
        Ok(Election::new(&self.handle, &self.lifecycle, tags, quorum))
    }

    /// The token of this member while it leads those with these tags.
    fn leading(&self, tags: Meta) -> PyResult<Option<u64>> {
        self.lifecycle.check_process()?;
        Ok(self.handle.leading(|member| has(member, &tags)))
    }

    fn step_down(&self) -> PyResult<()> {
        self.lifecycle.check_process()?;
        self.handle.step_down();
        Ok(())
    }

    fn set_meta(&self, meta: Meta) -> PyResult<()> {
        self.lifecycle.check_process()?;
        let set = self.handle.set_tags(meta);
        set.map_err(|problem| match problem == MetaError::Stopped {
            true => EndedError::new_err(problem.to_string()),
            false => PyValueError::new_err(format!("meta: {problem}")),
        })
    }

    fn listen(&self) -> PyResult<Listener> {
        self.lifecycle.check_process()?;
        Listener::new(&self.handle, &self.lifecycle)
    }

    fn send_event(&self, name: String, payload: Text) -> PyResult<()> {
        self.lifecycle.check_process()?;
        messages::send_event(&self.handle, name, payload.bytes())
    }

    fn events(&self) -> PyResult<Events> {
        self.lifecycle.check_process()?;
        Events::new(&self.handle, &self.lifecycle)
    }

    fn queries(&self) -> PyResult<Queries> {
        self.lifecycle.check_process()?;
        Queries::new(&self.handle, &self.lifecycle)
    }

    /// Asks the member at this address.
    fn query(
        &self,
        addr: &str,
        name: String,
        payload: Text,
        timeout: f64,
    ) -> PyResult<PendingQuery> {
        let addr = arguments::addr("member", addr)?;
        let within = seconds("timeout", timeout)?;
        let id = self.view()?.get(&addr).map(|member| member.id);
        let question = (name, payload.bytes());
        PendingQuery::new(&self.handle, &self.lifecycle, id, question, within)
    }

    /// Makes the member say goodbye and end within this time, without waiting for it. Does nothing
    /// in a forked process.
    fn begin_leave(&self, timeout: f64) -> PyResult<()> {
        let within = seconds("timeout", timeout)?;
        if self.lifecycle.is_here() {
            // It shuts down even if the future is dropped after one poll.
            let _ =
                pin!(self.handle.shut_down(within)).poll(&mut Context::from_waker(Waker::noop()));
        }
        Ok(())
    }

    /// Whether the member has ended with a complete graceful leave.
    #[getter]
    fn has_left_cleanly(&self) -> bool {
        if !self.lifecycle.is_here() || !self.handle.has_ended() {
            return false;
        }
        // After the end this only reports the outcome.
        let leave = pin!(self.handle.leave_gracefully(Duration::ZERO));
        let outcome = leave.poll(&mut Context::from_waker(Waker::noop()));
        outcome == Poll::Ready(Ok(())) && self.lifecycle.failure().is_none()
    }

    /// All counters and members, in the text format of Prometheus.
    fn prometheus(&self) -> PyResult<String> {
        self.lifecycle.check_process()?;
        Ok(self.handle.prometheus())
    }

    /// All counters, by name.
    fn stats(&self) -> PyResult<Vec<(String, Number)>> {
        self.lifecycle.check_process()?;
        let (protocol, driver) = (self.handle.stats(), self.handle.driver_stats());
        let metrics = protocol.iter().chain(driver.iter());
        // Events are not read, so they are always counted as lost.
        let metrics = metrics.filter(|metric| metric.name != "events_lost");
        // Some names are the same.
        let of_meta = self.handle.meta_stats();
        let of_meta = of_meta.iter().map(|metric| ("meta_", metric));
        let named = metrics.map(|metric| ("", metric)).chain(of_meta);
        let named = named.map(|(prefix, metric)| {
            let name = match metric.kind {
                Some(kind) => format!("{prefix}{}_{kind}", metric.name),
                None => format!("{prefix}{}", metric.name),
            };
            let value = match metric.value {
                Reading::Gauge(value) => Number::Real(value),
                Reading::Count(count) => Number::Whole(count),
                _ => Number::Real(f64::NAN),
            };
            (name, value)
        });
        Ok(named.collect())
    }
}

#[derive(IntoPyObject)]
enum Number {
    Whole(u64),
    Real(f64),
}

fn device_and_inode(file: impl Into<OwnedFd>) -> io::Result<(u64, u64)> {
    let found = File::from(file.into()).metadata()?;
    Ok((found.dev(), found.ino()))
}

/// Starts a member on a thread and a runtime of its own.
fn start(
    socket: UdpSocket,
    registration: Option<Registration>,
    node: NodeConfig<NodeId, PostcardCodec>,
    log: Dispatch,
) -> io::Result<(Handle, Arc<Lifecycle>)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (handle, driver) = {
        let _context = runtime.enter();
        with_default(&log, || spawn(TokioIo::new(socket)?, node))?
    };
    let lifecycle = Arc::new(Lifecycle::new());
    let (own_handle, own_lifecycle) = (handle.clone(), Arc::clone(&lifecycle));
    let thread = thread::Builder::new().name("foca".to_owned());
    thread.spawn(move || {
        let failure = with_default(&log, || run(&runtime, &own_handle, driver, registration));
        let _ = own_lifecycle.failure.set(failure);
    })?;
    Ok((handle, lifecycle))
}

/// Runs the member until it has left or failed. Returns the reason of a failure.
fn run(
    runtime: &Runtime,
    handle: &Handle,
    driver: JoinHandle<io::Result<()>>,
    registration: Option<Registration>,
) -> Option<String> {
    runtime.block_on(async {
        // Returns an error as soon as this member is no longer active.
        let _ = handle.wait_until(|_| false).await;
        // Before the port is free, which a stranger may get.
        drop(registration);
        let is_defunct = handle.status() == Status::Defunct;
        if is_defunct {
            handle.stop();
        }
        match driver.await {
            Ok(Ok(())) => is_defunct.then(|| DEFUNCT.to_owned()),
            Ok(Err(error)) => Some(format!("the socket failed: {error}")),
            Err(error) => Some(format!("the member failed: {error}")),
        }
    })
}
