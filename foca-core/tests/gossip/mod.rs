//! Dissemination of membership updates and custom broadcasts.

mod broadcasts;
mod rate_limits;
mod successors;
mod updates;
mod urgent;
