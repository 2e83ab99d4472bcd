//! The names of events, queries and environment variables that the agent reserves.

/// Prefix of the query and event names that are reserved for the agent. User events, user queries
/// and handlers cannot have such names.
pub const RESERVED_PREFIX: char = '_';

/// Environment variable that holds the secret. Tags are public, so a tags file cannot set it.
pub const SECRET_VARIABLE: &str = "FOCA_SECRET";

/// The environment variable that `standby` sets for its agent.
pub const WRAPPED_VAR: &str = "FOCA_UNDER_STANDBY";
