//! Background file writers, which keep a slow disk from delaying the node.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use foca_agent_os::counter::Counter;
use foca_agent_os::faults::{RaisedFault, raise};
use foca_agent_os::tasks::Tasks;
use foca_runtime_tokio::Handle;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::metrics::FILE_WRITES_DELAYED;
use crate::persist::atomic_file::AtomicFile;
use crate::ready::{FILES_TIME_MAX, Ready};
use crate::unblock::unblock;

/// Interval between checks that a written file has not been removed or truncated. Failed writes are
/// retried at the same interval.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long shutdown waits for the final write of each file.
const FINISH_TIME_MAX: Duration = Duration::from_secs(3);

/// How long a write or check of a file may take before that is reported as a fault.
const STALL_TIME_MAX: Duration = Duration::from_secs(10);

/// Rate limit on rewriting one file. A file is replaced whole, so without it a large cluster would
/// write megabytes per second during a rolling restart.
const BYTES_PER_SECOND_MAX: u32 = 128 * 1_024;

/// The kind of an output file, by which log messages refer to it.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Members,
    State,
}

impl Kind {
    fn raise(self, message: String) -> RaisedFault {
        match self {
            Self::Members => raise("member_file", message),
            Self::State => raise("state_file", message),
        }
    }

    /// Waits for an operation on the file, and reports a fault while it is overdue.
    async fn watch<T>(self, operation: impl Future<Output = T>) -> T {
        let mut operation = pin!(operation);
        if let Ok(output) = timeout(STALL_TIME_MAX, &mut operation).await {
            return output;
        }
        let message = format!("the {self} may be out of date: its disk does not respond");
        error!("{message}");
        let _fault = self.raise(message);
        operation.await
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Members => "member file",
            Self::State => "state file",
        })
    }
}

/// When a file first gets the view of this node.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum FirstWrite {
    Now,
    /// The file has the list of an earlier run, which is better than that of a joining node. The
    /// runtime bounds the wait. If the node stops first, that list stays.
    WhenReady,
}

/// A background task that rewrites one file whenever the membership changes.
pub(crate) struct WriterTask(Writer, oneshot::Receiver<()>);

impl WriterTask {
    /// Spawns a task that writes the file whenever members, their states or their tags change.
    ///
    /// Between writes, the task pauses for at least the writer's interval. It pauses longer if
    /// needed to stay within [`BYTES_PER_SECOND_MAX`].
    pub(crate) fn spawn(
        writer: Writer,
        first: FirstWrite,
        handle: &Handle,
        tasks: &mut Tasks,
    ) -> Self {
        let (changes, changed) = watch::channel(());
        let mut updates = handle.watch();
        // Exits when the node stops.
        tasks.spawn(async move {
            while updates.next().await.is_some() {
                changes.send_replace(());
            }
        });
        let (finish, finished) = oneshot::channel();
        let task = Self(writer.clone(), finished);
        let handle = handle.clone();
        tasks.spawn(async move {
            if first == FirstWrite::Now || handle.ready().await.is_ok() {
                write_loop(writer, changed, &FILE_WRITES_DELAYED).await;
            }
            drop(finish);
        });
        task
    }

    /// Waits up to [`FINISH_TIME_MAX`] for the final write. Call this after the node has stopped.
    pub(crate) async fn finish(self) {
        let Self(Writer { kind, .. }, finished) = self;
        if timeout(FINISH_TIME_MAX, finished).await.is_err() {
            error!("the {kind} may be out of date: the final write timed out");
        }
    }
}

/// Spawns a task that writes the member files as soon as the node is ready, whatever their rate
/// limit, because their readers start then.
pub(crate) fn write_when_ready(
    writers: &[WriterTask],
    handle: &Handle,
    tasks: &mut Tasks,
) -> Ready {
    let (unwritten, written) = watch::channel(());
    let unwritten = Arc::new(unwritten);
    for WriterTask(writer, _) in writers {
        if matches!(writer.kind, Kind::State) {
            continue;
        }
        let (writer, handle, unwritten) = (writer.clone(), handle.clone(), Arc::clone(&unwritten));
        tasks.spawn(async move {
            if handle.ready().await.is_ok()
                && timeout(FILES_TIME_MAX, writer.flush()).await.is_err()
            {
                warn!("ready, although a member file is out of date: its disk does not respond");
            }
            drop(unwritten);
        });
    }
    Ready::new(handle.clone(), written)
}

/// A file to write, abstracted for tests.
trait Target {
    /// Brings the file up to date, and returns the number of bytes written. Returns zero if the
    /// file was already up to date or the write failed.
    fn write(&mut self) -> impl Future<Output = usize> + Send;

    /// Returns whether the most recent [`write`](Self::write) succeeded, and the file still exists
    /// with the length that was written.
    fn is_intact(&self) -> impl Future<Output = bool> + Send;

    /// Returns the minimum interval between writes.
    fn interval(&self) -> Duration;
}

