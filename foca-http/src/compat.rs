//! Deprecated names from earlier releases.

use std::net::SocketAddr;

use serde::Serialize;

use crate::{RejectReason, Rejections, StatusService};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `StatusService`")]
pub type Board = StatusService;

#[cfg(feature = "server")]
#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Limits`")]
pub type Bounds = crate::Limits;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Rejections`")]
pub type Refused = Rejections;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `RejectReason`")]
pub use crate::rejections::RejectReason as Why;

impl StatusService {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `with_extension`")]
    #[must_use]
    pub fn also<T: Serialize>(
        &self,
        info: impl Fn() -> T + Send + Sync + 'static,
        metrics: impl Fn() -> String + Send + Sync + 'static,
    ) -> Self {
        self.with_extension(info, metrics)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `with_host_check`")]
    #[must_use]
    pub fn served_at(&self, addr: SocketAddr, names: impl IntoIterator<Item = String>) -> Self {
        self.with_host_check(addr, names)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `rejections`")]
    #[must_use]
    pub fn refused(&self) -> Rejections {
        self.rejections()
    }
}

impl Rejections {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `count`")]
    #[must_use]
    pub fn of(&self, reason: RejectReason) -> u64 {
        self.count(reason)
    }
}
