//! Golden vectors for the wire formats.

mod anti_entropy;
mod foca2;
mod native;
