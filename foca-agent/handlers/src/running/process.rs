//! Execution of a handler command in its own process group, with a timeout.

use std::future::poll_fn;
use std::os::unix::process::CommandExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::process::{Command, Stdio};
use std::task::Poll;
use std::time::Duration;
use std::{env, io};

use foca_agent_os::process::group::{Group, POLL_INTERVAL, Stop as _};
use foca_agent_os::process::launch::exit_code;
use foca_http::Body;
use foca_runtime_tokio::limits::RESPONSE_BYTES_MAX;
use http_body::Body as _;
use nix::sys::signal::Signal;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;

/// Time that a timed-out command gets to exit after SIGTERM, before it is sent SIGKILL.
const KILL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How long to keep reading output after the command exits. A background job may hold the pipes
/// open indefinitely.
const OUTPUT_GRACE_PERIOD: Duration = Duration::from_millis(100);

/// Maximum number of bytes kept from the end of a command's stderr.
const STDERR_BYTES_MAX: usize = 1_024;

/// The exit code that is reported for a command that the agent has terminated.
const TERMINATED: i32 = 128 + Signal::SIGTERM as i32;

/// The exit status and captured output of a command.
#[derive(Debug)]
pub(crate) struct RunOutput {
    pub(crate) outcome: Outcome,
    /// The exit code or, if a signal killed the command, 128 plus the signal number, as in a shell.
    pub(crate) code: i32,
    /// Whether the agent has sent the command SIGTERM.
    pub(crate) is_terminated: bool,
    /// The first bytes of stdout, or nothing if stdout was not captured.
    pub(crate) stdout: Vec<u8>,
    /// The last [`STDERR_BYTES_MAX`] bytes of stderr.
    pub(crate) stderr: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Outcome {
    Succeeded,
    Failed,
    /// The command exceeded its timeout and was terminated.
    TimedOut,
    /// The event queue was full, so the command did not run.
    Dropped,
}

impl Outcome {
    pub(crate) const ALL: [Self; 4] =
        [Self::Succeeded, Self::Failed, Self::TimedOut, Self::Dropped];

    /// Returns the value of the `result` label in metrics.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Succeeded => "ok",
            Self::Failed => "failed",
            Self::TimedOut => "timeout",
            Self::Dropped => "dropped",
        }
    }
}

/// Runs `command` with `input` on stdin, and returns its exit status and output.
///
/// The command's whole process group is terminated if it runs longer than `time_limit`, or if the
/// future is dropped. It is also terminated once `stop` completes, and the run then lasts until the
/// whole group has exited, or until the time that `stop` returns. A panic fails only this run.
pub(crate) async fn run(
    command: Command,
    input: Body,
    time_limit: Duration,
    stop: impl Future<Output = Instant>,
) -> RunOutput {
    let mut run = pin!(try_run(command, input, time_limit, stop));
    let panicked = |_| Poll::Ready(Err(io::Error::other("the agent panicked during this run")));
    poll_fn(|cx| catch_unwind(AssertUnwindSafe(|| run.as_mut().poll(cx))).unwrap_or_else(panicked))
        .await
        .unwrap_or_else(|error| RunOutput {
            outcome: Outcome::Failed,
            // The exit code that shells use for a command that cannot be executed.
            code: 126,
            is_terminated: false,
            stdout: Vec::new(),
            stderr: error.to_string().into(),
        })
}

async fn try_run(
    mut command: Command,
    input: Body,
    time_limit: Duration,
    stop: impl Future<Output = Instant>,
) -> io::Result<RunOutput> {
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut group = Group::spawn(command)?;
    let stdin = group.leader.stdin.take();
    let mut stdout = group.leader.stdout.take();
    let mut stderr = group.leader.stderr.take();

    // Serve the pipes while waiting, because a full one would block the command.
    let mut stdout_head = Vec::new();
    let mut stderr_tail = Vec::new();
    let mut is_closed = false;
    let exit = {
        let mut streams = pin!(async {
            tokio::join!(
                write_stdin(stdin, input),
                read_head(stdout.as_mut(), &mut stdout_head),
                read_tail(stderr.as_mut(), &mut stderr_tail)
            )
        });
        let mut exit = pin!(supervise(&mut group, time_limit, stop));
        let exit = loop {
            tokio::select! {
                exit = &mut exit => break exit,
                _ = &mut streams, if !is_closed => is_closed = true,
            }
        };
        if !is_closed {
            is_closed = timeout(OUTPUT_GRACE_PERIOD, streams).await.is_ok();
        }
        exit
    };

    // A background job of the command still holds its pipes.
    if !is_closed {
        let pipes = [stdout.map(TryInto::try_into), stderr.map(TryInto::try_into)];
        for pipe in pipes.into_iter().flatten() {
            if let Err(error) = pipe.and_then(spawn_drain) {
                warn!(
                    "cannot start a reader, so a handler's background job may get SIGPIPE: {error}"
                );
            }
        }
    }

    let (outcome, code) = exit?;
    Ok(RunOutput {
        outcome,
        code,
        is_terminated: group.is_terminated(),
        stdout: stdout_head,
        stderr: stderr_tail,
    })
}

