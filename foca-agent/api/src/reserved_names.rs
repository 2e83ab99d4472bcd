//! Names that the agent reserves, and rejects in the operator's input.

/// Prefix of the query and event names that are reserved for the agent. User events, user queries
/// and handlers cannot have such names.
pub(crate) const RESERVED_PREFIX: char = '_';

/// Environment variable that holds the secret. Tags are public, so a tags file cannot set it.
pub(crate) const SECRET_VARIABLE: &str = "FOCA_SECRET";
