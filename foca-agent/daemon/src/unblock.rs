//! Blocking work that a unit test's paused clock waits for.

use std::io;

pub(crate) async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    // The paused clock of a unit test waits only for tokio's own threads.
    if cfg!(test) {
        return Ok(tokio::task::spawn_blocking(work).await?);
    }
    foca_agent_os::thread::unblock(work).await
}
