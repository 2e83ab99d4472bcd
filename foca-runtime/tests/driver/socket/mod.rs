//! Sockets that block, fail, drop datagrams or flood the driver.

mod blocked;
mod errors;
mod mtu;
mod os_errors;
mod read_priority;
mod verdicts;
mod yielding;
