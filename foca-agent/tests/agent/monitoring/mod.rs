//! What an agent reports over HTTP.

mod faults;
mod http;
