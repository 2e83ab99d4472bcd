//! The member table.

mod eviction;
mod flap_damping;
mod precedence;
mod selection;
