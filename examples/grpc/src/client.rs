// SPDX-License-Identifier: CC0-1.0
//! A client that balances its requests over the servers.

use std::collections::BTreeSet;
use std::time::Duration;

use foca_runtime_tokio::Handle;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::channel::{Change, Channel};
use tonic::{Code, Status};

use crate::cluster::{endpoint, grpc_addr, is_serving, servers};
use crate::proto::kv_client::KvClient;
use crate::proto::{Command, Reply};

/// How long a request is retried. This exceeds the time that it takes to detect a failed server.
pub const DEADLINE: Duration = Duration::from_secs(15);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a channel that balances over the servers that are not drained.
pub fn discover(node: &Handle) -> Channel {
    let (channel, changes) = Channel::balance_channel(64);
    let mut updates = node.watch();
    tokio::spawn(async move {
        let mut before = BTreeSet::new();
        while let Some(update) = updates.next().await {
            let serving = update.view.iter().filter(|member| is_serving(member));
            let after = BTreeSet::from_iter(serving.filter_map(grpc_addr));
            for &addr in after.symmetric_difference(&before) {
                let change = if after.contains(&addr) {
                    Change::Insert(addr, endpoint(addr))
                } else {
                    Change::Remove(addr)
                };
                if changes.send(change).await.is_err() {
                    return;
                }
            }
            before = after;
        }
    });
    channel
}

/// Reads a key, or writes it if there is a value. Both are idempotent, so failures are retried.
pub async fn execute(
    node: &Handle,
    channel: &Channel,
    key: &str,
    value: Option<&str>,
) -> Result<Reply, Status> {
    let mut client = KvClient::new(channel.clone());
    let start = Instant::now();
    let mut error = Status::deadline_exceeded("no server responded");
    while let Some(left) = DEADLINE.checked_sub(start.elapsed()) {
        let command = Command {
            key: key.to_owned(),
            value: value.map(str::to_owned),
            is_forwarded: false,
            servers: servers(&node.view()),
        };
        match timeout(left.min(ATTEMPT_TIMEOUT), client.execute(command)).await {
            Ok(Ok(reply)) => return Ok(reply.into_inner()),
            // The message is too large.
            Ok(Err(status)) if status.code() == Code::OutOfRange => return Err(status),
            Ok(Err(status)) => error = Status::deadline_exceeded(status.message()),
            Err(_) => {}
        }
        sleep(Duration::from_millis(50)).await;
    }
    Err(error)
}
