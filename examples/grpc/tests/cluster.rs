// SPDX-License-Identifier: CC0-1.0
//! Clusters of real server processes on the loopback interface.
#![cfg(unix)]

use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use foca_grpc_example::client::{discover, execute};
use foca_grpc_example::cluster::{BUCKETS, bucket_of, grpc_addr, is_serving, owner, start};
use foca_grpc_example::proto::kv_server::KvServer;
use foca_grpc_example::proto::{Command as KvCommand, Reply, kv_client::KvClient};
use foca_grpc_example::server;
use foca_runtime_tokio::{Addresses, Handle, View, join};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;
use tonic::transport::Channel;
use tonic::transport::server::TcpIncoming;

const ANY: &str = "127.0.0.1:0";
const TIMEOUT: Duration = Duration::from_secs(30);
const RETENTION: Duration = Duration::from_secs(3);

/// The latest acknowledged value of each key.
type Writes = BTreeMap<String, String>;

fn kv(role: &str, bind: &str, seed: Option<&str>) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kv"));
    command.args([role, bind]).args(seed);
    command.stdout(Stdio::piped()).kill_on_drop(true);
    command
}

struct Server {
    process: Child,
    id: String,
}

impl Server {
    async fn start(seed: Option<&Self>) -> Self {
        Self::spawn(kv("server", ANY, seed.map(Self::addr))).await
    }

    async fn spawn(mut command: Command) -> Self {
        let mut process = command.spawn().expect("a process");
        let mut lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let line = timeout(TIMEOUT, lines.next_line()).await.expect("in time");
        let line = line.expect("text").expect("a running server");
        let id = line.trim_start_matches("serving as ").to_owned();
        Self { process, id }
    }

    fn addr(&self) -> &str {
        self.id.split('#').next().expect("an address")
    }

    async fn signal(&self, name: &str) {
        let kill = format!("kill -{name} {}", self.process.id().expect("a process"));
        let status = Command::new("sh").args(["-c", &kill]).status().await;
        assert!(status.expect("a shell").success());
    }

    async fn stop(mut self) {
        self.signal("TERM").await;
        let status = timeout(TIMEOUT, self.process.wait()).await;
        assert!(status.expect("a handover").expect("a status").success());
    }
}

struct Cluster {
    servers: Vec<Server>,
    node: Handle,
    channel: Channel,
}

impl Cluster {
    async fn start(size: usize) -> Self {
        let mut servers = Vec::new();
        for _ in 0..size {
            servers.push(Server::start(servers.first()).await);
        }
        let node = start(ANY, &[servers[0].addr().to_owned()], None).await;
        let node = node.expect("a member");
        let channel = discover(&node);
        let cluster = Self {
            servers,
            node,
            channel,
        };
        cluster.settle().await;
        cluster
    }

    async fn join(&mut self) {
        self.servers.push(Server::start(self.servers.first()).await);
    }

    async fn wait_for_servers(&self) -> View {
        let running = BTreeSet::from_iter(self.servers.iter().map(|server| server.id.clone()));
        let lists_them = |view: &View| {
            let serving = view.iter().filter(|member| is_serving(member));
            BTreeSet::from_iter(serving.map(|member| member.id.to_string())) == running
        };
        let view = timeout(TIMEOUT, self.node.wait_until(lists_them)).await;
        view.expect("in time").expect("a running node")
    }

    /// Waits until each bucket is served by its owner, and returns the primaries.
    async fn settle(&self) -> Vec<String> {
        let view = self.wait_for_servers().await;
        let start = Instant::now();
        let mut primaries = Vec::new();
        for bucket in 0..BUCKETS {
            let owner = owner(&view, bucket).expect("an owner").id.to_string();
            while self.get(&key_in(bucket)).await.primary != owner {
                assert!(start.elapsed() < TIMEOUT, "bucket {bucket} did not move");
                sleep(Duration::from_millis(20)).await;
            }
            primaries.push(owner);
        }
        primaries
    }

    async fn get(&self, key: &str) -> Reply {
        execute(&self.node, &self.channel, key, None)
            .await
            .expect("a read")
    }

