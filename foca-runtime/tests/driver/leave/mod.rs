//! Leaving a cluster, and stopping the driver.

mod completion;
mod flush;
mod shutdown;
mod termination;
