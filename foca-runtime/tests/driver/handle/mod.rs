//! Commands, events and views of a `Handle`.

mod commands;
mod departed;
mod events;
mod getters;
mod roster;
mod watching;