    /// Writes four keys per bucket.
    async fn fill(&self, bytes: usize) -> Writes {
        let mut writes = Writes::new();
        for bucket in 0..BUCKETS {
            for key in keys_in("filled", bucket).take(4) {
                let value = key.clone() + &"x".repeat(bytes / (4 * BUCKETS as usize));
                let reply = execute(&self.node, &self.channel, &key, Some(&value)).await;
                reply.expect("a write");
                writes.insert(key, value);
            }
        }
        writes
    }

    /// Returns the keys that do not have their acknowledged value.
    async fn lost<'a>(&self, writes: &'a Writes) -> Vec<&'a String> {
        let mut lost = Vec::new();
        for (key, value) in writes {
            if self.get(key).await.value.as_ref() != Some(value) {
                lost.push(key);
            }
        }
        lost
    }
}

fn keys_in(prefix: &str, bucket: u32) -> impl Iterator<Item = String> {
    let keys = (0..).map(move |number| format!("{prefix}-{number}"));
    keys.filter(move |key| bucket_of(key) == bucket)
}

fn key_in(bucket: u32) -> String {
    keys_in("probe", bucket).next().expect("a key")
}

/// Steady requests, none of which may miss its deadline.
struct Load {
    stop: watch::Sender<()>,
    writers: Vec<JoinHandle<Writes>>,
}

impl Load {
    /// Starts eight writers, which write each key once, so that no later write hides a loss.
    fn start(cluster: &Cluster, name: &'static str) -> Self {
        let (stop, stopped) = watch::channel(());
        let spawn = |writer| {
            let (node, channel) = (cluster.node.clone(), cluster.channel.clone());
            let stopped = stopped.clone();
            tokio::spawn(async move {
                let mut writes = Writes::new();
                while stopped.has_changed().is_ok() {
                    let key = format!("{name}-{writer}-{}", writes.len());
                    let reply = execute(&node, &channel, &key, Some(&key)).await;
                    reply.expect("a write within its deadline");
                    writes.insert(key.clone(), key);
                    sleep(Duration::from_millis(40)).await;
                }
                writes
            })
        };
        let writers = (0..8).map(spawn).collect();
        Self { stop, writers }
    }

    async fn finish(self) -> Writes {
        drop(self.stop);
        let mut writes = Writes::new();
        for writer in self.writers {
            writes.extend(writer.await.expect("no missed deadline"));
        }
        assert!(!writes.is_empty());
        writes
    }
}

#[tokio::test]
async fn join_and_rolling_restart_lose_no_write_and_miss_no_deadline() {
    let mut cluster = Cluster::start(4).await;
    let mut writes = cluster.fill(10_000_000).await;
    let load = Load::start(&cluster, "load");

    cluster.join().await;
    cluster.settle().await;
    // Each stop follows a join at once, so moves overlap.
    for _ in 0..5 {
        cluster.servers.remove(0).stop().await;
        cluster.join().await;
    }
    cluster.settle().await;

    writes.extend(load.finish().await);
    assert_eq!(cluster.lost(&writes).await, [""; 0]);
}

#[tokio::test]
async fn crash_moves_only_the_buckets_of_that_server_and_empties_them() {
    let mut cluster = Cluster::start(5).await;
    let before = cluster.settle().await;
    let writes = cluster.fill(0).await;
    let load = Load::start(&cluster, "load");

    let victim = cluster.servers.iter().position(|s| s.id == before[0]);
    let mut victim = cluster.servers.remove(victim.expect("a primary"));
    victim.process.kill().await.expect("SIGKILL");
    let killed = Instant::now();
    // A request is retried until it succeeds, so the slowest one marks the last error.
    let mut requests = JoinSet::new();
    for bucket in 0..BUCKETS {
        let (node, channel) = (cluster.node.clone(), cluster.channel.clone());
        requests.spawn(async move {
            let reply = execute(&node, &channel, &key_in(bucket), None).await;
            reply.expect("a read within its deadline");
            killed.elapsed()
        });
    }
    cluster.wait_for_servers().await;
    let detected = killed.elapsed();
    let recovered = requests.join_all().await.into_iter().max().expect("a time");
    println!("detected after {detected:.1?}, last error after {recovered:.1?}");
    // The margin is for the other members to hear of it, and for a loaded machine.
    assert!(recovered < detected + Duration::from_secs(3));

    let after = cluster.settle().await;
    for (old, new) in before.iter().zip(&after) {
        assert_eq!(old != new, *old == victim.id);
    }
    let has_moved = |key: &String| before[bucket_of(key) as usize] == victim.id;
    for (key, value) in &writes {
        let expected = (!has_moved(key)).then_some(value);
        assert_eq!(cluster.get(key).await.value.as_ref(), expected, "{key}");
    }
    let loaded = load.finish().await;
    assert!(cluster.lost(&loaded).await.into_iter().all(has_moved));
}

