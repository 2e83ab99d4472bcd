//! `keys` in clusters with applications, and on networks that drop datagrams.

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::thread;

use foca_runtime_tokio::crypto::{CheckedEnvelope, ClusterTag, KeyId, Plaintext};
use foca_runtime_tokio::io::Instant;
use foca_runtime_tokio::protocol::Node;
use foca_runtime_tokio::{Addresses, Handle, NodeConfig, NodeId, PostcardCodec, Transports, join};
use tokio::runtime::Runtime;

use crate::support::client::{TestCluster, cli, cli_args, cli_output};
use crate::support::harness::{
    Agent, HANG_TIMEOUT, command, directory, launcher, run_to_completion,
};

/// Returns a secret file with one key for each digit.
fn secret(digits: &str) -> String {
    let lines = digits.chars().map(|digit| digit.to_string().repeat(64));
    lines.collect::<Vec<_>>().join("\n")
}

fn write_secret(directory: &Path, digits: &str) -> String {
    let file = directory.join("secret");
    fs::write(&file, secret(digits)).expect("a file");
    file.to_str().expect("UTF-8").to_owned()
}

/// An agent, and applications that join it.
struct Cluster {
    agent: Agent,
    socket: PathBuf,
    runtime: Runtime,
    transports: Transports,
}

impl Cluster {
    fn new(agents: &TestCluster, transports: Transports, options: &[&str]) -> Self {
        let transport = format!("--transport={transports}");
        let (agent, socket) = agents.start("agent", &[options, &[&transport]].concat());
        Self {
            agent,
            socket,
            runtime: Runtime::new().expect("a runtime"),
            transports,
        }
    }

