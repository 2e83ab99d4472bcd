//! The Rust part of `foca_cluster`: members that run beside Python and never wait for it.

mod arguments;
mod discovery;
mod election;
mod lifecycle;
mod listener;
mod log;
mod member;
mod messages;
mod node;
mod pollable;
mod ready;
mod ring;
mod wakeup;

use pyo3::{create_exception, exceptions::PyException, pymodule};

create_exception!(
    foca_cluster,
    EndedError,
    PyException,
    "This member does not take part any more, or belongs to another process. The message says why."
);

create_exception!(
    foca_cluster,
    UnansweredError,
    PyException,
    "A question has no answer. The message says why."
);

#[pymodule]
mod _native {
    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_export]
    use super::{
        EndedError, UnansweredError,
        election::{Election, ElectionListener},
        listener::Listener,
        log::Log,
        messages::{Events, PendingQuery, Queries, Query},
        node::Node,
        ready::Ready,
        ring::Ring,
    };
}