/// Waits for the command or terminates it, and returns its outcome and exit code.
async fn supervise(
    group: &mut Group,
    time_limit: Duration,
    stop: impl Future<Output = Instant>,
) -> io::Result<(Outcome, i32)> {
    let mut stop = pin!(stop);
    tokio::select! {
        exit = timeout(time_limit, group.leader.wait()) => {
            if let Ok(status) = exit {
                return Ok(match exit_code(status?) {
                    0 => (Outcome::Succeeded, 0),
                    code => (Outcome::Failed, code.into()),
                });
            }
        }
        deadline = &mut stop => {
            group.signal(Signal::SIGTERM);
            // The shell can exit before a script that it has started has cleaned up.
            while group.is_running() && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
            }
            return Ok((Outcome::Failed, TERMINATED));
        }
    }

    // The command has timed out. A stop must not cancel its SIGKILL, if that is due in time.
    group.signal(Signal::SIGTERM);
    let kill = async {
        group.stop_within(KILL_GRACE_PERIOD).await;
        let _ = group.leader.wait().await;
    };
    tokio::select! {
        () = kill => {}
        () = async { sleep_until(stop.await).await } => {}
    }
    Ok((Outcome::TimedOut, TERMINATED))
}

/// Spawns `cat` to discard whatever a handler's background jobs still write to `pipe`, because
/// closing the pipe would kill them with SIGPIPE.
///
/// The reader is a process rather than a task, so that the jobs survive a restart of the agent and
/// cost the agent neither file descriptors nor CPU. `cat` exits when the last writer closes the
/// pipe, and tokio reaps it.
fn spawn_drain(pipe: Stdio) -> io::Result<Child> {
    // systemd sends SIGTERM to the jobs and their reader together, and a cleanup may still write.
    let mut cat = Command::new("/bin/sh");
    cat.args(["-c", "trap '' TERM; exec cat"])
        // The agent's environment can hold the secret.
        .env_clear()
        .envs(env::var_os("PATH").map(|path| ("PATH", path)))
        .stdin(pipe)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // Ctrl-C in the agent's terminal does not reach the jobs, so it must not reach their
        // reader.
        .process_group(0);
    tokio::process::Command::from(cat).spawn()
}

async fn write_stdin(stdin: Option<ChildStdin>, input: Body) {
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

/// Reads `stream` to its end, and stores its first bytes in `kept`. It keeps one byte more than
/// fits in a query response, so that the caller can detect oversized output.
async fn read_head(stream: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut stream) = stream else {
        return;
    };
    let max = RESPONSE_BYTES_MAX as u64 + 1;
    let _ = (&mut stream).take(max).read_to_end(kept).await;
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}