    fn add(&self, configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Handle {
        self.add_at("127.0.0.1:0", configure)
    }

    fn add_at(&self, addr: &str, configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Handle {
        let addrs = Addresses::new().bind(addr).expect("an address");
        let addrs = addrs.transports(self.transports);
        let joining = join(addrs, |config| configure(config.seeds([self.agent.addr])));
        let (node, _) = self.runtime.block_on(joining).expect("a node");
        let wait = format!("wait {} --timeout 20s", node.identity().socket_addr());
        assert_eq!(cli(&self.socket, &wait).0, 0);
        node
    }
}

#[test]
fn expect_fails_exactly_while_an_application_is_a_step_behind() {
    let agents = TestCluster::new("keys-rotate");
    let file = write_secret(&agents.directory, "1");
    let cluster = Cluster::new(&agents, Transports::Udp, &["--secret-file", &file]);
    let apps = ["plain", "serving"].map(|name| {
        cluster.add(|config| {
            config
                .cluster("keys-rotate")
                .secret(&*secret("1"))
                .name(name)
        })
    });
    let mut queries = apps[1].queries();
    cluster.runtime.spawn(async move {
        while let Some(query) = queries.next().await {
            query.respond("0.7").expect("a short response");
        }
    });

    for digits in ["12", "21", "2"] {
        write_secret(&agents.directory, digits);
        assert_eq!(cli(&cluster.socket, "reload").0, 0);
        let expect = || cli_args(&cluster.socket, &["keys", "--expect", &file]);
        for (app, behind) in apps.iter().zip(["plain, serving", "serving"]) {
            let (code, _, error) = expect();
            let is_named = error.contains(&format!("not in use on {behind}\n"));
            assert!(code == 1 && is_named, "{digits}: {error}");
            app.set_secret(&*secret(digits)).expect("valid");
        }
        let (code, text, error) = expect();
        assert!(code == 0 && text.contains("3 of 3"), "{text}{error}");
        assert_eq!(text.contains("nothing is left to do"), digits == "2");
    }
}

/// Runs the checks of SECURITY.md for the first two steps of enabling encryption.
#[test]
fn each_step_of_enabling_encryption_passes_only_its_own_check() {
    let page = include_str!("../../../../docs/SECURITY.md");
    let checks = page
        .lines()
        .filter(|line| line.starts_with("foca-agent keys |"));
    let checks: Vec<_> = checks.collect();
    assert_eq!(checks.len(), 2);
    for (name, agent, app, passes) in [
        ("keys-1", "send", Plaintext::Send, [true, false]),
        ("keys-1-2", "accept", Plaintext::Send, [false, false]),
        ("keys-2", "accept", Plaintext::Accept, [false, true]),
    ] {
        let agents = TestCluster::new(name);
        let file = write_secret(&agents.directory, "1");
        let options = ["--secret-file", &file, "--plaintext", agent];
        let cluster = Cluster::new(&agents, Transports::Udp, &options);
        cluster.add(|config| config.cluster(name).secret(&*secret("1")).plaintext(app));
        let outcomes = checks.iter().map(|check| shell(check, &cluster.socket, ""));
        assert_eq!(outcomes.collect::<Vec<_>>(), passes, "{name}");
    }
}

/// Runs a command line that starts with `foca-agent`, and returns whether it succeeds.
fn shell(line: &str, socket: &Path, file: &str) -> bool {
    let line = line.replacen("foca-agent", "\"$0\"", 1);
    let mut shell = launcher("sh");
    shell.args(["-c", &line.replace("FILE", "\"$1\"")]);
    shell.args([env!("CARGO_BIN_EXE_foca-agent"), file]);
    shell.env("FOCA_AGENT", socket);
    run_to_completion(HANG_TIMEOUT, shell).status.success()
}

#[test]
fn suggested_command_works_in_a_named_cluster_over_tcp() {
    let name = "it's $keys";
    let agents = TestCluster::new(name);
    let file = write_secret(&agents.directory, "1");
    let cluster = Cluster::new(&agents, Transports::Tcp, &["--secret-file", &file]);
    cluster.add(|config| {
        config
            .cluster(name)
            .secret(&*secret("1"))
            .receive_meta(false)
    });

    let (code, text, error) = cli_output(&cluster.socket, "keys");
    assert!(code == 1 && error.contains("cannot report keys"), "{error}");
    let suggested = text.split('`').nth(1).expect("a command");
    assert!(shell(suggested, &cluster.socket, &file), "{suggested}");
}

#[test]
fn custom_envelope_and_agent_without_a_full_report_fail_the_check() {
    let agents = TestCluster::new("keys-unknown");
    let cluster = Cluster::new(&agents, Transports::Udp, &[]);
    let envelope = CheckedEnvelope::new(ClusterTag::from_name("keys-unknown"));
    let members = [
        cluster.add(|config| config.cluster("keys-unknown").name("app")),
        cluster.add(|config| config.envelope(envelope).name("custom")),
        cluster.add(|config| config.cluster("keys-unknown").name("lost").agent()),
    ];
    // None of them responds to `_keys`, as if those responses were lost.
    let _unread = members.each_ref().map(Handle::queries);

    let (code, text, error) = cli_output(&cluster.socket, "keys");
    let problems = "1 member did not respond: lost; 1 member cannot report keys: custom\n";
    assert!(code == 1 && error.ends_with(problems), "{error}");
    assert!(text.contains("app  accepts plaintext"), "{text}");
    assert!(text.contains("custom  it has a custom envelope"), "{text}");
}

#[test]
fn application_at_the_address_of_a_failed_member_has_its_own_row() {
    let agents = TestCluster::new("keys-reuse");
    let cluster = Cluster::new(&agents, Transports::Udp, &[]);
    let (mut web, _) = agents.start("web", &["-a", &cluster.agent.addr.to_string()]);
    let addr = web.addr.to_string();
    let wait_for = |event: &str, name: &str| {
        let line = format!("member {event} {addr} ({name})");
        cluster.agent.wait_for_line(&line);
    };
    wait_for("up", "web");
    web.kill();
    wait_for("down", "web");
    let _app = cluster.add_at(&addr, |config| config.cluster("keys-reuse").name("app"));
    wait_for("up", "app");

    let (code, text, error) = cli_output(&cluster.socket, "keys");
    assert!(text.contains("app  accepts plaintext"), "{text}");
    assert_eq!(text.matches("web  down").count(), 1, "{text}");
    assert!(
        code == 1 && error.ends_with("(listed on agent)\n"),
        "{error}"
    );
}

#[test]
fn agent_says_so_in_its_key_ids() {
    let agents = TestCluster::new("keys-mark");
    let cluster = Cluster::new(&agents, Transports::Udp, &[]);
    let app = cluster.add(|config| config.cluster("keys-mark"));
    cluster.runtime.block_on(app.ready()).expect("running");
    let view = app.view();
    let agent = view.iter().find(|it| !it.is_me).expect("the agent");
    let query = app.query(&agent.id, "_key_ids", b"", HANG_TIMEOUT);
    let report = br#"{"accepts":["plaintext"],"sends":"plaintext","agent":true}"#;
    assert_eq!(cluster.runtime.block_on(query), Ok(report.into()));
}

/// Starts a member with the keys `digits`, behind a network that delivers only the datagrams for
/// which `delivers` returns true. That function gets each datagram's key.
fn behind_filter(
    digits: &str,
    mut delivers: impl FnMut(Option<KeyId>) -> bool + Send + 'static,
) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let addr = socket.local_addr().expect("an address");
    let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec);
    let mut node = Node::new(config.secret(&*secret(digits)), Instant::ZERO).expect("a node");
    socket
        .set_read_timeout(Some(HANG_TIMEOUT))
        .expect("a timeout");
    thread::spawn(move || {
        let mut buffer = [0; 2_048];
        while let Ok(len) = socket.recv(&mut buffer) {
            if delivers(KeyId::of(&buffer[..len])) {
                let _ = node.handle_datagram(Instant::ZERO, &buffer[..len]);
            }
            while let Some((to, len)) = node.poll_transmit(Instant::ZERO, &mut buffer) {
                socket.send_to(&buffer[..len], to).expect("a datagram");
            }
        }
    });
    addr
}

