//! Durability and ownership of the state file.

use std::fs;

use serde_json::{Value, json};

use crate::support::client::{TestCluster, cli, cli_output};
use crate::support::harness::{Agent, TIMEOUT, command, directory, run_to_completion};

#[test]
fn tags_are_acknowledged_only_once_they_are_saved() {
    let cluster = TestCluster::new("durable");
    let disk = directory("durable-disk");
    let path = disk.join("state");
    let (mut agent, socket) = cluster.start("db1", &["--state", path.to_str().expect("UTF-8")]);
    let saved = || fs::read_to_string(&path).expect("the state file");
    for reason in ["bios", "kernel"] {
        assert_eq!(cli(&socket, &format!("tags drain={reason}")).0, 0);
        assert!(saved().contains(reason), "{}", saved());
    }

    fs::rename(&disk, directory("durable-unplugged")).expect("a rename");
    let (code, error) = cli(&socket, "tags drain=disk");
    assert!(
        code == 1 && error.contains("a restart may lose them"),
        "{error}"
    );
    assert_eq!(cli(&socket, "tags"), (0, "drain=disk\n".to_owned()));

    fs::create_dir(&disk).expect("a directory");
    assert_eq!(cli(&socket, "tags drain=disk").0, 0);
    agent.kill();
    assert!(saved().contains(r#""drain":"disk""#), "{}", saved());
}

#[test]
fn copied_file_keeps_its_tags_but_not_its_peers() {
    let cluster = TestCluster::new("copied");
    let path = directory("copied-state").join("state");
    let peer = std::net::UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let state = json!({
        "members": [peer.local_addr().expect("it is bound")],
        "tags": {"drain": "kernel"},
        "owner": {"cluster": "copied", "name": "image"},
    });
    fs::write(&path, format!("\u{feff}{state}")).expect("a file");
    let (agent, socket) = cluster.start("db1", &["--state", path.to_str().expect("UTF-8")]);
    agent.wait_for_line("its peers are not contacted, and its tags are kept");
    assert_eq!(cli(&socket, "tags").1, "drain=kernel\n");
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));

    peer.set_nonblocking(true).expect("a socket");
    assert!(peer.recv(&mut [0; 64]).is_err(), "the peer was contacted");
    let saved: Value = serde_json::from_slice(&fs::read(&path).expect("the file")).expect("JSON");
    assert_eq!(saved["owner"], json!({"cluster": "copied", "name": "db1"}));
    assert_eq!(saved["members"], json!([]));
}

#[test]
fn check_reports_what_run_would_and_changes_nothing() {
    let directory = directory("state-check");
    let path = directory.join("state");
    let run = |arguments: &[&str]| {
        let mut run = command(&["run", "127.0.0.1:0", "--control", "none"]);
        run.args(arguments).current_dir(&directory);
        let output = run_to_completion(TIMEOUT, run);
        (
            output.status.code(),
            String::from_utf8(output.stderr).expect("UTF-8"),
        )
    };
    let foreign = r#"{"important":[1]}"#;
    fs::write(&path, foreign).expect("a file");
    for [option, file] in [["--state", "state"], ["--state", "no/state"], ["-f", "."]] {
        let checked = run(&[option, file, "--check"]);
        assert_eq!(checked.0, Some(7), "{}", checked.1);
        assert_eq!(run(&[option, file]), checked);
    }
    assert_eq!(fs::read_to_string(&path).expect("the file"), foreign);

    fs::write(&path, "{").expect("a file");
    let (code, log) = run(&["--state", "state", "-f", "members", "--check"]);
    assert!(
        code == Some(0) && log.contains("a start copies it"),
        "{log}"
    );
    assert_eq!(fs::read_to_string(&path).expect("the file"), "{");
    assert_eq!(fs::read_dir(&directory).expect("a directory").count(), 1);
}

