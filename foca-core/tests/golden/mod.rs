//! Golden vectors for the wire formats and for stored settings.

mod anti_entropy;
mod foca2;
mod native;
mod settings;
