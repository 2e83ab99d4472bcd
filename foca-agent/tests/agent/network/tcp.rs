//! `--transport`: gossip over TCP, and the switch between transports.

use std::io::Write as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use crate::support::harness::{Agent, TIMEOUT, command, directory, run_to_completion};
use crate::support::http::get;

/// Creates a directory with the file `secret`.
fn with_secret(test: &str) -> (PathBuf, String) {
    let directory = directory(test);
    let secret = directory.join("secret").to_str().expect("UTF-8").to_owned();
    let made = run_to_completion(TIMEOUT, command(&["secret", &secret]));
    assert!(made.status.success());
    (directory, secret)
}

fn start(directory: &Path, name: &str, addr: &str, transport: &str, seeds: &[String]) -> Agent {
    let mut run = command(&["run", addr, "--transport", transport, "--http=127.0.0.1:0"]);
    run.arg("--secret-file").arg(directory.join("secret"));
    run.args(seeds.iter().map(|seed| format!("--announce={seed}")));
    Agent::spawn(run, directory.join(name))
}

fn metric(agent: &Agent, series: &str) -> u64 {
    let metrics = get(agent, "/metrics");
    let value = metrics.lines().find_map(|line| line.strip_prefix(series));
    value.expect(series).trim().parse().expect("a count")
}

#[cfg(target_os = "linux")]
fn assert_no_down(log: &str) {
    assert!(!log.contains("member down"), "{log}");
}

#[cfg(target_os = "linux")]
#[test]
fn cluster_switches_to_tcp_and_back_without_a_down_verdict() {
    // Elsewhere another test could take a port while its agent restarts.
    if !crate::support::namespace::is_isolated() {
        return;
    }
    let (directory, _) = with_secret("tcp-switch");
    let seeds = [8000, 8001, 8002].map(|port| format!("127.0.0.1:{port}"));
    let start = |n: usize, list| start(&directory, &n.to_string(), &seeds[n], list, &seeds);
    let mut agents: Vec<Agent> = (0..3).map(|n| start(n, "udp")).collect();
    let all: Vec<_> = agents.iter().map(|agent| agent.addr).collect();
    agents.iter().for_each(|agent| agent.wait_for_file(&all));
    for list in ["udp,tcp", "tcp,udp", "tcp", "tcp,udp", "udp,tcp", "udp"] {
        for n in 0..3 {
            let old = agents.remove(n);
            old.signal("TERM");
            let (code, log) = old.wait_for_exit(TIMEOUT);
            assert_eq!(code, Some(0), "{log}");
            assert_no_down(&log);
            // The leave must have arrived, whichever transport carried it.
            let others: Vec<_> = agents.iter().map(|agent| agent.addr).collect();
            agents.iter().for_each(|agent| agent.wait_for_file(&others));
            agents.insert(n, start(n, list));
            agents.iter().for_each(|agent| agent.wait_for_file(&all));
        }
    }
    for agent in agents {
        assert_no_down(&agent.log().join("\n"));
    }
}

#[test]
fn killed_agent_is_detected_through_refused_dials() {
    let (directory, _) = with_secret("tcp-kill");
    let a = start(&directory, "a", "127.0.0.1:0", "tcp", &[]);
    let mut b = start(&directory, "b", "127.0.0.1:0", "tcp", &[a.addr.to_string()]);
    a.wait_for_file(&[a.addr, b.addr]);
    b.kill();
    a.wait_for_file(&[a.addr]);
    let refused = r#"foca_transport_tcp_errors_total{kind="refused"}"#;
    assert!(metric(&a, refused) > 0);
}

#[test]
fn keys_works_over_tcp_and_names_a_mismatch() {
    let (directory, secret) = with_secret("tcp-keys");
    let (_, other_secret) = with_secret("tcp-keys-other");
    let keys = |agent: &Agent, list: &str, secret: &str| {
        let addr = agent.addr.to_string();
        let keys = command(&["keys", &addr, "--transport", list, "--secret-file", secret]);
        let output = run_to_completion(TIMEOUT, keys);
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        assert_eq!(output.status.success(), text.contains("accepts"), "{text}");
        text
    };
    let a = start(&directory, "a", "127.0.0.1:0", "tcp", &[]);
    assert!(keys(&a, "tcp", &secret).contains("accepts"));
    // A firewall on the client's host would block a connection back to it.
    let dials = r#"foca_transport_tcp_opened_total{kind="dial"}"#;
    assert_eq!(metric(&a, dials), 0);
    let report = keys(&a, "tcp", &other_secret);
    assert!(report.contains("no answer: another secret"), "{report}");
    assert!(report.contains("NAT or a proxy"), "{report}");
    assert_eq!(report.contains("without addresses"), cfg!(unix), "{report}");
    // This agent responds over TCP, whichever transport the request took.
    let b = start(&directory, "b", "127.0.0.1:0", "tcp,udp", &[]);
    assert!(keys(&b, "udp,tcp", &secret).contains("accepts"));
    let report = keys(&b, "udp", &secret);
    assert!(report.contains("--transport") && !report.contains("NAT"));
    let c = start(&directory, "c", "127.0.0.1:0", "udp", &[]);
    assert!(keys(&c, "tcp,udp", &secret).contains("accepts"));
    assert!(keys(&c, "tcp", &secret).contains("--transport"));
}