#[test]
fn active_peer_stays_saved_across_restarts_until_it_is_forgotten() {
    let cluster = TestCluster::new("expected");
    let path = directory("expected-state").join("state");
    let state = ["--state", path.to_str().expect("UTF-8")];
    let (mut peer, _) = cluster.start("db3", &["--tag", "role=db"]);
    let seed = ["-a", &peer.addr.to_string()];
    let run = |extra_args: &[&str], line: &str| {
        let (agent, socket) = cluster.start("db1", &[&state, extra_args].concat());
        agent.wait_for_line(socket.to_str().expect("UTF-8"));
        assert_eq!(cli_output(&socket, line).0, 0, "{line}");
        agent.signal("TERM");
        assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
        serde_json::from_slice::<Value>(&fs::read(&path).expect("the file")).expect("JSON")
    };
    let saved = run(&seed, "wait db3 --timeout 20s");
    let tags = json!({"name": "db3", "role": "db"});
    assert_eq!(saved["active"][0]["tags"], tags);
    peer.kill();
    assert_eq!(run(&[], "info")["active"], saved["active"]);
    for selector in ["db3", &peer.addr.to_string()] {
        fs::write(&path, saved.to_string()).expect("a file");
        let saved = run(&[], &format!("forget {selector}"));
        assert_eq!(
            (&saved["active"], &saved["down"]),
            (&Value::Null, &json!([]))
        );
    }
}

#[test]
fn member_that_left_fails_the_key_check_until_it_returns_or_is_forgotten() {
    let cluster = TestCluster::new("saved-left");
    let path = cluster.directory.join("state");
    let start = || cluster.start("db1", &["--state", path.to_str().expect("UTF-8")]);
    let stop = |agent: Agent| {
        agent.signal("TERM");
        assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
    };
    let saved =
        || serde_json::from_slice::<Value>(&fs::read(&path).expect("a file")).expect("JSON");

    let (agent, _) = start();
    for name in ["db2", "db3"] {
        let (peer, _) = cluster.start(name, &["-a", &agent.addr.to_string()]);
        agent.wait_for_line(&format!("member up {} ({name})", peer.addr));
        let line = format!("member left {} ({name})", peer.addr);
        stop(peer);
        agent.wait_for_line(&line);
    }
    stop(agent);
    let left = saved()["left"].clone();
    assert_eq!(left.as_array().map(Vec::len), Some(2), "{left}");
    assert_eq!(saved()["down"], json!([]));

    let (agent, socket) = start();
    let (code, _, error) = cli_output(&socket, "keys");
    assert!(code == 1 && error.contains(" as left"), "{error}");
    assert!(!cli(&socket, "log").1.contains("left"));
    assert_eq!(cli_output(&socket, "forget db2").0, 0);
    stop(agent);
    assert_eq!(saved()["left"][0]["tags"]["name"], "db3");
    assert_eq!(saved()["left"][1], Value::Null);

    // It returns at another address.
    let (agent, socket) = start();
    let (peer, _) = cluster.start("db3", &["-a", &agent.addr.to_string()]);
    agent.wait_for_line(&format!("member up {} (db3)", peer.addr));
    assert!(!cli_output(&socket, "keys").2.contains(" as left"));
    stop(agent);
    assert_eq!(saved()["left"], Value::Null);
}

#[test]
fn agent_joins_through_a_peer_that_it_only_expects() {
    let cluster = TestCluster::new("expected");
    let (peer, _) = cluster.start("db2", &[]);
    let path = cluster.directory.join("state");
    let state = json!({
        "members": [],
        "active": [{"addr": peer.addr, "generation": 1, "tags": {"name": "db2"}}],
        "down": [],
        "tags": {},
    });
    fs::write(&path, state.to_string()).expect("a file");
    let (agent, _) = cluster.start("db1", &["--state", path.to_str().expect("UTF-8")]);
    agent.wait_for_file(&[agent.addr, peer.addr]);
}

#[test]
fn tag_from_a_command_yields_to_a_later_change_of_the_file() {
    let cluster = TestCluster::new("yielding-tag");
    let [state, tags] = ["state", "tags"].map(|name| cluster.directory.join(name));
    let options = [("state", &state), ("tags", &tags)];
    let [state_option, tags_option] = options.map(|(key, it)| format!("--{key}={}", it.display()));
    let start = || cluster.start("db1", &[&state_option, &tags_option]);

    fs::write(&tags, "rack=1\nrole=1\nzone=1").expect("a file");
    let (mut agent, socket) = start();
    assert_eq!(cli(&socket, "tags drain=x rack=x role=x zone=x").0, 0);
    fs::write(&tags, "rack=1\nrole=1\nzone=2").expect("a file");
    assert_eq!(cli(&socket, "reload").0, 0);
    assert_eq!(cli(&socket, "tags").1, "drain=x\nrack=x\nrole=x\nzone=2\n");

    agent.kill();
    fs::write(&tags, "rack=1\nrole=2\nzone=2").expect("a file");
    let (_agent, socket) = start();
    assert_eq!(cli(&socket, "tags").1, "drain=x\nrack=x\nrole=2\nzone=2\n");
}
