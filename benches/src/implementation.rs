//! The implementations being compared.

/// A membership library and wire format to benchmark.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Implementation {
    /// `foca-core` with its native wire format.
    Ours,
    /// `foca-core` with the wire format and rules of the published crate.
    Foca2,
    /// The published `foca` crate.
    Published,
    /// The `kinship-core` crate.
    #[cfg(feature = "peers")]
    Kinship,
}

impl Implementation {
    /// All implementations, in the order of the report's columns.
    pub const ALL: &[Self] = &[
        Self::Ours,
        Self::Foca2,
        Self::Published,
        #[cfg(feature = "peers")]
        Self::Kinship,
    ];

    /// The implementations that support every workload.
    pub(crate) const FOCA: [Self; 3] = [Self::Ours, Self::Foca2, Self::Published];

    /// Returns the column heading used in the report.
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
