//! Members of today's version.

#[path = "facts.rs"]
mod facts;
#[path = "member.rs"]
mod member;
#[path = "queries.rs"]
mod queries;

use foca_runtime as runtime;

pub(crate) use member::Host;