/// Writes `target` after each burst of changes, and whenever the file was removed or truncated.
/// When `changes` closes, writes once more and returns.
async fn write_loop(mut target: impl Target, mut changes: watch::Receiver<()>, delayed: &Counter) {
    loop {
        let change = timeout(CHECK_INTERVAL, changes.changed()).await;
        if change.is_err() && target.is_intact().await {
            continue;
        }
        // No change follows once the sender is gone, so this write is the last one.
        let is_last = changes.has_changed().is_err();
        let bytes = target.write().await;
        if is_last {
            return;
        }
        let paced = Duration::from_secs(bytes as u64) / BYTES_PER_SECOND_MAX;
        let pause_min = target.interval();
        // Cut the pause short on shutdown.
        let mut rest = changes.clone();
        let closed = async { while rest.changed().await.is_ok() {} };
        tokio::select! {
            () = sleep(pause_min.max(paced)) => {}
            () = closed => {}
        }
        if paced > pause_min && changes.has_changed().unwrap_or(false) {
            delayed.add(1);
        }
    }
}

/// A writer of one file, which does its I/O on another thread. Only one of its clones writes at a
/// time.
#[derive(Clone)]
pub(crate) struct Writer {
    kind: Kind,
    interval: Duration,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    file: AtomicFile,
    contents: Box<dyn FnMut() -> String + Send>,
    /// The most recently written contents, or `None` before the first write and after a failed one.
    written: Option<String>,
    /// Number of bytes in the most recent write, or zero if it was skipped or failed.
    last_write_bytes: usize,
    /// Set while the most recent write has failed.
    fault: Option<RaisedFault>,
}

impl Writer {
    pub(crate) fn new(
        kind: Kind,
        file: AtomicFile,
        interval: Duration,
        contents: impl FnMut() -> String + Send + 'static,
    ) -> Self {
        let inner = Inner {
            file,
            contents: Box::new(contents),
            written: None,
            last_write_bytes: 0,
            fault: None,
        };
        Self {
            kind,
            interval,
            inner: Arc::new(Mutex::new(inner)),
        }
    }

    /// Brings the file up to date now. If several writes fail in a row, only the first failure is
    /// logged.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let kind = self.kind;
        // The thread owns the lock, so a cancelled flush cannot overwrite a later one.
        let mut inner = Arc::clone(&self.inner).lock_owned().await;
        // Formatting a long list is slow and must not block the thread that drives the node.
        match unblock(move || inner.write(kind)).await {
            Ok(outcome) => outcome,
            Err(error) => self.inner.lock().await.record(kind, Err(error)),
        }
    }
}

impl Target for Writer {
    async fn write(&mut self) -> usize {
        // The error is logged, and the next check of the file retries.
        let _ = self.kind.watch(self.flush()).await;
        self.inner.lock().await.last_write_bytes
    }

    async fn is_intact(&self) -> bool {
        let check = async {
            let inner = Arc::clone(&self.inner).lock_owned().await;
            unblock(move || inner.is_intact()).await
        };
        self.kind.watch(check).await.unwrap_or(false)
    }

    fn interval(&self) -> Duration {
        self.interval
    }
}

impl Inner {
    fn is_intact(&self) -> bool {
        self.written
            .as_ref()
            .is_some_and(|written| self.file.is_intact(written))
    }

    fn write(&mut self, kind: Kind) -> io::Result<()> {
        let contents = (self.contents)();
        self.last_write_bytes = 0;
        if self.written.as_ref() == Some(&contents) && self.is_intact() {
            return Ok(());
        }
        let outcome = self.file.replace(&contents);
        self.record(kind, outcome.map(|()| contents))
    }

