//! The control socket of the child agent.

use std::path::{Path, PathBuf};
use std::{env, fs};

use nix::unistd::mkdtemp;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::Failure;
use crate::client::schema::Info;
use crate::commands::standby::activation::{GAP_MAX, Report};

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

    pub(super) async fn report(&self) -> Report {
        let body = self.request("GET /v1/info").await;
        match body.and_then(|body| serde_json::from_str::<Info>(&body).ok()?.election) {
            Some(election) if election.leading => Report::Leading,
            Some(election) if election.leader.is_some() => Report::Following,
            Some(_) => Report::NoLeader,
            None => Report::Unresponsive,
        }
    }

    /// Returns the body of the response. Unlike the client commands this does not block, so that a
    /// frozen agent delays neither signals nor deadlines.
    pub(super) async fn request(&self, request: &str) -> Option<String> {
        let exchange = async {
            let mut stream = UnixStream::connect(&self.path).await.ok()?;
            let head = format!("{request} HTTP/1.0\r\nContent-Length: 0\r\n\r\n");
            stream.write_all(head.as_bytes()).await.ok()?;
            let mut response = String::new();
            stream.read_to_string(&mut response).await.ok()?;
            Some(response.split_once("\r\n\r\n")?.1.to_owned())
        };
        timeout(GAP_MAX, exchange).await.ok()?
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Some(directory) = &self.directory {
            let _ = fs::remove_dir_all(directory);
        }
    }
}
