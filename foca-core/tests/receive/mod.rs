//! Validation and processing of incoming datagrams.

mod apply;
mod envelope;
mod validation;