fn keys_by_address(test: &str, digits: &str, addr: SocketAddr) -> String {
    let file = write_secret(&directory(test), digits);
    let keys = command(&["keys", "--secret-file", &file, &addr.to_string()]);
    String::from_utf8(run_to_completion(HANG_TIMEOUT, keys).stdout).expect("UTF-8")
}

#[test]
fn responses_to_its_own_probes_cause_no_warning() {
    // The first member responds in plaintext, and the second with a key that the client lacks.
    for (digits, mode, sends) in [
        ("1", "--plaintext=send", "plaintext"),
        ("21", "--name=b", ""),
    ] {
        let file = write_secret(&directory("member"), digits);
        let options = ["--secret-file", &file, mode];
        let agent = Agent::start(&directory("files"), "list", "127.0.0.1:0", &options);
        let mut keys = command(&["keys", &agent.addr.to_string()]);
        keys.env("FOCA_SECRET", secret("1"));
        let output = run_to_completion(HANG_TIMEOUT, keys);
        let [text, log] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("UTF-8"));
        assert!(text.contains(&format!(", sends {sends}")), "{text}");
        assert!(!log.contains("WARN"), "{log}");
    }
}

#[test]
fn key_counts_as_rejected_after_24_attempts() {
    // A response to the very last attempt could be late on a busy machine.
    for (lost, expected) in [(16, "accepts"), (24, "no answer")] {
        let (sender, attempts) = std::sync::mpsc::channel();
        let mut count = 0;
        let addr = behind_filter("1", move |key| {
            count += usize::from(key.is_some());
            sender.send(count).is_ok() && count > lost
        });
        let text = keys_by_address("keys-loss", "1", addr);
        assert!(text.contains(expected), "{lost}: {text}");
        assert!(attempts.try_iter().last() >= Some(24.min(lost + 1)));
    }
}

#[test]
fn keys_take_turns_and_are_listed_in_the_order_of_the_file() {
    let (sender, sent) = std::sync::mpsc::channel();
    let (mut first, mut has_seen_second) = (None, false);
    // The first key gets through only in its second turn.
    let addr = behind_filter("12", move |key| {
        has_seen_second |= *first.get_or_insert(key) != key;
        sender.send(key).is_ok() && has_seen_second
    });
    let text = keys_by_address("keys-turns", "12", addr);
    let mut turns: Vec<_> = sent.try_iter().map(|key| key.expect("sealed")).collect();
    turns.dedup();
    let (one, two) = (turns[0], turns[1]);
    assert_eq!(turns[..3], [one, two, one]);
    assert_eq!(text, format!("{addr}  accepts {one} {two}, sends {one}\n"));
}
