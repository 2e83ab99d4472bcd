//! Task spawning. Futures are boxed, so that tokio's task code is compiled once instead of once per
//! future type.

use std::pin::Pin;

use tokio::task::{JoinHandle, JoinSet};

use crate::Failure;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Spawns a task that keeps running if its handle is dropped. Its panic goes no further, so a task
/// that the agent needs belongs in [`Tasks`].
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let task: Task = Box::pin(task);
    tokio::spawn(task)
}

/// A set of tasks that are aborted on drop.
#[derive(Default)]
pub(crate) struct Tasks(JoinSet<()>);

impl Tasks {
    pub(crate) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: Task = Box::pin(task);
        self.0.spawn(task);
    }

    /// Waits for all tasks to finish, and fails as soon as one panics. Cancel safe.
    pub(crate) async fn join(&mut self) -> Result<(), Failure> {
        while let Some(outcome) = self.0.join_next().await {
            outcome.map_err(|error| Failure::Running(format!("background {error}")))?;
        }
        Ok(())
    }
}

/// Awaits `future` in a test, and panics if it hangs.
#[cfg(test)]
pub(crate) async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    let deadline = std::time::Duration::from_secs(120);
    tokio::time::timeout(deadline, future)
        .await
        .expect("timed out")
}
