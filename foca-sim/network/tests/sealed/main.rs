//! Clusters with a secret: an attacker that records datagrams and plays them back, and wrong
//! clocks.

mod clock_skew;
mod cluster;
mod replay;
