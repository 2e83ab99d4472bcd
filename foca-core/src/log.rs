//! Log lines through `tracing`, or none without that feature.
//!
//! Levels: TRACE for each datagram, DEBUG for decisions, INFO for changes of the membership, WARN for what needs a
//! change of the application.

#[cfg(feature = "tracing")]
pub(crate) use tracing::{debug, info, trace, warn};

#[cfg(not(feature = "tracing"))]
mod silent {
    macro_rules! silent {
        ($($anything:tt)*) => {};
    }
    pub(crate) use {silent as debug, silent as info, silent as trace, silent as warning};
}

#[cfg(not(feature = "tracing"))]
pub(crate) use silent::{debug, info, trace, warning as warn};
