//! Interoperability tests that run `foca-core` and the published `foca` in one simulated cluster.

mod support;

mod bincode;
mod broadcasts;
mod calls;
mod detect;
mod generations;
mod indirect;
mod join;
mod labels;
mod long_run;
mod migration;
mod presets;
mod refute;
mod rejoin;
mod reused_address;
mod saved_records;
mod traffic;