#[test]
fn keys_retries_on_a_new_connection_and_accepts_a_late_response() {
    let (_, secret) = with_secret("tcp-keys-retry");
    for is_evicted in [true, false] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let addr = listener.local_addr().expect("an address").to_string();
        // It responds only once a second connection arrives, and its result keeps the sockets open.
        let _member = thread::spawn(move || {
            let accept = || listener.accept().expect("a connection").0;
            let first = Some(accept()).filter(|_| !is_evicted);
            let second = accept();
            let mut stream = first.as_ref().unwrap_or(&second);
            // A frame of 64 bytes, sealed with an unknown key.
            let frame = [&b"\0\x40\xf0\xca\x02"[..], &[0; 61]].concat();
            stream.write_all(&frame).expect("a write");
            (listener, first, second)
        });
        let keys = command(&["keys", &addr, "--transport=tcp", "--secret-file", &secret]);
        let text = String::from_utf8(run_to_completion(TIMEOUT, keys).stdout).expect("UTF-8");
        assert!(text.contains("accepts"), "{text}");
        assert!(!text.contains("plaintext"), "{text}");
    }
}

// macOS allows a process 256 open files by default, which all tests share.
#[cfg(target_os = "linux")]
#[test]
fn garbage_connections_stop_neither_members_nor_a_newcomer() {
    use std::net::TcpStream;

    let (directory, secret) = with_secret("tcp-garbage");
    // Far fewer file descriptors than connections.
    let mut run = crate::support::harness::launcher("sh");
    run.args(["-c", r#"ulimit -n 100 && exec "$@""#, "sh"])
        .arg(env!("CARGO_BIN_EXE_foca-agent"))
        .args(["run", "127.0.0.1:0", "--transport=tcp", "--control=none"])
        .args(["--http=127.0.0.1:0", "--secret-file", &secret]);
    let a = Agent::spawn(run, directory.join("a"));
    let seeds = [a.addr.to_string()];
    let b = start(&directory, "b", "127.0.0.1:0", "tcp", &seeds);
    a.wait_for_file(&[a.addr, b.addr]);

    let connect = |n: usize| {
        let mut stream = TcpStream::connect(a.addr).expect("it listens");
        // The agent may have closed it already.
        let _ = stream.write_all([&b""[..], b"\0\x03abc", b"GET / HTTP/1.1\r\n"][n % 3]);
        stream
    };
    let _garbage: Vec<TcpStream> = (0..200).map(connect).collect();
    let c = start(&directory, "c", "127.0.0.1:0", "tcp", &seeds);
    for agent in [&a, &b, &c] {
        agent.wait_for_file(&[a.addr, b.addr, c.addr]);
        assert_no_down(&agent.log().join("\n"));
    }
    let closed = |reason| {
        let series = format!(r#"foca_transport_tcp_closed_total{{reason="{reason}"}}"#);
        metric(&a, &series)
    };
    a.wait_until(TIMEOUT, "all garbage connections are closed", || {
        (closed("unverified_max") + closed("verify_timeout") >= 200).then_some(())
    });
    assert_eq!((closed("inbound_max"), closed("out_of_files")), (0, 0));
}

#[test]
fn transport_is_a_config_key_that_needs_a_restart() {
    let directory = directory("tcp-config");
    let file = directory.join("agent.toml");
    let path = file.to_str().expect("UTF-8");
    let write = |list| fs::write(&file, format!("transport = \"{list}\"\n")).expect("a file");
    let check = || {
        run_to_completion(
            TIMEOUT,
            command(&["run", "127.0.0.1:0", "--check", "--config", path]),
        )
    };
    write("quic");
    let error = String::from_utf8(check().stderr).expect("UTF-8");
    assert!(
        error.contains("line 1") && error.contains("udp,tcp"),
        "{error}"
    );
    write("tcp,udp");
    let settings = String::from_utf8(check().stdout).expect("UTF-8");
    assert!(settings.contains("transport = \"tcp,udp\"\n"), "{settings}");

    let a = Agent::start(&directory, "a", "127.0.0.1:0", &["--config", path]);
    a.wait_for_line("transport tcp,udp");
    write("tcp");
    a.signal("HUP");
    a.wait_for_line("only a restart changes transport");
}
