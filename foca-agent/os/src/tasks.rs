//! Task spawning. Futures are boxed, so that tokio's task code is compiled once instead of once per
//! future type.

use std::pin::Pin;

use tokio::task::{JoinHandle, JoinSet};

use crate::error::Failure;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Spawns a task that keeps running if its handle is dropped. Its panic goes no further, so a task
/// that the agent needs belongs in [`Tasks`].
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let task: Task = Box::pin(task);
    tokio::spawn(task)
}

/// A set of tasks that are aborted on drop.
#[derive(Default)]
pub struct Tasks(JoinSet<()>);

impl Tasks {
    /// Spawns a task on the current runtime.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: Task = Box::pin(task);
        self.0.spawn(task);
    }

    /// Waits for all tasks to finish, and fails as soon as one panics. Cancel safe.
    pub async fn join(&mut self) -> Result<(), Failure> {
        while let Some(outcome) = self.0.join_next().await {
            outcome.map_err(|error| Failure::Running(format!("background {error}")))?;
        }
        Ok(())
    }
}
