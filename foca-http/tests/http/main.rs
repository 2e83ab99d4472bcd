//! Tests of a board as its readers see it: real members and real connections on loopback.

#[cfg(unix)]
mod custom_service;
mod health;
mod limits;
mod routes;
mod support;
