//! `foca-agent forget` with lists of members, and against an application that waits for a majority
//! and never reads its events.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::{self, JoinHandle};

use foca_runtime_support::ports::reserve;
use foca_runtime_tokio::{Addresses, Election, join};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::support::client::{TestCluster, cli, cli_args, cli_output};
use crate::support::harness::{Agent, TIMEOUT, wait_until};

/// The last three fail. Their names would confuse a reader that splits the event at quotes.
const NAMES: [&str; 5] = ["a", "b", r"c\", r#"d","127.0.0.1:1#9"#, "é]]"];

/// Replicas in one thread. Once it has stopped, their sockets stay open, as if the host were gone.
struct Host {
    replicas: Vec<Election>,
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Runtime>,
}

impl Host {
    fn start(cluster: &str, members: &[(&str, SocketAddr)], seeds: &[SocketAddr]) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let mut replicas = Vec::new();
        for (name, addr) in members {
            let addrs = Addresses::new().bind(&addr.to_string());
            let joining = join(addrs.expect("an address"), |config| {
                let config = config.cluster(cluster).seeds(seeds.to_vec());
                config.name(*name).tags([("role", "worker")])
            });
            let (node, _) = runtime.block_on(joining).expect("a node");
            replicas.push(node.election(|it| it.tag("role") == "worker").majority());
        }

        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            let _ = runtime.block_on(stopped);
            runtime
        });
        Self {
            replicas,
            stop,
            thread,
        }
    }

    fn wait_for_leader(&self, quorum: usize) {
        let is_settled = |it: &Election| it.quorum() == quorum && it.leader().is_some();
        wait_until(TIMEOUT, "all see a leader", || {
            self.replicas.iter().all(is_settled).then_some(())
        });
    }

    /// Stops the `other` host. Returns its runtime, and the command that this host then advises.
    fn outlive(&self, other: Self) -> (Runtime, String) {
        self.wait_for_leader(3);
        drop(other.stop);
        let stopped = other.thread.join().expect("no panic");

        let command = |replica: &Election| {
            let command = replica.waiting_for()?.split('`').nth(1)?.to_owned();
            (command.split(' ').count() == 5).then_some(command)
        };
        let command = wait_until(3 * TIMEOUT, "both wait for three", || {
            command(&self.replicas[0]).and_then(|_| command(&self.replicas[1]))
        });
        (stopped, command)
    }
}

/// Returns a seed, a host with two replicas, and one with three.
fn start_application(cluster: &str) -> (String, Host, Host) {
    let members = NAMES.map(|name| (name, reserve(([127, 0, 0, 1], 0).into())));
    let seeds = members.map(|(_, addr)| addr);
    let hosts = [&members[..2], &members[2..]];
    let [kept, lost] = hosts.map(|members| Host::start(cluster, members, &seeds));
    (seeds[0].to_string(), kept, lost)
}

#[test]
fn advised_command_works_on_an_agent_that_started_after_the_failure() {
    let (seed, kept, lost) = start_application("forget-late");
    let (_stopped, command) = kept.outlive(lost);

    let cluster = TestCluster::new("forget-late");
    let (_agent, socket) = cluster.start("late", &["-a", &seed]);
    assert_eq!(cli(&socket, "wait 3 --timeout 20s").0, 0);
    let arguments = command.strip_prefix("foca-agent ").expect(&command);
    let (code, _, notes) = cli_output(&socket, arguments);
    assert_eq!((code, notes.lines().count()), (0, 3), "{notes}");
    kept.wait_for_leader(1);
}

#[test]
fn list_with_hostile_names_ends_the_wait() {
    let (seed, kept, lost) = start_application("forget-names");
    let cluster = TestCluster::new("forget-names");
    let (_agent, socket) = cluster.start("early", &["-a", &seed]);
    assert_eq!(cli(&socket, "wait 5 role=worker --timeout 20s").0, 0);
    let _stopped = kept.outlive(lost);

    wait_until(3 * TIMEOUT, "the agent lists three as down", || {
        (cli(&socket, "members --state down").1.lines().count() == 3).then_some(())
    });
    assert_eq!(cli_output(&socket, "forget --state down").0, 0);
    kept.wait_for_leader(1);
}

#[test]
fn more_addresses_than_the_event_queue_holds_are_forgotten() {
    let cluster = TestCluster::new("forget-many");
    let (a, socket) = cluster.start("a", &[]);
    let _b = cluster.start("b", &["-a", &a.addr.to_string()]);
    assert_eq!(cli(&socket, "wait 2 --timeout 20s").0, 0);

    let addrs = Vec::from_iter((1..=100).map(|port| format!("127.0.0.9:{port}")));
    let (code, _, notes) = cli_output(&socket, &format!("forget {}", addrs.join(" ")));
    assert_eq!((code, notes.lines().count()), (0, 100), "{notes}");
}

