//! Keeps a file up to date with the members, in a task of its own, so that the member does not wait for a disk.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use foca_runtime_tokio::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, info};

use crate::daemon::tasks::spawn;
use crate::persist::atomic_file::ReplacedFile;

/// Time between two checks whether the file is still there, and between two attempts after an
/// error.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum time that the agent's end waits for the last write of each file.
const FINISH_TIME_MAX: Duration = Duration::from_secs(3);

/// What people call a file.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Members,
    State,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Members => "member file",
            Self::State => "state file",
        })
    }
}

/// The task that writes a file after changes.
pub(crate) struct Keeper(Kind, JoinHandle<()>);

impl Keeper {
    /// Writes the file after every change of the members, their states or their tags. Between two
    /// writes it pauses for the writer's interval, and at least as long as one takes, so that a
    /// large cluster uses at most half of one thread.
    pub(crate) fn spawn(writer: Writer, handle: &Handle) -> Self {
        let (changes, changed) = watch::channel(());
        let mut updates = handle.watch();
        // It ends with the driver of the member.
        spawn(async move {
            while updates.next().await.is_some() {
                changes.send_replace(());
            }
        });
        Self(writer.kind, spawn(keep(writer, changed)))
    }

    /// Waits until the last version is written, if there is enough time. The member has ended.
    pub(crate) async fn finish(self) {
        let Self(kind, task) = self;
        if timeout(FINISH_TIME_MAX, task).await.is_err() {
            error!("the {kind} may be out of date: writing it takes too long");
        }
    }
}

/// The file, or its replacement in tests.
trait Target {
    fn write(&mut self) -> impl Future<Output = ()> + Send;

    /// Whether the last [`write`](Self::write) succeeded and its result is still there.
    fn is_intact(&self) -> impl Future<Output = bool> + Send;

    /// Shortest time between two writes.
    fn interval(&self) -> Duration;
}

/// Writes after every change, or once for several close changes, when the file was removed or
/// emptied, and once more at the end.
async fn keep(mut target: impl Target, mut changes: watch::Receiver<()>) {
    loop {
        let change = timeout(LOOK_INTERVAL, changes.changed()).await;
        if change.is_err() && target.is_intact().await {
            continue;
        }
        // No change follows once the sender is gone, so this write is the last one.
        let is_over = changes.has_changed().is_err();
        let start = Instant::now();
        target.write().await;
        if is_over {
            return;
        }
        // The last version is written at once.
        let mut rest = changes.clone();
        let ends = async { while rest.changed().await.is_ok() {} };
        tokio::select! {
            () = sleep(target.interval().max(start.elapsed())) => {}
            () = ends => {}
        }
    }
}

/// Writes a file on the blocking pool. Clones take turns.
#[derive(Clone)]
pub(crate) struct Writer {
    kind: Kind,
    interval: Duration,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    file: ReplacedFile,
    contents: Box<dyn FnMut() -> String + Send>,
    /// `None` after an error.
    written: Option<String>,
    has_failed: bool,
}

impl Writer {
    pub(crate) fn new(
        kind: Kind,
        file: ReplacedFile,
        interval: Duration,
        contents: impl FnMut() -> String + Send + 'static,
    ) -> Self {
        let inner = Inner {
            file,
            contents: Box::new(contents),
            written: None,
            has_failed: false,
        };
        Self {
            kind,
            interval,
            inner: Arc::new(Mutex::new(inner)),
        }
    }

    /// Brings the file up to date now. The first of a series of errors is also logged.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let kind = self.kind;
        // The thread owns the lock, so a cancelled flush cannot overwrite a later one.
        let mut inner = Arc::clone(&self.inner).lock_owned().await;
        // Sorting and printing a long list takes time, and the member runs on this thread.
        spawn_blocking(move || inner.write(kind)).await?
    }
}

impl Target for Writer {
    async fn write(&mut self) {
        // The error is logged, and the next check of the file retries.
        let _ = self.flush().await;
    }

    async fn is_intact(&self) -> bool {
        let inner = Arc::clone(&self.inner).lock_owned().await;
        spawn_blocking(move || inner.is_intact())
            .await
            .unwrap_or(false)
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
        if self.written.as_ref() == Some(&contents) && self.is_intact() {
            return Ok(());
        }
        let outcome = self.file.replace(&contents);
        match &outcome {
            Ok(()) if self.has_failed => info!("the {kind} is up to date again"),
            Err(error) if !self.has_failed => {
                let path = self.file.path();
                error!("the {kind} {path:?} is out of date: {error}");
            }
            Ok(()) | Err(_) => {}
        }
        self.has_failed = outcome.is_err();
        self.written = outcome.is_ok().then_some(contents);
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::pause;

    /// Records when it is written.
    struct Times<'a> {
        start: Instant,
        milliseconds: &'a mut Vec<u128>,
        takes: Duration,
        is_intact: bool,
    }

    impl Target for Times<'_> {
        async fn write(&mut self) {
            self.milliseconds.push(self.start.elapsed().as_millis());
            sleep(self.takes).await;
        }

        async fn is_intact(&self) -> bool {
            self.is_intact
        }

        fn interval(&self) -> Duration {
            Duration::from_millis(100)
        }
    }

    /// Runs [`keep`] while `play` goes on. Returns the times of the writes, in milliseconds.
    fn written<F: Future<Output = ()>>(
        takes: Duration,
        is_intact: bool,
        play: impl FnOnce(watch::Sender<()>) -> F,
    ) -> Vec<u128> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime");
        let mut milliseconds = Vec::new();
        runtime.block_on(async {
            pause();
            let (sender, changes) = watch::channel(());
            let target = Times {
                start: Instant::now(),
                milliseconds: &mut milliseconds,
                takes,
                is_intact,
            };
            tokio::join!(keep(target, changes), play(sender));
        });
        milliseconds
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
    fn slow_files_are_written_less_often() {
        let takes = Duration::from_millis(400);
        let times = written(takes, true, async |changes| {
            for _ in 0..300 {
                changes.send_replace(());
                sleep(Duration::from_millis(10)).await;
            }
        });
        assert!(times.len() >= 4, "{times:?}");
        let others = &times[..times.len() - 1];
        let gaps = others.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(gaps.min() >= Some(800), "{times:?}");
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

    #[tokio::test]
    async fn unchanged_contents_are_not_written_again() {
        let path = std::env::temp_dir().join(format!("foca-unchanged-{}", std::process::id()));
        let file = ReplacedFile::at(&path).unwrap();
        let writer = Writer::new(Kind::State, file, Duration::ZERO, || "same".to_owned());
        writer.flush().await.unwrap();
        // A marker of the same length, which a second write would replace.
        std::fs::write(&path, "mark").unwrap();
        writer.flush().await.unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "mark");
        std::fs::remove_file(&path).unwrap();
    }
}
