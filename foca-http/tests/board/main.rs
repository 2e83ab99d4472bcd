//! Tests of a board as its readers see it: real members and real connections on loopback.

mod bounds;
#[cfg(unix)]
mod control;
mod health;
mod routes;
mod site;
