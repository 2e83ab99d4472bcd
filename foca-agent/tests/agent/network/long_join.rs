//! `foca-agent join` with a whole subnet, in which most hosts are off.

use std::io::Write as _;
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

use serde_json::json;

use crate::support::client::{TestCluster, cli_output};
use crate::support::harness::{HANG_TIMEOUT, command, run_to_completion};
use crate::support::namespace::{is_isolated, replace_etc, run};

/// Three quarters of Linux's default send buffer. Once that is full, no ack leaves.
const QUEUED_BYTES_MAX: u64 = 156 * 1_024;

#[test]
fn long_join_leaves_room_for_acks_and_finds_the_last_seed() {
    if !is_isolated() {
        return;
    }
    run("ip link add name one type veth peer name two && ip link set one up && ip link set two up");
    run("ip address add 10.9.1.1/16 dev one");

    // Side by side, because each takes 30 s.
    let cluster = TestCluster::new("long-join");
    thread::scope(|scope| {
        for (name, commands, abandoned) in [("one", 1, 0), ("four", 4, 0), ("retried", 1, 6)] {
            let (agent, socket) = cluster.start_at(name, "10.9.1.1:0", &["--plaintext=send"]);
            let (live, _) =
                cluster.start_at(&format!("{name}-seed"), "10.9.1.1:0", &["--plaintext=send"]);
            scope.spawn(move || {
                let (agent, live) = (agent, live);
                let absent = (1..=255).map(|host| format!("10.9.0.{host}:7946"));
                let seeds: Vec<_> = absent.chain([live.addr.to_string()]).collect();
                let most = most_queued_bytes(agent.addr, || {
                    (0..abandoned).for_each(|_| abandon_join(&socket, &seeds));
                    join_concurrently(&socket, &seeds, commands);
                });
                assert!((1..QUEUED_BYTES_MAX).contains(&most), "{name}: {most}");
            });
        }
    });
}

/// An agent's list is long whenever its state file has over 16 peers.
#[test]
fn short_join_repeats_its_request_to_a_known_seed() {
    let cluster = TestCluster::new("short-join");
    let (_agent, socket) = cluster.start("a", &[]);
    let (seeds, addrs) = silent_seeds(17);
    seeds[0].set_nonblocking(true).expect("a socket");
    let requests = |addrs: &[String]| {
        assert_eq!(
            cli_output(&socket, &format!("join {}", addrs.join(" "))).0,
            1
        );
        std::iter::from_fn(|| seeds[0].recv(&mut [0; 2_000]).ok()).count()
    };

    // Two commands outlast the join timeout, after which the node's own rounds are seconds apart.
    requests(&addrs);
    requests(&addrs[..1]);
    let count = requests(&addrs[..1]);
    assert!(count >= 5, "{count} requests");
}

#[test]
fn long_join_adds_new_addresses_beside_the_known_seeds() {
    let cluster = TestCluster::new("added-join");
    let (_agent, socket) = cluster.start("a", &[]);
    let (seeds, addrs) = silent_seeds(18);

    // The second list is long, because it has over 16 addresses.
    for addrs in [&addrs[..1], &addrs[1..]] {
        let line = format!("join {}", addrs.join(" "));
        assert_eq!(cli_output(&socket, &line).0, 1);
    }

    // Only a seed that the agent kept gets requests once the command has ended.
    let last = &seeds[17];
    last.set_nonblocking(true).expect("a socket");
    while last.recv(&mut [0; 2_000]).is_ok() {}
    last.set_nonblocking(false).expect("a socket");
    last.set_read_timeout(Some(HANG_TIMEOUT)).expect("a socket");
    last.recv(&mut [0; 2_000]).expect("another request");
}

#[test]
fn repeated_long_join_contacts_every_name_again() {
    if !is_isolated() {
        return;
    }
    let cluster = TestCluster::new("named-join");
    replace_etc(&cluster.directory, "hosts", "127.0.0.1 seed.test\n");
    let (_agent, socket) = cluster.start("a", &[]);
    // These take two batches, and more of the node's rounds than fit into a command.
    let seeds = [(); 120].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a socket"));
    let mut line = "join".to_owned();
    for seed in &seeds {
        seed.set_nonblocking(true).expect("a socket");
        line += &format!(" seed.test:{}", seed.local_addr().expect("bound").port());
    }

    // By the last command, the join timeout has passed, and the rounds are seconds apart.
    for command in 1..=3 {
        assert_eq!(cli_output(&socket, &line).0, 1);
        let mut contacted = 0;
        for seed in &seeds {
            let requests = std::iter::from_fn(|| seed.recv(&mut [0; 2_000]).ok());
            contacted += requests.count().min(1);
        }
        assert_eq!(contacted, seeds.len(), "command {command}");
    }
}

#[test]
fn list_beyond_the_limit_adds_no_seed() {
    let cluster = TestCluster::new("excess-join");
    let (_own, own) = silent_seeds(3);
    let (agent, socket) = cluster.start("a", &["-a", &own[0], "-a", &own[1], "-a", &own[2]]);
    let (_seeds, addrs) = silent_seeds(254);
    let (code, text, error) = cli_output(&socket, &format!("join {}", addrs.join(" ")));
    assert_eq!((code, &*text), (1, ""));
    assert!(error.contains("cannot add 254 seeds"), "{error}");
    assert!(!agent.has_line(&format!("announcing to {}", addrs[0])));
}

/// Returns sockets that never respond, and their addresses.
fn silent_seeds(count: usize) -> (Vec<UdpSocket>, Vec<String>) {
    let bind = |_| {
        let seed = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        let addr = seed.local_addr().expect("an address").to_string();
        (seed, addr)
    };
    (0..count).map(bind).unzip()
}

/// Sends a request and disconnects, like a client under `timeout`.
fn abandon_join(socket: &Path, seeds: &[String]) {
    let body = json!({"seeds": seeds}).to_string();
    let length = body.len();
    let request = format!("POST /v1/join HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
    let mut stream = UnixStream::connect(socket).expect("it listens");
    stream.write_all(request.as_bytes()).expect("it reads");
    thread::sleep(Duration::from_millis(500));
}

/// Runs several commands at once, each of which must find the last seed.
fn join_concurrently(socket: &Path, seeds: &[String], commands: usize) {
    let expected = format!("{}: joined\n", seeds[seeds.len() - 1]);
    thread::scope(|scope| {
        for _ in 0..commands {
            scope.spawn(|| {
                let mut join = command(&["join"]);
                join.args(seeds).env("FOCA_AGENT", socket);
                let output = run_to_completion(HANG_TIMEOUT, join);
                assert!(output.stdout.ends_with(expected.as_bytes()), "{output:?}");
            });
        }
    });
}

/// Returns the most that the send buffer of the socket at `addr` holds during `action`.
fn most_queued_bytes(addr: SocketAddr, action: impl FnOnce() + Send) -> u64 {
    let port = format!(":{:04X}", addr.port());
    thread::scope(|scope| {
        let action = scope.spawn(action);
        let mut most = 0;
        while !action.is_finished() {
            for line in fs::read_to_string("/proc/net/udp").expect("Linux").lines() {
                let fields: Vec<_> = line.split_whitespace().collect();
                if fields[1].ends_with(&port) {
                    let (queued, _received) = fields[4].split_once(':').expect("two queues");
                    most = most.max(u64::from_str_radix(queued, 16).expect("a number"));
                }
            }
            thread::sleep(Duration::from_millis(50));
        }
        action.join().expect("it succeeds");
        most
    })
}
