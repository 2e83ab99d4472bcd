//! Anti-entropy: repair of diverged member tables by comparing range digests.

mod apply;
mod convergence;
mod initiator;
mod responder;
