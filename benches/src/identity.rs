//! Identity types used in benchmarks.

use foca_core::Identity;
use foca_runtime::NodeId;
pub(crate) use foca_sim::scenario::{Id, address};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// An identity type that benchmarks can generate.
pub(crate) trait BenchIdentity:
    Identity<Addr: Serialize + DeserializeOwned> + Serialize + DeserializeOwned
{
    /// Returns the first-generation identity of member `n`. The node under test is member 0.
    fn numbered(n: usize) -> Self;
}

/// Returns the identities of the peers of the node under test, numbered from 1.
pub(crate) fn others<I: BenchIdentity>(members: usize) -> Vec<I> {
    (1..=members).map(I::numbered).collect()
}

/// The identity type that all implementations support.
impl BenchIdentity for Id {
    fn numbered(n: usize) -> Self {
        Self::new(n)
    }
}

/// A realistic value for an identity's generation: a time in 2026, in milliseconds since the Unix
/// epoch. Postcard encodes such times in six bytes until 2109.
const GENERATION: u64 = 1_790_000_000_000;

impl BenchIdentity for NodeId {
    fn numbered(n: usize) -> Self {
        Self::new(address(n), GENERATION)
    }
}

/// An identity whose address is a `String`, so that every clone allocates. It is a newtype because
/// of the orphan rule for `foca::Identity`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct StringId(String);

impl BenchIdentity for StringId {
    fn numbered(n: usize) -> Self {
        Self(format!("node-{n:06}.cluster.example:7000"))
    }
}

impl Identity for StringId {
    type Addr = String;

    fn addr(&self) -> &String {
        &self.0
    }

    fn generation(&self) -> u64 {
        0
    }

    fn placeholder(addr: &String) -> Self {
        Self(addr.clone())
    }
}

impl foca::Identity for StringId {
    type Addr = String;

    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> String {
        self.0.clone()
    }

    fn win_addr_conflict(&self, _: &Self) -> bool {
        false
    }
}