#[tokio::test]
async fn copy_with_more_writes_survives_when_two_clusters_merge() {
    let (mut full, sparse) = tokio::join!(Cluster::start(1), Cluster::start(1));
    let writes = full.fill(0).await;
    for key in writes.keys().step_by(8) {
        let reply = execute(&sparse.node, &sparse.channel, key, Some("other")).await;
        reply.expect("a write");
    }
    let seed = sparse.node.identity().socket_addr();
    full.node.add_seeds([seed]).expect("a seed");
    full.servers.extend(sparse.servers);
    full.settle().await;

    let start = Instant::now();
    while !full.lost(&writes).await.is_empty() {
        assert!(start.elapsed() < TIMEOUT, "the wrong copy survived");
    }
}

#[tokio::test]
async fn discovery_skips_a_drained_member() {
    // This member announces the server's port at first, but is not in the server's cluster.
    let cluster = Cluster::start(1).await;
    let addr = cluster.node.view().iter().find_map(grpc_addr);
    let port = addr.expect("a server").port();
    let node = start(ANY, &[], Some(port)).await.expect("a member");
    let client = KvClient::new(discover(&node));
    let responds = async |limit| {
        let mut client = client.clone();
        let reply = timeout(limit, client.execute(KvCommand::default())).await;
        matches!(reply, Ok(Ok(_)))
    };
    assert!(responds(TIMEOUT).await);

    node.set_tag("drain", "true").expect("a short tag");
    let start = Instant::now();
    while responds(Duration::from_secs(2)).await {
        assert!(start.elapsed() < TIMEOUT, "a drained member gets requests");
    }
    node.remove_tag("drain").expect("a running node");
    assert!(responds(TIMEOUT).await);
}

#[tokio::test]
async fn client_program_writes_and_reads_and_oversized_value_is_rejected() {
    let cluster = Cluster::start(1).await;
    let server = &cluster.servers[0];
    let mut client = kv("client", ANY, Some(server.addr()));
    let mut client = client.stdin(Stdio::piped()).spawn().expect("a process");
    let mut stdin = client.stdin.take().expect("a pipe");
    stdin.write_all(b"a\na=b=c\na\n").await.expect("input");
    drop(stdin);
    let output = timeout(TIMEOUT, client.wait_with_output()).await;
    let output = output.expect("in time").expect("output");
    let id = &server.id;
    let expected = format!("{id}: None\n{id}: Some(\"b=c\")\n{id}: Some(\"b=c\")\n");
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);

    let reply = execute(
        &cluster.node,
        &cluster.channel,
        "a",
        Some(&"x".repeat(5 << 20)),
    )
    .await;
    assert_eq!(reply.expect_err("5 MiB").code(), Code::OutOfRange);
}

#[tokio::test]
async fn servers_start_with_a_shared_seed() {
    let free = UdpSocket::bind(ANY).and_then(|socket| socket.local_addr());
    let seed = free.expect("a port").to_string();
    let start_at = |bind| Server::spawn(kv("server", bind, Some(&seed)));
    let servers = tokio::join!(start_at(&seed), start_at(ANY), start_at(ANY));
    let node = start(ANY, &[servers.1.addr().to_owned()], None).await;
    let all = node.expect("a member").wait_for_members(4).await;
    assert!(
        all.expect("a running node")
            .get(&seed.parse().expect("an address"))
            .is_some()
    );
}

#[tokio::test]
async fn empty_servers_hide_no_data_when_they_merge() {
    let (mut full, empty) = tokio::join!(Cluster::start(2), Cluster::start(2));
    let writes = full.fill(0).await;
    let seed = empty.node.identity().socket_addr();
    full.node.add_seeds([seed]).expect("a seed");
    full.servers.extend(empty.servers);
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(3) {
        assert_eq!(full.lost(&writes).await, [""; 0]);
    }
    full.settle().await;
    assert_eq!(full.lost(&writes).await, [""; 0]);
}

