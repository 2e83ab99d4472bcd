//! Deprecated names, kept for source compatibility.

use crate::foca::Foca;
use crate::{Broadcasts, Codec, Identity, Instant};

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Foca<I, C, B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `enable_port_unreachable`")]
    pub fn expect_refusals(&mut self) {
        self.enable_port_unreachable();
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `handle_port_unreachable`")]
    pub fn handle_refused(&mut self, now: Instant, quoted: &[u8]) {
        self.handle_port_unreachable(now, quoted);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `take_probe_failure`")]
    #[must_use]
    pub fn take_silent(&mut self) -> Option<I> {
        self.take_probe_failure()
    }
}
