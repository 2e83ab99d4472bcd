//! The function of `config.rs` for a released version without metadata and encryption.

use super::identity::VersionedId;
use super::runtime::{NodeConfig, PostcardCodec};
use crate::features::Features;

type Builder = NodeConfig<VersionedId, PostcardCodec>;

pub(super) fn configure(config: Builder, _: Features) -> Builder {
    config
}
