//! The functions of `queries.rs` for a released version without queries.

use super::member::Host;
use crate::outcomes::Outcomes;

impl Host {
    pub(crate) const HAS_QUERIES: bool = false;

    pub(crate) fn query_all(&mut self, _: foca_runtime::Instant) {}

    pub(crate) fn poll_queries(&mut self, _: &mut Outcomes) {}
}
