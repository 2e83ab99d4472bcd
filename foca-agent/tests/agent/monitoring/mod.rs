//! The HTTP listener, metrics and lasting faults.

mod faults;
mod http;
