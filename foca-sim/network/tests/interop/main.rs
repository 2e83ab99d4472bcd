//! Interoperability tests that run `foca-core` and the published `foca` in one simulated cluster.

mod support;

mod bincode;
mod broadcasts;
mod detect;
mod indirect;
mod join;
mod long_run;
mod migration;
mod refute;
mod rejoin;