async fn read_tail(stream: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut stream) = stream else {
        return;
    };
    while stream.read_buf(kept).await.is_ok_and(|read| read > 0) {
        let excess = kept.len().saturating_sub(STDERR_BYTES_MAX);
        kept.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::future::pending;
    use std::io::{Read as _, Write as _};
    use std::time::Instant;

    use foca_agent_support::with_timeout;
    use nix::sys::signal::kill;
    use nix::unistd::Pid;
    use tokio::task::spawn_blocking;
    use tokio::time::{advance, pause, resume};

    use super::*;

    async fn shell(script: &str, input: &str, time_limit: Duration) -> RunOutput {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        run(command, Body::from(input.to_owned()), time_limit, pending()).await
    }

    #[tokio::test]
    async fn command_can_ignore_stdin_and_leave_a_background_job() {
        let input = "x".repeat(1_000_000);
        let start = Instant::now();
        let script = "sleep 60 & echo $! >&2; exit 3";
        let output = shell(script, &input, TEN_SECONDS).await;
        assert_eq!((output.outcome, output.code), (Outcome::Failed, 3));
        assert!(start.elapsed() < TEN_SECONDS);
        let job_pid = String::from_utf8(output.stderr).expect("UTF-8");
        let script = format!("kill {job_pid}");
        assert_eq!(
            shell(&script, "", TEN_SECONDS).await.code,
            0,
            "the job is still running"
        );
        let script =
            r#"test $(wc -c) -eq 1000000; e=$?; yes | head -c 9999 >&2; echo end >&2; exit $e"#;
        let output = shell(script, &input, TEN_SECONDS).await;
        assert_eq!((output.code, output.stderr.len()), (0, STDERR_BYTES_MAX));
        assert!(output.stderr.ends_with(b"end\n"));
    }

    #[tokio::test]
    async fn panic_fails_only_its_run() {
        struct Panics;

        impl http_body::Body for Panics {
            type Data = bytes::Bytes;
            type Error = std::convert::Infallible;

            fn poll_frame(
                self: std::pin::Pin<&mut Self>,
                _: &mut std::task::Context<'_>,
            ) -> Poll<Option<Result<http_body::Frame<Self::Data>, Self::Error>>> {
                panic!("on purpose")
            }
        }

        let output = run(
            Command::new("cat"),
            Body::finite(Panics),
            TEN_SECONDS,
            pending(),
        )
        .await;
        assert_eq!((output.outcome, output.code), (Outcome::Failed, 126));
    }

    #[tokio::test]
    async fn background_job_can_write_after_the_command_has_exited() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        // More than a pipe holds, so the job blocks unless the output is read.
        let script = "(until test -e go; do sleep 0.01; done
            head -c 200000 /dev/zero && head -c 200000 /dev/zero >&2; echo $? > status) &
            echo started";
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).current_dir(directory);
        command.stdout(Stdio::piped());
        let output = run(command, Body::from(String::new()), TEN_SECONDS, pending()).await;
        fs::write(directory.join("go"), "").expect("a file");
        assert_eq!(output.outcome, Outcome::Succeeded);
        assert_eq!(output.stdout, b"started\n");

        let status = timeout(TEN_SECONDS, async {
            loop {
                match fs::read_to_string(directory.join("status")) {
                    Ok(status) if !status.is_empty() => return status,
                    _ => sleep(POLL_INTERVAL).await,
                }
            }
        });
        assert_eq!(status.await.expect("the job finishes"), "0\n");
    }

    /// Runs `script`, waits for its first byte of output, pauses the clock and then awaits `then`.
    async fn once_ready(
        script: &str,
        stop: impl Future<Output = tokio::time::Instant>,
        then: impl Future,
    ) -> RunOutput {
        let (mut reader, writer) = io::pipe().expect("a pipe");
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).stdout(writer);
        let ready = spawn_blocking(move || reader.read_exact(&mut [0]));
        let run = run(command, Body::from(String::new()), TEN_SECONDS, stop);
        let and_then = async {
            with_timeout(ready)
                .await
                .expect("no panic")
                .expect("a line");
            pause();
            then.await
        };
        tokio::join!(run, and_then).0
    }

    #[tokio::test]
    async fn reader_of_a_background_job_survives_sigterm() {
        let (reader, mut writer) = io::pipe().expect("a pipe");
        let mut drain = spawn_drain(reader.into()).expect("it starts");
        // More than a pipe holds, so the reader runs once this returns.
        let output = vec![0; 200_000];
        writer.write_all(&output).expect("it reads");
        let script = format!("kill {}", drain.id().expect("it runs"));
        assert_eq!(shell(&script, "", TEN_SECONDS).await.code, 0);

        writer.write_all(&output).expect("it still reads");
        drop(writer);
        assert!(drain.wait().await.expect("a status").success());
    }

    #[tokio::test]
    async fn timeout_terminates_the_process_group() {
        let script = "(trap 'echo bye >&2; exit' TERM; echo; while :; do sleep 0.01; done) & wait";
        let then = async {
            advance(TEN_SECONDS).await;
            resume();
        };
        let output = once_ready(script, pending(), then).await;
        assert_eq!((output.outcome, output.code), (Outcome::TimedOut, 143));
        assert!(output.stderr.ends_with(b"bye\n"));
    }

    #[tokio::test]
    async fn command_that_ignores_sigterm_is_killed_five_seconds_later() {
        let start = tokio::time::Instant::now();
        let real_start = Instant::now();
        let mut ready_at = start;
        let then = async { ready_at = tokio::time::Instant::now() };
        let output = once_ready("trap '' TERM; echo; sleep 600", pending(), then).await;
        assert_eq!(output.outcome, Outcome::TimedOut);

        // The shell starts in real time, which can take seconds on a slow machine.
        assert!(start.elapsed().as_secs() >= 15 && ready_at.elapsed().as_secs() < 18);
        assert!(real_start.elapsed().as_secs() < 100, "it was not killed");
    }

    /// Stops a command `delay` after its timeout, whose SIGTERM it ignores. Returns whether it was
    /// killed.
    async fn stop_after_timeout(delay: Duration, cleanup_time: Duration) -> bool {
        let stop = async {
            sleep(TEN_SECONDS + delay).await;
            // The clock must not skip to the deadline while the kernel ends the process.
            resume();
            tokio::time::Instant::now() + cleanup_time
        };
        let script = "trap '' TERM; echo $$ >&2; echo; exec sleep 600";
        let output = once_ready(script, stop, async {}).await;
        let pid = String::from_utf8_lossy(&output.stderr).trim().parse();
        let is_gone = kill(Pid::from_raw(pid.expect("its stderr")), Signal::SIGKILL).is_err();
        assert_eq!(output.outcome, Outcome::TimedOut);
        is_gone
    }

    #[tokio::test]
    async fn stop_does_not_cancel_the_sigkill_of_a_timeout() {
        assert!(stop_after_timeout(Duration::from_millis(4_500), TEN_SECONDS).await);
    }

    #[tokio::test]
    async fn stop_does_not_wait_for_a_sigkill_beyond_its_deadline() {
        assert!(!stop_after_timeout(Duration::from_millis(500), Duration::ZERO).await);
    }

    const TEN_SECONDS: Duration = Duration::from_secs(10);
}
