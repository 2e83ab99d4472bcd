//! An application that competes for leadership, and writes to a fenced store while it leads.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, SystemTime};

use foca_runtime_tokio::{Config, NodeId, Transports, bind_transports, spawn};

use crate::stack::tagged_config;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A candidate in an election with a quorum of over half.
#[derive(clap::Args, Debug)]
pub struct Candidate {
    addr: SocketAddr,
    /// The size of the cluster
    members: usize,
    /// A file with one line for each accepted write: the token, the Unix time and the port
    store: PathBuf,
    #[arg(long)]
    seed: Vec<SocketAddr>,
    #[arg(long, default_value = "lan", value_parser = parse_profile)]
    profile: Config,
    #[arg(long, default_value_t)]
    transport: Transports,
}

impl Candidate {
    /// Joins the cluster, prints a line once it is complete, and writes while it leads. Leaves
    /// gracefully when stdin closes.
    ///
    /// # Errors
    ///
    /// Fails if the node cannot start, or the store is unusable.
    pub fn run(self) -> io::Result<()> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().build()?.block_on(async {
            let port = self.addr.port();
            let config = tagged_config(NodeId::starting_now(self.addr), port.into())
                .config(self.profile)
                .seeds(self.seed);
            let (node, task) = spawn(bind_transports(self.addr, self.transport)?, config)?;
            let mut election = node.election(|_| true).quorum(self.members / 2 + 1);
            while node.view().len() < self.members {
                tokio::time::sleep(WRITE_INTERVAL).await;
            }
            println!("joined");

            let runtime = tokio::runtime::Handle::current();
            thread::spawn(move || {
                io::stdin().lines().for_each(drop);
                runtime.block_on(node.leave_gracefully(LEAVE_TIMEOUT))
            });
            while let Ok(leadership) = election.elected().await {
                match write(&self.store, leadership.token, port)? {
                    Some(stored_token) => election.rejected(stored_token),
                    None => tokio::time::sleep(WRITE_INTERVAL).await,
                }
            }
            task.await?
        })
    }
}

/// Appends a line to the store, or returns the greater token that it has seen.
fn write(store: &Path, token: u64, port: u16) -> io::Result<Option<u64>> {
    let text = fs::read_to_string(store)?;
    let last = text.lines().last();
    let stored_token = last.and_then(|line| line.split(' ').next()?.parse().ok());
    if stored_token > Some(token) {
        return Ok(stored_token);
    }
    let time = SystemTime::UNIX_EPOCH.elapsed().map_err(io::Error::other)?;
    let line = format!("{token} {} {port}\n", time.as_secs_f64());
    let mut file = OpenOptions::new().append(true).open(store)?;
    file.write_all(line.as_bytes())?;
    Ok(None)
}

fn parse_profile(name: &str) -> Result<Config, &'static str> {
    match name {
        "lan" => Ok(Config::lan()),
        "fast" => Ok(Config::fast()),
        "wan" => Ok(Config::wan()),
        "local" => Ok(Config::local()),
        _ => Err("expected lan, fast, wan or local"),
    }
}
