//! Logging macros that forward to `tracing`, or expand to nothing without that feature.
//!
//! Levels: TRACE for each datagram, DEBUG for protocol decisions, INFO for membership changes, WARN
//! for problems that the application must fix.

#[cfg(feature = "tracing")]
pub(crate) use tracing::{debug, info, trace, warn};

#[cfg(not(feature = "tracing"))]
mod noop {
    macro_rules! noop {
        ($($anything:tt)*) => {};
    }
    pub(crate) use {noop as debug, noop as info, noop as trace, noop as warning};
}

#[cfg(not(feature = "tracing"))]
pub(crate) use noop::{debug, info, trace, warning as warn};
