//! One run of a command, with all processes that it starts.

use std::future::poll_fn;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::pin::pin;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{env, io};

use foca_http::Body;
use foca_runtime_tokio::ANSWER_BYTES_MAX;
use http_body::Body as _;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::handlers::reaper::awaited;

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// How often a group that ends is looked at.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// How long output is read on after the command has ended, because something that it left running may have it open.
const REST: Duration = Duration::from_millis(100);

/// Most bytes of stderr that are kept, from its end.
const SAID_BYTES_MAX: usize = 1_024;

/// How a command has ended.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) outcome: Outcome,
    /// As shells show it.
    pub(crate) code: i32,
    /// The beginning of stdout, if that is a pipe.
    pub(crate) answer: Vec<u8>,
    /// The end of stderr.
    pub(crate) said: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Outcome {
    Done,
    Failed,
    /// It took too long.
    Ended,
    /// There was no room for the event, so nothing has run.
    Dropped,
}

impl Outcome {
    pub(crate) const ALL: [Self; 4] = [Self::Done, Self::Failed, Self::Ended, Self::Dropped];

    /// Its name in metrics.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Done => "ok",
            Self::Failed => "failed",
            Self::Ended => "timeout",
            Self::Dropped => "dropped",
        }
    }
}

/// Runs a command, and ends it with all that it has started if it takes too long, or if nobody waits for it any more.
pub(crate) async fn run(command: Command, input: Body, time_max: Duration) -> Ran {
    let attempt = attempt(command, input, time_max).await;
    attempt.unwrap_or_else(|error| Ran {
        outcome: Outcome::Failed,
        // What shells say of a command that they cannot start.
        code: 126,
        answer: Vec::new(),
        said: error.to_string().into(),
    })
}

async fn attempt(mut command: Command, input: Body, time_max: Duration) -> io::Result<Ran> {
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut group = Group::start(command)?;
    let stdin = group.leader.stdin.take();
    let mut stdout = group.leader.stdout.take();
    let mut stderr = group.leader.stderr.take();
    let (mut answer, mut said) = (Vec::new(), Vec::new());
    let mut is_closed = false;
    let ended = {
        let mut streams = pin!(async {
            tokio::join!(
                feed(stdin, input),
                keep_beginning(stdout.as_mut(), &mut answer),
                keep_end(stderr.as_mut(), &mut said)
            )
        });
        let ended = timeout(time_max, async {
            loop {
                tokio::select! {
                    status = group.leader.wait() => return status,
                    _ = &mut streams, if !is_closed => is_closed = true,
                }
            }
        });
        let ended = ended.await;
        if ended.is_err() {
            group.end().await;
        }
        if !is_closed {
            is_closed = timeout(REST, streams).await.is_ok();
        }
        ended
    };
    if !is_closed {
        let pipes = [stdout.map(TryInto::try_into), stderr.map(TryInto::try_into)];
        for pipe in pipes.into_iter().flatten() {
            if let Err(error) = pipe.and_then(spawn_drain) {
                warn!("cannot run `cat`, so a handler's background job may get SIGPIPE: {error}");
            }
        }
    }
    let (outcome, code) = match ended.map(|status| status.map(code)) {
        Ok(Ok(0)) => (Outcome::Done, 0),
        Ok(status) => (Outcome::Failed, status?),
        Err(_) => (Outcome::Ended, 128 + Signal::SIGTERM as i32),
    };
    Ok(Ran {
        outcome,
        code,
        answer,
        said,
    })
}

/// Discards what background jobs still write to `pipe`, because closing it would kill them with SIGPIPE.
///
/// The reader is a process rather than a task, so that jobs survive a restart of the agent and cost it neither file
/// descriptors nor CPU. It exits when the last writer closes the pipe, and tokio reaps it.
fn spawn_drain(pipe: Stdio) -> io::Result<()> {
    let mut cat = Command::new("cat");
    cat
        // The agent's environment can hold the secret.
        .env_clear()
        .envs(env::var_os("PATH").map(|path| ("PATH", path)))
        .stdin(pipe)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // Ctrl-C in the agent's terminal does not reach the jobs, so it must not reach their reader.
        .process_group(0);
    tokio::process::Command::from(cat).spawn().map(drop)
}

fn code(status: ExitStatus) -> i32 {
    let signal = || 128 + status.signal().unwrap_or_default();
    status.code().unwrap_or_else(signal)
}

/// A command that leads a process group of its own. If this is dropped while it runs, the group gets SIGTERM.
struct Group {
    leader: Child,
    id: Pid,
}

impl Group {
    fn start(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        let leader = tokio::process::Command::from(command).spawn()?;
        let id = leader.id().and_then(|id| i32::try_from(id).ok());
        let id = Pid::from_raw(id.ok_or(io::ErrorKind::NotFound)?);
        // The reaper runs on this thread, so it cannot have seen the child yet.
        awaited().insert(id);
        Ok(Self { leader, id })
    }

    /// Returns whether there is such a group.
    fn signal(&self, signal: Option<Signal>) -> bool {
        killpg(self.id, signal).is_ok()
    }

