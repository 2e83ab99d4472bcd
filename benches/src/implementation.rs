//! Whose members are measured.

/// The implementation of a member, and its wire format.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Make {
    /// Ours, on its own wire.
    Ours,
    /// Ours, on the wire and by the rules of the published crate.
    Foca2,
    /// The published crate.
    Published,
    /// `kinship-core`.
    #[cfg(feature = "peers")]
    Kinship,
}

impl Make {
    /// All implementations, in the order of the report's columns.
    pub const ALL: &[Self] = &[
        Self::Ours,
        Self::Foca2,
        Self::Published,
        #[cfg(feature = "peers")]
        Self::Kinship,
    ];

    /// Those that can do every kind of work.
    pub(crate) const FOCA: [Self; 3] = [Self::Ours, Self::Foca2, Self::Published];

    /// The heading of its column.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Foca2 => "ours, foca2 wire",
            Self::Published => "`foca` 2.0.0",
            #[cfg(feature = "peers")]
            Self::Kinship => "`kinship-core` 0.5",
        }
    }
}
