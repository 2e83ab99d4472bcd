//! What the division of keys depends on.

use alloc::string::String;

/// A member as the division of keys sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Place {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) weight: f64,
    pub(crate) process: u64,
    pub(crate) is_gone: bool,
}

impl Place {
    /// A member of weight 1 without a zone. Its keys belong to the name, so a name that survives restarts keeps them.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            zone: String::new(),
            weight: 1.0,
            process: 0,
            is_gone: false,
        }
    }

    /// Sets what fails together with this member, such as its rack or data centre. Members without a zone share one.
    #[must_use]
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = zone.into();
        self
    }

    /// Sets the share of the keys, relative to the weights of others. What is no finite number above zero counts as 1.
    #[must_use]
    pub fn weight(mut self, weight: f64) -> Self {
        let is_valid = weight.is_finite() && weight > 0.0;
        self.weight = if is_valid { weight } else { 1.0 };
        self
    }

    /// Says which process this is, such as a generation: a greater number after each restart. Values in memory are lost
    /// with the process.
    #[must_use]
    pub fn process(mut self, process: u64) -> Self {
        self.process = process;
        self
    }

    /// Says that this member is gone, and may return. It keeps its keys, so that none moves during a restart, but nobody
    /// is told to ask it.
    #[must_use]
    pub fn gone(mut self) -> Self {
        self.is_gone = true;
        self
    }
}