/// Lets members with these names join `ops` and leave. Returns the agents that remain, the socket of
/// `ops`, and the addresses of those that left.
fn after_leaves(cluster: &TestCluster, names: &[&str]) -> ([Agent; 2], PathBuf, Vec<SocketAddr>) {
    let (ops, socket) = cluster.start("ops", &[]);
    let seed = ["-a", &ops.addr.to_string()];
    // Without a peer, each command would warn.
    let (peer, _) = cluster.start("peer", &seed);
    ops.wait_for_line(&format!("member up {} (peer)", peer.addr));

    let mut addrs = Vec::new();
    for name in names {
        let (member, _) = cluster.start(name, &seed);
        ops.wait_for_line(&format!("member up {} ({name})", member.addr));
        member.signal("TERM");
        ops.wait_for_line(&format!("member left {} ({name})", member.addr));
        addrs.push(member.addr);
    }
    ([ops, peer], socket, addrs)
}

#[test]
fn list_is_tried_in_its_order_and_fails_at_the_end() {
    let cluster = TestCluster::new("forget-list");
    let (_agents, socket, _) = after_leaves(&cluster, &["web1", "web2"]);

    let (code, json, notes) = cli_output(&socket, "forget --json ops web2 typo web1 web2");
    assert_eq!(code, 11, "{notes}");
    assert!(notes.contains("error: ops is active"), "{notes}");
    assert!(notes.contains("error: no member is called typo"), "{notes}");
    assert_eq!(notes.lines().count(), 4, "{notes}");
    let json: Value = serde_json::from_str(&json).expect("one document");
    assert_eq!(json["forgotten"], 2);
    assert_eq!(
        [0, 1].map(|n| &json["members"][n]["name"]),
        ["web2", "web1"]
    );
}

#[test]
fn list_is_split_at_line_breaks_but_not_at_commas() {
    let cluster = TestCluster::new("forget-lines");
    let (_agents, socket, addrs) = after_leaves(&cluster, &["db", "db,eu", "web"]);

    // An unset variable must neither look like success, nor select all members.
    assert_eq!(cli_args(&socket, &["forget", "\r\n"]).0, 11);
    assert_eq!(cli_args(&socket, &["forget", "", "--state=left"]).0, 1);

    let (code, _, notes) = cli_args(&socket, &["forget", "db,eu\r\n\r\nweb\r"]);
    let expected = format!("forgot {} (db,eu)\nforgot {} (web)\n", addrs[1], addrs[2]);
    assert_eq!((code, notes), (0, expected));
    assert_eq!(cli(&socket, "members --all db").0, 0);
}

#[test]
fn lines_are_trimmed() {
    let cluster = TestCluster::new("forget-padded");
    let (_agents, socket, addrs) = after_leaves(&cluster, &["a", "b", "c"]);
    assert_eq!(cli_args(&socket, &["forget", "\u{feff} \r\n"]).0, 11);

    let [a, b, c] = [0, 1, 2].map(|index| addrs[index]);
    let list = format!("\u{feff}a\r\n \r\n\tb\u{a0}\r\n{c} \r\nb \r\n");
    let (code, _, notes) = cli_args(&socket, &["forget", &list]);
    let expected = format!("forgot {a} (a)\nforgot {b} (b)\nforgot {c} (c)\n");
    assert_eq!((code, notes), (0, expected));
}

#[test]
fn name_that_ends_with_a_space_is_not_trimmed() {
    let cluster = TestCluster::new("forget-space");
    let ([ops, _peer], socket, _) = after_leaves(&cluster, &["db"]);
    let addr = reserve(([127, 0, 0, 1], 0).into());
    let host = Host::start("forget-space", &[("db ", addr)], &[ops.addr]);
    assert_eq!(cli(&socket, "wait role=worker --timeout 20s").0, 0);
    drop(host.stop);
    drop(host.thread.join().expect("no panic"));
    ops.wait_for_text(&format!("member down {addr}"));

    let (code, _, notes) = cli_args(&socket, &["forget", "db "]);
    assert_eq!((code, notes), (0, format!("forgot {addr} (db )\n")));
    assert_eq!(cli(&socket, "members --all db").0, 0);
}

#[test]
fn log_has_one_line_for_each_forgotten_member() {
    let cluster = TestCluster::new("forget-log");
    let ([ops, _peer], socket, addrs) = after_leaves(&cluster, &["db", "web"]);
    let (db, web) = (addrs[0], addrs[1]);

    // The agent no longer lists the last two, so each of them is a single event.
    assert_eq!(cli_output(&socket, &format!("forget {db} web {web}")).0, 0);
    assert_eq!(cli_output(&socket, &format!("forget {db}")).0, 0);
    assert_eq!(cli(&socket, "event done").0, 0);
    let log = ops.wait_until(TIMEOUT, "all events are recorded", || {
        Some(cli(&socket, "log").1).filter(|log| log.contains("  done"))
    });
    let lines = log.lines().filter_map(|line| line.split(" forgot ").nth(1));
    let expected = format!("{db}; {web} (web); {web}; {db}");
    assert_eq!(Vec::from_iter(lines).join("; "), expected);
}
