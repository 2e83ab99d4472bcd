//! Validation of the arguments of `join`, and conversion of errors to Python exceptions.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use foca_runtime_tokio::{AdvertisedError, Config, Plaintext, Seed, StartError};
use pyo3::exceptions::{PyOSError, PyValueError};
use pyo3::prelude::*;

pub(crate) fn addr(argument: &str, text: &str) -> PyResult<SocketAddr> {
    text.parse().map_err(|_| {
        PyValueError::new_err(format!(
            "{argument}={text:?}: expected IP:PORT, such as 127.0.0.1:7000 or [::1]:7000"
        ))
    })
}

/// Returns the address to advertise to peers.
pub(crate) fn advertised(bound: SocketAddr, advertise: Option<SocketAddr>) -> PyResult<SocketAddr> {
    foca_runtime_tokio::advertised(bound, advertise).map_err(|error| {
        let hint = match error {
            AdvertisedError::Family { .. } => "both must be IPv4, or both IPv6",
            AdvertisedError::Unusable { .. } | _ => {
                "set advertise=\"IP:PORT\" to an address that peers can reach"
            }
        };
        PyValueError::new_err(format!("{error}: {hint}"))
    })
}

pub(crate) fn seeds(texts: &[String], bound: SocketAddr) -> PyResult<Vec<Seed>> {
    let seed = |text: &String| {
        let seed = text.parse();
        let seed = seed.and_then(|seed: Seed| seed.check(bound).map(|()| seed));
        seed.map_err(|error| PyValueError::new_err(format!("seed {text:?}: {error}")))
    };
    texts.iter().map(seed).collect()
}

pub(crate) fn cluster(name: &str) -> PyResult<&str> {
    if name.is_empty() {
        return Err(PyValueError::new_err(
            "cluster must have a name, or be None",
        ));
    }
    Ok(name)
}

/// Converts a startup error. An invalid secret or invalid metadata becomes a `ValueError`.
pub(crate) fn start_error(error: io::Error) -> PyErr {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    match cause {
        Some(StartError::Secret(problem)) => PyValueError::new_err(format!("secret: {problem}")),
        Some(StartError::Meta(problem)) => PyValueError::new_err(format!("meta: {problem}")),
        _ => error.into(),
    }
}

pub(crate) fn profile(name: &str) -> PyResult<Config> {
    match name {
        "lan" => Ok(Config::lan()),
        "wan" => Ok(Config::wan()),
        "local" => Ok(Config::local()),
        _ => Err(PyValueError::new_err(format!(
            "profile must be \"lan\", \"wan\" or \"local\", not {name:?}"
        ))),
    }
}

pub(crate) fn plaintext(name: &str) -> PyResult<Plaintext> {
    match name {
        "send" => Ok(Plaintext::Send),
        "accept" => Ok(Plaintext::Accept),
        _ => Err(PyValueError::new_err(format!(
            "plaintext must be \"send\" or \"accept\", not {name:?}"
        ))),
    }
}

pub(crate) fn seconds(argument: &str, time: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(time).map_err(|_| {
        PyValueError::new_err(format!(
            "{argument} must be a number of seconds, not {time}"
        ))
    })
}

/// Converts an I/O error to an `OSError` with `errno` and `filename` set.
pub(crate) fn os_error(py: Python<'_>, error: io::Error, name: &str) -> PyErr {
    let Some(code) = error.raw_os_error() else {
        return error.into();
    };
    let os = py.import("os");
    match os.and_then(|os| os.call_method1("strerror", (code,))) {
        Ok(text) => PyOSError::new_err((code, text.unbind(), name.to_owned())),
        Err(error) => error,
    }
}

pub(crate) fn bind(py: Python<'_>, addr: SocketAddr) -> PyResult<UdpSocket> {
    UdpSocket::bind(addr).map_err(|error| os_error(py, error, &addr.to_string()))
}
