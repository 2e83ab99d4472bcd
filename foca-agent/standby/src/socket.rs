//! The control socket of the child agent.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, io};

use foca_agent_api::election::{PASS_LEASE, POLL, PollResponse};
use foca_agent_client::schema::ErrorResponse;
use foca_agent_os::error::Failure;
use nix::unistd::mkdtemp;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::activation::{GAP_MAX, Report};

pub(super) struct Socket {
    pub(super) path: PathBuf,
    /// The private directory, which is removed on drop.
    directory: Option<PathBuf>,
}

impl Socket {
    /// Uses the path of `--control`, or else a private one. In the usual directory, the socket would
    /// make the host's agent ambiguous for client commands.
    pub(super) fn new(control: Option<&Path>) -> Result<Self, Failure> {
        if let Some(path) = control {
            return Ok(Self {
                path: path.to_owned(),
                directory: None,
            });
        }
        let parent = env::temp_dir();
        let directory = mkdtemp(&parent.join("foca-standby-XXXXXX")).map_err(|error| {
            Failure::Running(format!(
                "cannot create a directory in {parent:?}: {error}; set --control PATH"
            ))
        })?;
        Ok(Self {
            path: directory.join("agent.sock"),
            directory: Some(directory),
        })
    }

    pub(super) fn has_lost_directory(&self) -> bool {
        !self.path.with_file_name(".").exists()
    }

    /// Also claims the lease that the agent has received, if any.
    pub(super) async fn report(&self) -> io::Result<(Report, Option<Duration>)> {
        let PollResponse { lease, status } = self.post(POLL, "").await?;
        Ok((status.into(), lease))
    }

    /// Returns the name of the heir.
    pub(super) async fn pass_lease(&self, confirmed_at: Duration) -> io::Result<String> {
        let body = serde_json::to_string(&confirmed_at)?;
        self.post(PASS_LEASE, &body).await
    }

    pub(super) async fn step_down(&self) -> io::Result<IgnoredAny> {
        self.post("/v1/step-down", "").await
    }

    /// Returns the body of the response. Unlike the client commands this does not block, so that a
    /// frozen agent delays neither signals nor deadlines.
    async fn post<T: DeserializeOwned>(&self, route: &str, body: &str) -> io::Result<T> {
        let mut response = String::new();
        let exchange = async {
            let mut stream = UnixStream::connect(&self.path).await?;
            let len = body.len();
            let message = format!("POST {route} HTTP/1.0\r\nContent-Length: {len}\r\n\r\n{body}");
            stream.write_all(message.as_bytes()).await?;
            stream.read_to_string(&mut response).await
        };
        let timed_out = |_| io::Error::other(format!("no response within {GAP_MAX:?}"));
        timeout(GAP_MAX, exchange).await.map_err(timed_out)??;

        let Some((_, body)) = response.split_once("\r\n\r\n") else {
            return Err(io::Error::other("the agent closed the connection"));
        };
        match serde_json::from_str(body) {
            Ok(ErrorResponse { error }) => Err(io::Error::other(error.message)),
            Err(_) => Ok(serde_json::from_str(body)?),
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Some(directory) = &self.directory {
            let _ = fs::remove_dir_all(directory);
        }
    }
}

#[cfg(test)]
mod tests {
    use foca_runtime_support::skip::require;
    use tokio::io::Interest;
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn failed_request_has_its_real_cause() {
        let (reader, mut writer) = UnixStream::pair().unwrap();
        writer.shutdown().await.unwrap();
        let ready = reader.ready(Interest::READABLE).await.unwrap();
        if !require("`EPOLLRDHUP`", ready.is_read_closed()) {
            return;
        }

        let socket = Socket::new(None).unwrap();
        let cause = async || socket.report().await.unwrap_err().to_string();
        assert!(cause().await.starts_with("No such file"));

        let listener = UnixListener::bind(&socket.path).unwrap();
        let busy = "HTTP/1.0 503 Busy\r\n\r\n{\"error\":{\"code\":\"busy\",\"message\":\"later\"}}";
        for (response, expected) in [
            ("", "the agent closed the connection"),
            ("HTTP/1.0 200 OK\r\n\r\n{}", "missing field"),
            (busy, "later"),
        ] {
            let respond = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                assert!(stream.read(&mut [0; 1_024]).await.unwrap() > 0);
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let (cause, ()) = tokio::join!(cause(), respond);
            assert!(cause.starts_with(expected), "{cause}");
        }

        tokio::time::pause();
        assert_eq!(cause().await, "no response within 1s");
    }
}