    async fn end(&mut self) {
        self.signal(Some(Signal::SIGTERM));
        let ended = async {
            let _ = self.leader.wait().await;
            while self.signal(None) {
                sleep(LOOK_INTERVAL).await;
            }
        };
        if timeout(GRACE, ended).await.is_err() {
            self.signal(Some(Signal::SIGKILL));
            let _ = self.leader.wait().await;
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        awaited().remove(&self.id);
        // What a command has left behind may go on.
        if self.leader.id().is_some() {
            self.signal(Some(Signal::SIGTERM));
        }
    }
}

async fn feed(stdin: Option<ChildStdin>, input: Body) {
    let (Some(mut stdin), mut input) = (stdin, pin!(input)) else {
        return;
    };
    while let Some(Ok(frame)) = poll_fn(|cx| input.as_mut().poll_frame(cx)).await {
        let Ok(data) = frame.into_data() else {
            continue;
        };
        // A command need not read its input.
        if stdin.write_all(&data).await.is_err() {
            return;
        }
    }
}

/// Keeps one byte more than an answer can have.
async fn keep_beginning(stream: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut stream) = stream else {
        return;
    };
    let max = ANSWER_BYTES_MAX as u64 + 1;
    let _ = (&mut stream).take(max).read_to_end(kept).await;
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}

async fn keep_end(stream: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut stream) = stream else {
        return;
    };
    while stream.read_buf(kept).await.is_ok_and(|read| read > 0) {
        let excess = kept.len().saturating_sub(SAID_BYTES_MAX);
        kept.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::time::Instant;
    use std::{fs, process};

    use tokio::task::spawn_blocking;
    use tokio::time::{advance, pause, resume};

    use super::*;
    use crate::daemon::tasks::in_time;

    async fn shell(script: &str, input: &str, time_max: Duration) -> Ran {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        run(command, Body::from(input.to_owned()), time_max).await
    }

    #[tokio::test]
    async fn command_can_ignore_its_input_and_leave_something_running() {
        let input = "x".repeat(1_000_000);
        let start = Instant::now();
        let script = "sleep 60 & echo $! >&2; exit 3";
        let ran = shell(script, &input, TEN_SECONDS).await;
        assert_eq!((ran.outcome, ran.code), (Outcome::Failed, 3));
        assert!(start.elapsed() < TEN_SECONDS);
        let left = String::from_utf8(ran.said).expect("text");
        let script = format!("kill {left}");
        assert_eq!(shell(&script, "", TEN_SECONDS).await.code, 0, "it goes on");
        let script =
            r#"test "$(wc -c)" = 1000000; e=$?; yes | head -c 9999 >&2; echo end >&2; exit $e"#;
        let ran = shell(script, &input, TEN_SECONDS).await;
        assert_eq!((ran.code, ran.said.len()), (0, SAID_BYTES_MAX));
        assert!(ran.said.ends_with(b"end\n"));
    }

    #[tokio::test]
    async fn background_job_can_write_after_the_command_has_exited() {
        let directory = env::temp_dir().join(format!("foca-agent-job-{}", process::id()));
        fs::create_dir_all(&directory).expect("a directory");
        // More than a pipe holds, so the job blocks unless the output is read.
        let script = "(until test -e go; do sleep 0.01; done
            head -c 200000 /dev/zero && head -c 200000 /dev/zero >&2; echo $? > status) &
            echo started";
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).current_dir(&directory);
        command.stdout(Stdio::piped());
        let ran = run(command, Body::from(String::new()), TEN_SECONDS).await;
        fs::write(directory.join("go"), "").expect("a file");
        assert_eq!(ran.outcome, Outcome::Done);
        assert_eq!(ran.answer, b"started\n");

        let status = timeout(TEN_SECONDS, async {
            loop {
                match fs::read_to_string(directory.join("status")) {
                    Ok(status) if !status.is_empty() => return status,
                    _ => sleep(LOOK_INTERVAL).await,
                }
            }
        });
        assert_eq!(status.await.expect("the job finishes"), "0\n");
        fs::remove_dir_all(&directory).expect("it is ours");
    }

    /// Runs a script that writes a line once it is ready. Then the clock is paused, and `then` goes on.
    async fn once_ready(script: &str, then: impl Future) -> Ran {
        let (mut reader, writer) = io::pipe().expect("a pipe");
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).stdout(writer);
        let ready = spawn_blocking(move || reader.read_exact(&mut [0]));
        let run = run(command, Body::from(String::new()), TEN_SECONDS);
        let and_then = async {
            in_time(ready).await.expect("no panic").expect("a line");
            pause();
            then.await
        };
        tokio::join!(run, and_then).0
    }

    #[tokio::test]
    async fn command_that_takes_too_long_ends_with_all_that_it_started() {
        let script = "(trap 'echo bye >&2; exit' TERM; echo; while :; do sleep 0.01; done) & wait";
        let then = async {
            advance(TEN_SECONDS).await;
            resume();
        };
        let ran = once_ready(script, then).await;
        assert_eq!((ran.outcome, ran.code), (Outcome::Ended, 143));
        assert!(ran.said.ends_with(b"bye\n"));
    }

    #[tokio::test]
    async fn command_that_ignores_sigterm_is_killed_five_seconds_later() {
        let (start, really) = (tokio::time::Instant::now(), Instant::now());
        let ran = once_ready("trap '' TERM; echo; sleep 60", async {}).await;
        assert_eq!(ran.outcome, Outcome::Ended);
        assert!((15..18).contains(&start.elapsed().as_secs()));
        assert!(really.elapsed() < TEN_SECONDS);
    }

    const TEN_SECONDS: Duration = Duration::from_secs(10);
}
