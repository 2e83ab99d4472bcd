//! Tasks of one type. For each type the compiler writes tokio's scheduler again.

use std::pin::Pin;

use tokio::task::{JoinHandle, JoinSet};

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Begins a task, which goes on if the handle is dropped.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let task: Task = Box::pin(task);
    tokio::spawn(task)
}

/// Tasks that end when this is dropped.
#[derive(Default)]
pub(crate) struct Tasks(JoinSet<()>);

impl Tasks {
    pub(crate) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: Task = Box::pin(task);
        self.0.spawn(task);
    }

    /// Waits until all of them have finished.
    pub(crate) async fn join(&mut self) {
        while self.0.join_next().await.is_some() {}
    }
}

/// Awaits `future` in a test, and panics if that takes longer than 20 s.
#[cfg(test)]
pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    let deadline = std::time::Duration::from_secs(20);
    tokio::time::timeout(deadline, future)
        .await
        .expect("timed out")
}