/// Starts a server in this process, which sends at most 100 KB/s on each connection.
async fn start_slow_server(seed: Option<&Handle>) -> Handle {
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let target = incoming.local_addr().expect("an address");
    let proxy = TcpListener::bind(ANY).await.expect("a port");
    let port = proxy.local_addr().expect("an address").port();
    tokio::spawn(async move {
        while let Ok((outer, _)) = proxy.accept().await {
            let inner = TcpStream::connect(target).await.expect("a server");
            outer.set_nodelay(true).expect("a socket");
            inner.set_nodelay(true).expect("a socket");
            let (mut requests, mut to_client) = outer.into_split();
            let (mut responses, mut to_server) = inner.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_server).await });
            tokio::spawn(async move {
                let mut buffer = [0; 10_000];
                while let Ok(len @ 1..) = responses.read(&mut buffer).await
                    && to_client.write_all(&buffer[..len]).await.is_ok()
                {
                    sleep(Duration::from_micros(10 * len as u64)).await;
                }
            });
        }
    });
    let seed = seed.map(|seed| seed.identity().socket_addr().to_string());
    let addrs = Addresses::new()
        .bind(ANY)
        .and_then(|addrs| addrs.seeds(seed));
    let joined = join(addrs.expect("addresses"), |config| {
        let config = config.cluster("kv").tags([("grpc", port.to_string())]);
        config.retain_departed(RETENTION)
    });
    let (node, _driver) = joined.await.expect("a member");
    node.ready().await.expect("a running node");
    let server = Arc::new(server::Server::new(node.clone()));
    let service = KvServer::from_arc(Arc::clone(&server));
    let incoming = incoming.with_nodelay(Some(true));
    tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
    tokio::spawn(async move { server.rebalance().await.is_ok() });
    node
}

/// Waits until `primary` serves a key, and returns its value.
async fn read_from(primary: &Handle, channel: &Channel, key: &str) -> Option<String> {
    let read = async {
        loop {
            if let Ok(reply) = execute(primary, channel, key, None).await
                && reply.primary == primary.identity().to_string()
            {
                return reply.value;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(2 * TIMEOUT, read).await.expect("a move")
}

#[tokio::test]
async fn bucket_that_takes_twelve_seconds_still_moves() {
    let first = start_slow_server(None).await;
    let channel = discover(&first);
    let keys: Vec<_> = keys_in("large", 0).take(13).collect();
    for (index, key) in keys.iter().enumerate() {
        let value = "x".repeat(if index == 0 { 1 } else { 100_000 });
        let reply = execute(&first, &channel, key, Some(&value)).await;
        reply.expect("a write");
    }
    let second = start_slow_server(Some(&first)).await;
    first.set_tag("drain", "true").expect("a short tag");
    let value = read_from(&second, &channel, &keys[0]).await;
    assert_eq!(value.as_deref(), Some("x"));
}

#[tokio::test]
async fn buckets_follow_weights_and_the_end_of_retention() {
    let first = start_slow_server(None).await;
    let second = start_slow_server(Some(&first)).await;
    let channel = discover(&first);
    let has_bucket = |node: &Handle, view: &View, bucket| {
        owner(view, bucket).is_some_and(|owner| owner.id == node.identity())
    };
    let view = second.view();
    let bucket = (0..BUCKETS).find(|bucket| has_bucket(&first, &view, *bucket));
    let key = key_in(bucket.expect("a bucket"));
    read_from(&first, &channel, &key).await;
    let reply = execute(&first, &channel, &key, Some("x")).await;
    reply.expect("a write");

    second.set_tag("weight", "1000000").expect("a short tag");
    let value = read_from(&second, &channel, &key).await;
    assert_eq!(value.as_deref(), Some("x"));

    // Without a drain, its buckets have no owner until it is forgotten.
    let left = Instant::now();
    second.leave_gracefully(TIMEOUT).await.expect("a leave");
    // The bucket starts empty, or from the older copy if that has not been released yet.
    read_from(&first, &channel, &key).await;
    assert!(left.elapsed() >= RETENTION);
}
