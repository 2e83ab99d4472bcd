//! Untrusted input: invalid datagrams, and text that would corrupt a terminal.

use std::net::{SocketAddr, UdpSocket};
use std::thread;
use std::time::Duration;

use crate::support::client::{TestCluster, cli};
use crate::support::harness::{
    Agent, SECRET, TIMEOUT, command, directory, run_to_completion, wait_until,
};

const DATAGRAMS: usize = 20_000;

#[test]
fn garbage_is_rejected_without_flooding_the_log() {
    survive_garbage("hostile", &[]);
}

#[test]
fn garbage_is_rejected_with_encryption() {
    let file = directory("hostile-secret").join("secret");
    std::fs::write(&file, SECRET).expect("a file");
    let path = file.to_str().expect("UTF-8");
    survive_garbage("hostile-sealed", &["--secret-file", path]);
}

fn survive_garbage(test: &str, options: &[&str]) {
    let directory = directory(test);
    let options = [&["--cluster", test], options].concat();
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &options);
    let seed = a.addr.to_string();
    let extra_args = [&options[..], &["-a", &seed]].concat();
    let b = Agent::start(&directory, "b", "127.0.0.1:0", &extra_args);
    for agent in [&a, &b] {
        agent.wait_for_file(&[a.addr, b.addr]);
    }

    send_garbage(a.addr);
    // The cluster still works: a new member joins, and all views converge.
    let c = Agent::start(&directory, "c", "127.0.0.1:0", &extra_args);
    for agent in [&a, &b, &c] {
        agent.wait_for_file(&[a.addr, b.addr, c.addr]);
    }
    a.wait_until(TIMEOUT, "a reason is logged", || {
        let log = a.log();
        log.iter()
            .any(|line| line.contains("rejected") && line.contains(" was "))
            .then_some(())
    });
    let log = a.log();
    assert!(
        log.iter().filter(|line| line.contains("rejected")).count() <= 2,
        "{log:#?}"
    );
    assert!(log.len() < 15, "{log:#?}");
    for agent in [&a, &b, &c] {
        let log = agent.log().join("\n");
        assert!(!log.contains("member down"), "{log}");
    }
}

/// Sends random datagrams for about a second. Half of them start with a valid header.
fn send_garbage(to: SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let mut random = 0x2545_F491_4F6C_DD1D_u64;
    let mut next = || {
        // Xorshift (Marsaglia 2003).
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        random
    };
    for number in 0..DATAGRAMS {
        let mut datagram: Vec<u8> = (0..next() % 1_400).map(|_| next() as u8).collect();
        if number % 2 == 0 {
            // The magic number and a version, as specified in docs/PROTOCOL.md.
            datagram.splice(..0, [0xF0, 0xCA, 1 + (number / 2 % 2) as u8]);
        }
        // The receiver's buffer may be full.
        let _ = socket.send_to(&datagram, to);
        if number % 20 == 0 {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

#[test]
fn untrusted_text_is_sanitised_for_terminals_and_exact_in_json() {
    const TEXT: &str = "a\u{202e}b\u{200b}";
    let cluster = TestCluster::new("untrusted");
    let tag = format!("note={TEXT}");
    let handler = format!("query:echo=printf '{TEXT}\\r\\n'");
    let options = ["--tag", &tag, "--plaintext", "send", "--handler", &handler];
    let (_agent, socket) = cluster.start("db", &options);
    assert_eq!(cli(&socket, &format!("event deploy {TEXT}")).0, 0);
    for line in ["members db", "info db", "tags", "log", "query echo"] {
        let text = wait_until(TIMEOUT, line, || {
            Some(cli(&socket, line).1).filter(|text| text.contains("a\u{fffd}b\u{fffd}\n"))
        });
        assert!(!text.contains(['\u{202e}', '\u{200b}']), "{line}: {text:?}");
        let (_, json) = cli(&socket, &format!("{line} --json"));
        assert!(json.contains(r"a\u202eb\u200b"), "{line}: {json:?}");
    }
    let (_, json) = cli(&socket, "query echo --json");
    assert!(json.contains(r#"\u200b\r\n""#), "{json}");
}

#[test]
fn name_tag_is_checked_like_the_name_option() {
    let check = command(&["run", "127.0.0.1:0", "--check", "--tag", "name=a b"]);
    let output = run_to_completion(TIMEOUT, check);
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("a name cannot contain spaces"), "{error}");
}
