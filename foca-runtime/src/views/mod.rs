//! What listeners see of the members, and what follows from it.

pub(crate) mod gone;
pub(crate) mod json;
pub(crate) mod member;
pub(crate) mod newest;
pub(crate) mod pending;
pub(crate) mod ring;
pub(crate) mod roster;
pub(crate) mod tree;
pub(crate) mod updates;
pub(crate) mod view;
pub(crate) mod watching;
