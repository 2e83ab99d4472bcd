//! Tests of encrypted clusters under replay attacks and clock skew.

mod clock_skew;
mod cluster;
mod replay;
