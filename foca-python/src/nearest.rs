//! Sorting members by round-trip time.

use std::borrow::Borrow;
use std::net::SocketAddr;
use std::sync::Arc;

use foca_runtime_tokio::{Handle, MemberView, View};
use pyo3::prelude::*;

use crate::lifecycle::Lifecycle;
use crate::pollable::Pollable;

/// An active member, and its index in the caller's list.
struct Candidate<'a> {
    index: usize,
    member: &'a MemberView,
}

impl Borrow<MemberView> for Candidate<'_> {
    fn borrow(&self) -> &MemberView {
        self.member
    }
}

/// The order of some addresses, which may have to be measured first.
#[pyclass(module = "foca_cluster._native")]
pub(crate) struct PendingOrder(Pollable<Vec<usize>>);

impl PendingOrder {
    pub(crate) fn new(
        node: &Handle,
        lifecycle: &Arc<Lifecycle>,
        view: View,
        addrs: Vec<SocketAddr>,
    ) -> PyResult<Self> {
        let node = node.clone();
        let mut order = Box::pin(async move {
            let mut active = Vec::new();
            let mut inactive = Vec::new();
            for (index, addr) in addrs.iter().enumerate() {
                match view.get(addr) {
                    Some(member) => active.push(Candidate { index, member }),
                    None => inactive.push(index),
                }
            }
            let sorted = node.nearest(active).await;
            let indices = sorted.iter().map(|candidate| candidate.index);
            indices.chain(inactive).collect()
        });
        Pollable::new(lifecycle, move |cx| order.as_mut().poll(cx)).map(Self)
    }
}

#[pymethods]
impl PendingOrder {
    /// Returns the indices of the addresses, nearest first, or `None` if they are not known yet.
    /// Must not be called again after it has returned them.
    fn poll(&mut self) -> PyResult<Option<Vec<usize>>> {
        self.0.poll()
    }

    fn fileno(&self) -> i32 {
        self.0.fileno()
    }
}
