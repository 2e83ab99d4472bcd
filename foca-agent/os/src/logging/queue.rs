//! A bounded queue of log lines, and the thread that writes them.

use std::collections::VecDeque;
use std::mem;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use tracing::warn;

use crate::counter::Counter;
use crate::mutex::lock;

/// Maximum size of the queued lines. Beyond it the oldest are dropped, because the last lines
/// explain an exit.
const QUEUED_BYTES_MAX: usize = 1 << 20;

/// How long the thread waits for another line before it exits. An idle agent has only one thread.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

pub(super) struct LogQueue {
    state: Mutex<State>,
    changed: Condvar,
    write: fn(&[u8]),
    dropped: &'static Counter,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// Number of dropped lines that no warning has reported yet.
    unreported: u64,
    has_thread: bool,
    /// The thread that is writing a batch of lines.
    writer: Option<ThreadId>,
}

impl LogQueue {
    pub(super) fn new(write: fn(&[u8]), dropped: &'static Counter) -> Self {
        Self {
            state: Mutex::default(),
            changed: Condvar::new(),
            write,
            dropped,
        }
    }

    /// Queues a line, without waiting for the output. The writer's own lines bypass the queue.
    pub(super) fn push(&'static self, line: Vec<u8>) {
        let mut state = lock(&self.state);
        if state.writer == Some(thread::current().id()) {
            // An overflow could evict the warning about dropped lines, and lose its count.
            drop(state);
            return (self.write)(&line);
        }
        state.bytes += line.len();
        while state.bytes > QUEUED_BYTES_MAX
            && let Some(oldest) = state.lines.pop_front()
        {
            state.bytes -= oldest.len();
            state.unreported += 1;
            self.dropped.add(1);
        }
        state.lines.push_back(line);
        self.changed.notify_all();
        if !mem::replace(&mut state.has_thread, true) {
            drop(state);
            let thread = thread::Builder::new().name("foca-log".to_owned());
            if thread.spawn(|| self.run(KEEP_ALIVE)).is_err() {
                // At the limit of threads, a synchronous log is better than none.
                self.run(Duration::ZERO);
            }
        }
    }

    /// Waits until all lines are written, for at most `timeout`.
    pub(super) fn flush(&self, timeout: Duration) {
        drop(self.wait_while(timeout, |state| {
            state.writer.is_some() || !state.lines.is_empty()
        }));
    }

    /// Writes lines until none has arrived for `keep_alive`.
    fn run(&self, keep_alive: Duration) {
        loop {
            let mut state = self.wait_while(keep_alive, |state| state.lines.is_empty());
            if state.lines.is_empty() {
                state.has_thread = false;
                return;
            }
            state.writer = Some(thread::current().id());
            state.bytes = 0;
            let lines = mem::take(&mut state.lines);
            let dropped = mem::take(&mut state.unreported);
            drop(state);
            if dropped > 0 {
                warn!("{dropped} earlier log lines were dropped, because stderr was too slow");
            }
            for line in lines {
                (self.write)(&line);
            }
            lock(&self.state).writer = None;
            self.changed.notify_all();
        }
    }

    fn wait_while(
        &self,
        timeout: Duration,
        waits: fn(&mut State) -> bool,
    ) -> MutexGuard<'_, State> {
        let state = self
            .changed
            .wait_timeout_while(lock(&self.state), timeout, waits);
        state.unwrap_or_else(PoisonError::into_inner).0
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    #[test]
    fn full_queue_drops_and_counts_the_oldest_lines() {
        static WRITTEN: Mutex<Vec<u8>> = Mutex::new(Vec::new());
        static DROPPED: Counter = Counter::new();
        static QUEUE: LazyLock<LogQueue> =
            LazyLock::new(|| LogQueue::new(|line| lock(&WRITTEN).push(line[0]), &DROPPED));
        let push = |n| QUEUE.push(vec![n; QUEUED_BYTES_MAX / 4]);

        let stall = lock(&WRITTEN);
        push(0);
        while lock(&QUEUE.state).writer.is_none() {
            thread::yield_now();
        }
        (1..=7).for_each(push);
        QUEUE.flush(Duration::from_millis(10));
        assert_eq!(DROPPED.get(), 3);
        drop(stall);
        QUEUE.flush(Duration::from_secs(20));
        assert_eq!(*lock(&WRITTEN), [0, 4, 5, 6, 7]);
    }
}
