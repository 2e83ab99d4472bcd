//! The bind, advertised and seed addresses of `join`.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use foca_runtime_tokio::error::{AddressError, AdvertisedError};
use foca_runtime_tokio::{Addresses, Seed};
use pyo3::exceptions::{PyTimeoutError, PyValueError};
use pyo3::prelude::*;
use tracing::Dispatch;
use tracing::dispatcher::with_default;

use crate::log::Log;

/// Interval at which Python's signal handlers run while `join` waits for a network route to a seed.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn parse(addr: &str, advertise: Option<&str>, seeds: &[String]) -> PyResult<Addresses> {
    let invalid = |prefix: &'static str| {
        move |error| {
            let AddressError::Invalid { text, problem } = error else {
                return exception(error);
            };
            PyValueError::new_err(format!("{prefix}{text:?}: {problem}"))
        }
    };
    let addresses = Addresses::new().bind(addr).map_err(invalid("addr="))?;
    let addresses = addresses.seeds(seeds).map_err(invalid("seed "))?;
    match advertise {
        Some(text) => addresses.advertise(text).map_err(invalid("advertise=")),
        None => Ok(addresses),
    }
}

/// Parses seeds for a running node that advertises `own`.
pub(crate) fn seeds(texts: &[String], own: SocketAddr) -> PyResult<Vec<Seed>> {
    let parse = |text: &String| {
        Seed::with_default_port(text)
            .and_then(|seed| seed.check(own).map(|()| seed))
            .map_err(|error| PyValueError::new_err(format!("seed {text:?}: {error}")))
    };
    texts.iter().map(parse).collect()
}

/// Returns the address to advertise. This may wait for a network route to a seed; meanwhile other
/// Python threads and signal handlers run, and warnings are logged.
pub(crate) fn advertised(
    py: Python<'_>,
    addresses: &Addresses,
    bound: SocketAddr,
    log: &Log,
    to_log: &Dispatch,
) -> PyResult<SocketAddr> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut cx = Context::from_waker(&waker);
    let mut detection = pin!(addresses.advertised(bound));
    loop {
        if let Poll::Ready(addr) = with_default(to_log, || detection.as_mut().poll(&mut cx)) {
            return addr.map_err(exception);
        }
        log.forward(py)?;
        py.detach(|| thread::park_timeout(SIGNAL_INTERVAL));
        py.check_signals()?;
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub(crate) fn exception(error: AddressError) -> PyErr {
    let hint = "set advertise= to an address, interface or subnet that peers can reach";
    match error {
        AddressError::Invalid { .. } | AddressError::Seed { .. } => {
            PyValueError::new_err(error.to_string())
        }
        AddressError::Advertised(AdvertisedError::Family { .. }) => {
            PyValueError::new_err(format!("{error}: both must be IPv4, or both IPv6"))
        }
        AddressError::NoRoute { .. } => {
            PyTimeoutError::new_err(format!("{error}; to wait longer, raise join_timeout"))
        }
        AddressError::Interfaces(error) => error.into(),
        AddressError::Advertised(_)
        | AddressError::Ambiguous(_)
        | AddressError::NoMatch { .. }
        | _ => PyValueError::new_err(format!("{error}: {hint}")),
    }
}
