//! Error types.
//!
//! [`QueryError`](crate::QueryError) and [`Ended`](crate::Ended) are at the crate root.

pub use foca_codec::KeysError;
pub use foca_core::{AnnounceError, BroadcastError, ConfigError, IdentityError};
pub use foca_meta::{EventError, FlushError, MetaError};

pub use crate::address::error::{AddressError, InterfaceAddr};
pub use crate::crypto::error::SecretError;
pub use crate::handle::leave::LeaveError;
pub use crate::handle::views::ReadyError;
pub use crate::io::advertised_addr::AdvertisedError;
pub use crate::io::selection::TransportsError;
pub use crate::join::seed::SeedError;
pub use crate::start_error::StartError;
