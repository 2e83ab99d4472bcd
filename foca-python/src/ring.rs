//! Rendezvous hash ring.

use std::collections::BTreeMap;

use foca_runtime_tokio::{MemberView, NodeId, View};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use crate::arguments;
use crate::member::{Meta, RawMember, raw_member};

#[pyclass(frozen, eq, module = "foca_cluster._native")]
#[derive(PartialEq)]
pub(crate) struct Ring(pub(crate) foca_runtime_tokio::Ring);

#[pymethods]
impl Ring {
    /// Creates a ring from a map of addresses to metadata.
    #[new]
    fn new(members: BTreeMap<String, Meta>) -> PyResult<Self> {
        let members = members.into_iter().map(|(addr, meta)| {
            let addr = arguments::addr("addr", &addr)?;
            Ok((NodeId::new(addr, 0), meta))
        });
        let view = View::from_meta(members.collect::<PyResult<Vec<_>>>()?);
        Ok(Self(view.ring(|_| true)))
    }

    fn owners(&self, key: PyBackedBytes, count: usize) -> Vec<RawMember> {
        raw_members(&self.0.owners(key, count))
    }

    fn moved(&self, before: &Self, key: PyBackedBytes, count: usize) -> Vec<RawMember> {
        raw_members(&self.0.moved(&before.0, key, count))
    }
}

fn raw_members(members: &[&MemberView]) -> Vec<RawMember> {
    members.iter().map(|member| raw_member(member)).collect()
}
