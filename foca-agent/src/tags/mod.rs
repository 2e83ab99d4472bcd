//! The local member's tags.

pub(crate) mod overrides;
pub(crate) mod parse;
