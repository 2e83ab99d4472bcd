//! The features of a simulated cluster.

/// The features that members enable, if their version supports them.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Features {
    Membership,
    Metadata,
    MetadataAndSecret,
    /// Metadata, with the `fast` preset.
    #[cfg(feature = "fast")]
    Fast,
}
