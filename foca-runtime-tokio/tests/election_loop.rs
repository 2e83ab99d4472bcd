//! The election loop of `docs/METADATA.md`, on a runtime with a single thread.

#![allow(
    dead_code,
    reason = "the page has a case that these jobs do not return"
)]

use std::io;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use foca_runtime_tokio::{
    Config, Ended, Handle, Leadership, NodeConfig, NodeId, PostcardCodec, QueryError, bind, spawn,
};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;

/// Only guards against a hang.
const TIMEOUT: Duration = Duration::from_secs(60);

enum JobError {
    /// The store has seen this greater token.
    Rejected(u64),
    Failed,
}

async fn run_job<J>(node: Handle, job: J) -> Result<(), Ended>
where
    J: Fn(&Leadership) -> Result<(), JobError> + Clone + Send + 'static,
{
    let election = node.election(|member| member.tag("role") == "worker");
    let mut election = election.quorum(2);
    loop {
        let term = election.elected().await?;
        let job = job.clone();
        // Blocking here could stall the driver, and another member would take over.
        match tokio::task::spawn_blocking(move || job(&term)).await {
            Ok(Ok(())) => tokio::time::sleep(Duration::from_secs(60)).await,
            Ok(Err(JobError::Rejected(stored_token))) => election.rejected(stored_token),
            // The job has failed or panicked.
            Ok(Err(JobError::Failed)) | Err(_) => election.step_down(),
        }
    }
}

#[test]
fn page_shows_the_loop_above() {
    let page = include_str!("../../docs/METADATA.md");
    let (_, code) = page.split_once("enum JobError").expect("the example");
    let (code, _) = code.split_once("```").expect("its end");
    assert!(include_str!("election_loop.rs").contains(code));
}

/// Starts two members that run the loop.
fn start_workers<J>(job: J) -> io::Result<[Handle; 2]>
where
    J: Fn(&Leadership) -> Result<(), JobError> + Clone + Send + 'static,
{
    let start = |seed: Option<&Handle>| {
        let io = bind(([127, 0, 0, 1], 0).into())?;
        let config = NodeConfig::new(NodeId::starting_now(io.local_addr()?), PostcardCodec)
            .config(Config::fast())
            .tags([("role", "worker")])
            .seeds(seed.map(|seed| seed.identity().socket_addr()));
        let (node, _) = spawn(io, config)?;
        tokio::spawn(run_job(node.clone(), job.clone()));
        io::Result::Ok(node)
    };
    let first = start(None)?;
    let second = start(Some(&first))?;
    Ok([first, second])
}

#[tokio::test]
async fn members_respond_while_the_job_blocks() -> io::Result<()> {
    let (report, mut reports) = unbounded_channel();
    let (release, released) = mpsc::channel();
    let released = Arc::new(Mutex::new(released));
    let [first, second] = start_workers(move |_| {
        let _ = report.send("started");
        let released = released.lock().expect("no panic").recv_timeout(TIMEOUT);
        let _ = report.send(released.map_or("timed out", |()| "released"));
        Ok(())
    })?;
    assert_eq!(timeout(TIMEOUT, reports.recv()).await?, Some("started"));

    // This round trip needs both drivers.
    let response = first.query(&second.identity(), "any", b"", TIMEOUT).await;
    release.send(()).expect("the job exists");
    assert_eq!(timeout(TIMEOUT, reports.recv()).await?, Some("released"));
    assert_eq!(response, Err(QueryError::Unanswered));
    Ok(())
}

#[tokio::test]
async fn panicking_job_goes_to_the_other_member_and_back() -> io::Result<()> {
    let (report, mut holders) = unbounded_channel();
    let _workers = start_workers(move |term| {
        let _ = report.send(term.holder.clone());
        panic!("a bug in the job")
    })?;
    let mut previous = timeout(TIMEOUT, holders.recv()).await?;
    let mut handovers = 0;
    while handovers < 2 {
        let holder = timeout(TIMEOUT, holders.recv()).await?;
        assert!(holder.is_some(), "both loops have ended");
        handovers += usize::from(holder != previous);
        previous = holder;
    }
    Ok(())
}
