//! Blocking work on threads of its own.
//!
//! Use this instead of `spawn_blocking` and what builds on it, such as `lookup_host`, because those
//! panic if no thread can start. An idle agent also keeps no thread this way.

use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Starts `work` on a new thread. The receiver gets its result, or closes if it panics.
pub fn spawn_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (sender, receiver) = oneshot::channel();
    let thread = thread::Builder::new().name(name.to_owned());
    match thread.spawn(move || drop(sender.send(work()))) {
        Ok(_) => Ok(receiver),
        Err(error) => Err(io::Error::other(format!("cannot start a thread: {error}"))),
    }
}

/// Runs `work` without blocking the thread that drives the node. Fails if no thread can start, or
/// if `work` panics.
pub async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let runtime = Handle::current();
    let work = move || {
        // Lets `work` register sockets.
        let _context = runtime.enter();
        work()
    };
    let result = spawn_thread("foca-blocking", work)?.await;
    result.map_err(|_| io::Error::other("its thread panicked"))
}
