//! The local identity: changes, renewal, restarts and graceful leave.

mod change;
mod counter;
mod former_address;
mod leave;
mod own_address;
mod renew;
mod restart;
