//! The attributes of a node that determine which keys it owns.

use alloc::string::String;
use core::cmp::Ordering;

/// A node in a [`Ring`](crate::Ring): its name, zone, weight and generation.
#[derive(Clone, Debug, PartialEq)]
pub struct RingNode {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) weight: f64,
    pub(crate) process: u64,
    pub(crate) is_gone: bool,
}

impl RingNode {
    /// Creates a node with weight 1 and no zone.
    ///
    /// Keys are assigned by name, so a node that restarts under the same name keeps its keys.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            zone: String::new(),
            weight: 1.0,
            process: 0,
            is_gone: false,
        }
    }

    /// Returns the node's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets the failure domain, such as a rack or data centre. A node without a zone shares
    /// none with any other node.
    #[must_use]
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = zone.into();
        self
    }

    /// Sets the node's share of the keys, relative to other weights. A node of weight zero owns
    /// nothing. A weight that is negative or not finite counts as 1.
    #[must_use]
    pub fn weight(mut self, weight: f64) -> Self {
        let is_valid = weight.is_finite() && weight >= 0.0;
        self.weight = if is_valid { weight } else { 1.0 };
        self
    }

    /// Sets a number that increases with each restart, such as a generation.
    ///
    /// [`Ring::moved`](crate::Ring::moved) uses it to detect that a node has lost its in-memory
    /// values.
    #[must_use]
    pub fn process(mut self, process: u64) -> Self {
        self.process = process;
        self
    }

    /// Marks the node as departed but expected to return.
    ///
    /// The node keeps its keys, so that none move during a restart, but `Ring::owners` omits it.
    #[must_use]
    pub fn gone(mut self) -> Self {
        self.is_gone = true;
        self
    }

    /// Compares two nodes with the same name. The greater one gets the name's keys.
    pub(crate) fn precedence(&self, other: &Self) -> Ordering {
        (!self.is_gone, self.process).cmp(&(!other.is_gone, other.process))
    }
}
