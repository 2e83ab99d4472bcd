//! Metadata configuration, and lazily decoded metadata values.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use foca_meta::{MetaError, MetaSettings};
use serde::de::DeserializeOwned;

use crate::metadata::codec::{Encoded, ValueDecoder};
use crate::metadata::tags::{self, LocalMetadata, Tags, TypedPart};

/// The metadata settings of a `NodeConfig`.
#[derive(Default)]
pub(crate) struct MetaConfig {
    /// The encoded typed metadata, or the encoding error to report at startup.
    pub(crate) value: Option<Result<Encoded, MetaError>>,
    /// Name and tags.
    pub(crate) own: LocalMetadata,
    pub(crate) settings: Option<MetaSettings>,
}

impl MetaConfig {
    /// Returns whether any setting enables metadata and user events.
    pub(crate) fn is_used(&self) -> bool {
        self.value.is_some() || self.settings.is_some() || self.own.has_tags()
    }
}

/// The raw metadata of a member, with its decoded value and tags cached.
pub(crate) struct Metadata {
    pub(crate) bytes: Arc<[u8]>,
    types: Arc<ValueDecoder>,
    decoded: OnceLock<Option<Box<dyn Any + Send + Sync>>>,
    tags: OnceLock<Tags>,
}

impl Metadata {
    pub(crate) fn new(bytes: &Arc<[u8]>, types: &Arc<ValueDecoder>) -> Arc<Self> {
        Arc::new(Self {
            bytes: Arc::clone(bytes),
            types: Arc::clone(types),
            decoded: OnceLock::new(),
            tags: OnceLock::new(),
        })
    }

    /// Decodes the value on first use and caches it. Returns `None` if `T` differs from the type
    /// first requested, or the value is empty and `T` is not zero-sized.
    pub(crate) fn get<T: DeserializeOwned + Send + Sync + 'static>(&self) -> Option<&T> {
        if self.bytes.is_empty() && size_of::<T>() > 0 {
            return None;
        }
        let decode = || {
            let value = match tags::typed(&self.bytes) {
                TypedPart::Tags(_) if size_of::<T>() > 0 => tags::from_tags(self.tags()),
                TypedPart::Tags(_) => self.types.decode::<T>(&[]),
                TypedPart::Encoded(bytes) => self.types.decode::<T>(bytes),
            };
            if value.is_none() {
                // Not a warning: agents and applications with other types may share a cluster.
                tracing::debug!(bytes = self.bytes.len(), "metadata has another type");
            }
            Some(Box::new(value?) as Box<dyn Any + Send + Sync>)
        };
        self.decoded.get_or_init(decode).as_ref()?.downcast_ref()
    }

    pub(crate) fn tags(&self) -> &Tags {
        self.tags.get_or_init(|| tags::tags(&self.bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata(bytes: Vec<u8>) -> Arc<Metadata> {
        Metadata::new(&bytes.into(), &Arc::default())
    }

    #[test]
    fn metadata_has_the_type_that_was_asked_for_first() {
        let seven = metadata(vec![7]);
        assert_eq!(seven.get::<u32>(), Some(&7));
        assert_eq!(seven.get::<u32>(), Some(&7));
        assert_eq!(seven.get::<u8>(), None);
        let nothing = metadata(Vec::new());
        assert_eq!(
            (nothing.get::<u8>(), nothing.get::<()>()),
            (None, Some(&()))
        );
        assert_eq!(metadata(vec![0xff; 20]).get::<u8>(), Some(&0xff));
        let junk = metadata(vec![0xff; 20]);
        assert_eq!((junk.get::<u32>(), junk.get::<u32>()), (None, None));
        assert_eq!(junk.types.undecodable(), 1);
    }
}