    /// Records the contents that were written, or the reason why none were.
    fn record(&mut self, kind: Kind, outcome: io::Result<String>) -> io::Result<()> {
        let path = self.file.path();
        let problem = outcome.as_ref().err();
        let problem = problem.map(|error| format!("the {kind} {path:?} is out of date: {error}"));
        match (&problem, &self.fault) {
            (None, Some(_)) => info!("the {kind} is up to date again"),
            (Some(problem), None) => error!("{problem}"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        self.fault = problem.map(|problem| kind.raise(problem));
        self.last_write_bytes = outcome.as_ref().map_or(0, String::len);
        self.written = None;
        self.written = Some(outcome?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, pause};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_hung_member_file_delays_readiness_and_only_briefly() {
        for (kind, delay) in [
            (Kind::Members, FILES_TIME_MAX),
            (Kind::State, Duration::ZERO),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let file = AtomicFile::new(&directory.path().join("file")).unwrap();
            let writer = Writer::new(kind, file, Duration::ZERO, String::new);
            let _hung_write = writer.inner.lock().await;
            let writers = [(); 2].map(|()| WriterTask(writer.clone(), oneshot::channel().1));
            let (handle, mut tasks) = (foca_agent_support::alone(), Tasks::default());

            let start = Instant::now();
            let mut ready = write_when_ready(&writers, &handle, &mut tasks);
            for _ in 0..3 {
                ready.wait_for_files().await;
                assert_eq!(start.elapsed().as_secs(), delay.as_secs());
            }
        }
    }

    /// A target that records the times of its writes.
    struct Recorder<'a> {
        start: Instant,
        milliseconds: &'a mut Vec<u128>,
        write_duration: Duration,
        is_intact: bool,
        bytes: usize,
    }

    impl Target for Recorder<'_> {
        async fn write(&mut self) -> usize {
            self.milliseconds.push(self.start.elapsed().as_millis());
            sleep(self.write_duration).await;
            self.bytes
        }

        async fn is_intact(&self) -> bool {
            self.is_intact
        }

        fn interval(&self) -> Duration {
            Duration::from_millis(100)
        }
    }

    /// Returns the write times from [`written_with_size`] for a file as large as the address list
    /// of 500 members.
    fn written<F: Future<Output = ()>>(
        write_duration: Duration,
        is_intact: bool,
        script: impl FnOnce(watch::Sender<()>) -> F,
    ) -> Vec<u128> {
        let (times, delayed) = written_with_size(10_000, write_duration, is_intact, script);
        assert_eq!(delayed, 0);
        times
    }

    /// Runs [`write_loop`] alongside `script`. Returns the time of each write in milliseconds, and
    /// the number of writes that the rate limit delayed.
    fn written_with_size<F: Future<Output = ()>>(
        bytes: usize,
        write_duration: Duration,
        is_intact: bool,
        script: impl FnOnce(watch::Sender<()>) -> F,
    ) -> (Vec<u128>, u64) {
        let delayed = Counter::new();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime");
        let mut milliseconds = Vec::new();
        runtime.block_on(async {
            pause();
            let (sender, changes) = watch::channel(());
            let target = Recorder {
                start: Instant::now(),
                milliseconds: &mut milliseconds,
                write_duration,
                is_intact,
                bytes,
            };
            tokio::join!(write_loop(target, changes, &delayed), script(sender));
        });
        (milliseconds, delayed.get())
    }

    #[test]
    fn close_changes_are_written_together() {
        let times = written(Duration::ZERO, true, async |changes| {
            for _ in 0..250 {
                changes.send_replace(());
                tokio::time::advance(Duration::from_millis(1)).await;
            }
        });
        // The first and the last change are written at once, and one write per 100 ms in between.
        assert!((3..=6).contains(&times.len()), "{times:?}");
        let (last, others) = times.split_last().expect("a write");
        assert!(times[0] <= 5 && *last >= 250, "{times:?}");
        let gaps = others.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(gaps.min() >= Some(100), "{times:?}");
    }

    #[test]
    fn slow_write_is_followed_by_the_usual_pause() {
        let stall = Duration::from_secs(60);
        let times = written(stall, true, async |changes| {
            changes.send_replace(());
            sleep(stall / 2).await;
            changes.send_replace(());
            sleep(stall * 3).await;
        });
        assert!((60_100..60_110).contains(&times[1]), "{times:?}");
    }

    #[test]
    fn large_files_are_paced_and_miss_no_change() {
        let bytes = 4 * BYTES_PER_SECOND_MAX as usize;
        let (times, delayed) = written_with_size(bytes, Duration::ZERO, true, async |changes| {
            for _ in 0..90 {
                changes.send_replace(());
                sleep(Duration::from_millis(100)).await;
            }
            sleep(Duration::from_secs(21)).await;
            changes.send_replace(());
            sleep(Duration::from_secs(1)).await;
        });
        // The last change of the burst is written at 12 s. Neither a change after a quiet time nor
        // the final write waits.
        let seconds: Vec<_> = times.iter().map(|time| time / 1_000).collect();
        assert_eq!(seconds, [0, 4, 8, 12, 30, 31]);
        assert_eq!(delayed, 3);
    }

    #[test]
    fn failed_or_removed_file_is_written_again() {
        let times = written(Duration::ZERO, false, async |changes| {
            changes.send_replace(());
            sleep(Duration::from_secs(12)).await;
        });
        assert!((5..=7).contains(&times.len()), "{times:?}");
    }

    #[test]
    fn last_version_is_always_written() {
        assert_eq!(written(Duration::ZERO, true, async |_| {}), [0]);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_disk_is_a_fault_until_it_responds() {
        let has_fault = || {
            let faults = foca_agent_os::faults::current();
            faults
                .iter()
                .any(|fault| fault.message.ends_with("does not respond"))
        };
        let stalled = async {
            sleep(STALL_TIME_MAX / 2).await;
            assert!(!has_fault());
            sleep(STALL_TIME_MAX).await;
            assert!(has_fault());
        };
        Kind::Members.watch(stalled).await;
        assert!(!has_fault());
    }

    #[tokio::test]
    async fn unchanged_contents_are_not_written_again() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("state");
        let file = AtomicFile::new(&path).unwrap();
        let mut writer = Writer::new(Kind::State, file, Duration::ZERO, || "same".to_owned());
        assert_eq!(writer.write().await, 4);
        // A marker of the same length, which a second write would replace.
        std::fs::write(&path, "mark").unwrap();
        assert_eq!(
            writer.write().await,
            0,
            "nothing counts against the rate limit"
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "mark");
    }
}
