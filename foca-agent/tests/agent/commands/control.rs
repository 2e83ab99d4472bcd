//! Client commands against the control socket of a running agent.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Stdio;

use serde_json::Value;

use crate::support::client::{TestCluster, cli, cli_output};
use crate::support::harness::{
    Agent, KillOnDrop, Lines, TIMEOUT, command, directory, run_to_completion, wait_until,
};

#[test]
fn client_commands_reach_a_running_agent() {
    let cluster = TestCluster::new("control");
    let tags = cluster.directory.join("tags");
    fs::write(&tags, "zone=a").expect("a file");
    let tags = ["--tag", "role=db", "--tags", tags.to_str().expect("UTF-8")];
    let (a, a_socket) = cluster.start("db1", &tags);
    let (mut b, b_socket) =
        cluster.start("web1", &["--tag", "role=web", "-a", &a.addr.to_string()]);
    assert_eq!(cli(&a_socket, "wait 2 --timeout 20s"), (0, String::new()));
    assert_eq!(
        cli(&b_socket, "wait role=db --timeout 20s"),
        (0, String::new())
    );
    assert_eq!(cli(&b_socket, "wait --timeout 20s"), (0, String::new()));
    assert_eq!(
        cli(&a_socket, "wait 3 --timeout 0s"),
        (12, "error: 2 of 3 members are alive\n".into())
    );

    let socket = fs::metadata(&a_socket).expect("a socket");
    assert_eq!(socket.permissions().mode() & 0o777, 0o660);
    let (_, listed) = cli(&b_socket, "members role=db");
    let columns: Vec<&str> = listed.split_whitespace().collect();
    let addr = a.addr.to_string();
    assert_eq!(columns[..3], ["db1", &addr, "alive"]);
    assert_eq!(columns[4..], ["role=db", "zone=a"]);
    let (code, json) = cli(&b_socket, "members web1 --json");
    let json: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!((code, json["members"][0]["me"].as_bool()), (0, Some(true)));
    assert_eq!(json["members"].as_array().map(Vec::len), Some(1));
    let unknown =
        "error: no member is called db9; `foca-agent members --all` also lists those that left\n";
    for line in ["members db9", "ping db9"] {
        assert_eq!(cli(&b_socket, line), (11, unknown.to_owned()));
    }
    let no_match = unknown.replace("is called db9", "has such tags");
    assert_eq!(cli(&b_socket, "members role=bd"), (11, no_match));
    assert!(
        cli(&a_socket, "info")
            .1
            .starts_with(&format!("db1, {addr}, in cluster control, "))
    );

    check_tag_overrides(&a, &a_socket, &b_socket);

    b.kill();
    a.wait_for_line(&format!("member down {} (web1)", b.addr));
    let nothing = (0, String::new(), "nothing happened to web9\n".to_owned());
    assert_eq!(cli_output(&a_socket, "log web9"), nothing);
    let (_, log) = cli(&a_socket, "log --since 1h web1");
    let events = log
        .lines()
        .filter_map(|line| line.split_whitespace().nth(2));
    let (silent, events): (Vec<&str>, Vec<&str>) = events.partition(|event| *event == "silent");
    assert!(silent.len() <= 1, "{log}");
    assert_eq!(
        (events.first(), events.last()),
        (Some(&"up"), Some(&"down")),
        "{log}"
    );
    assert!(
        cli(&a_socket, "members")
            .1
            .contains(&format!("web1  {}  down", b.addr))
    );
    assert_eq!(cli(&b_socket, "members").0, 10, "it is dead");
    a.signal("TERM");
    assert_eq!(a.wait_for_exit(TIMEOUT).0, Some(0));
    assert!(!a_socket.exists());
}

fn check_tag_overrides(a: &Agent, a_socket: &Path, b_socket: &Path) {
    let all = "drain=kernel\nrole=db\n".to_owned();
    let warning = "warning: the agent has no --state file, so a restart loses this change\n";
    assert_eq!(
        cli_output(a_socket, "tags drain=kernel zone="),
        (0, all.clone(), warning.to_owned())
    );
    assert_eq!(
        cli(b_socket, "wait 1 drain=kernel --timeout 20s"),
        (0, String::new())
    );
    a.signal("HUP");
    a.wait_for_line("SIGHUP: zone=a is overridden by a tag set at runtime");
    assert_eq!(
        cli(a_socket, "tags"),
        (0, all),
        "overrides survive a reload"
    );
    assert_eq!(
        cli_output(a_socket, "tags drain= zone=b").1,
        "role=db\nzone=b\n"
    );
    assert_eq!(cli(a_socket, "tags name=db2").0, 1);
}

/// The client must read the whole response even if a pager blocks its stdout, because the agent
/// would time out.
#[test]
fn log_reads_the_history_despite_a_blocked_pager() {
    let cluster = TestCluster::new("pager");
    let path = cluster.sockets.path().join("agent.sock");
    let listener = UnixListener::bind(&path).expect("a socket");
    let mut log = command(&["log"]);
    log.env("FOCA_AGENT", &path).stdout(Stdio::piped());
    let mut pager = KillOnDrop(log.spawn().expect("it starts"));
    listener.set_nonblocking(true).expect("a mode");
    let (mut client, _) = wait_until(TIMEOUT, "it connects", || listener.accept().ok());
    client.set_nonblocking(false).expect("a mode");
    client.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut request = BufReader::new(&client)
        .lines()
        .map(|line| line.expect("UTF-8"));
    assert!(request.any(|line| line.is_empty()), "incomplete request");
    client.set_write_timeout(Some(TIMEOUT)).expect("a timeout");
    let history = "data: {\"time\":0,\"event\":\"lost\",\"missing\":1}\n".repeat(30_000);
    let response = write!(client, "HTTP/1.0 200 OK\r\n\r\n{history}");
    response.expect("the client reads while its stdout is blocked");
    drop(client);
    let shown = pager.0.stdout.take().expect("piped");
    let shown = Lines::new(shown);
    for count in (1_000..=30_000).step_by(1_000) {
        let what = format!("{count} lines");
        wait_until(TIMEOUT, &what, || (shown.count() >= count).then_some(()));
    }
    assert_eq!(shown.into_text().lines().count(), 30_000);
}

#[cfg(target_os = "linux")]
#[test]
fn agents_on_the_same_port_get_separate_sockets() {
    let cluster = TestCluster::new("port");
    let (a, a_socket) = cluster.start("db1", &[]);
    let mut run = command(&["run", &format!("127.0.0.2:{}", a.addr.port())]);
    run.args(["--cluster", "port", "--name", "db1"]);
    run.args(["-a", &a.addr.to_string()]);
    run.env("RUNTIME_DIRECTORY", cluster.sockets.path());
    let b = Agent::spawn(run, cluster.directory.join("b"));
    let b_socket = cluster
        .sockets
        .path()
        .join(format!("agent-{}.sock", b.addr));
    for (agent, socket) in [(&a, &a_socket), (&b, &b_socket)] {
        let (code, info) = cli(socket, "info");
        assert_eq!(code, 0, "{info}");
        assert!(info.contains(&agent.addr.to_string()), "{info}");
    }
    // The agents also share a name, so the output identifies them by address.
    assert_eq!(cli(&a_socket, "wait 2 db1 --timeout 20s").0, 0);
    let (_, responses) = cli(&a_socket, "ping");
    for agent in [&a, &b] {
        let named = format!("{} (db1): ", agent.addr);
        assert!(responses.contains(&named), "{responses}");
    }
}

#[test]
fn explicit_socket_failure_is_fatal() {
    let directory = directory("no-control");
    let missing = directory.join("missing/folder");
    let named = missing.join("socket");
    let output = run_to_completion(TIMEOUT, {
        let mut run = command(&["run", "127.0.0.1:0", "--control"]);
        run.arg(&named);
        run
    });
    assert_eq!(output.status.code(), Some(4));
    let mut check = command(&["run", "127.0.0.1:0", "--check", "--control"]);
    check.arg(&named);
    assert_eq!(run_to_completion(TIMEOUT, check).status.code(), Some(4));
}

#[test]
fn timeout_applies_to_a_stopped_agent() {
    let cluster = TestCluster::new("stopped");
    let (agent, socket) = cluster.start("db1", &[]);
    agent.signal("STOP");
    std::thread::scope(|scope| {
        for line in ["wait --timeout 1s", "query load --timeout 1s"] {
            let socket = &socket;
            scope.spawn(move || {
                let (code, error) = cli(socket, line);
                assert!(
                    code == 10 && error.contains("timed out after"),
                    "{line}: {error}"
                );
            });
        }
    });
}

/// Sends a request, and returns the open connection if the response has the given status.
fn request(socket: &Path, route: &str, body: &str, status: &str) -> Option<UnixStream> {
    let mut stream = UnixStream::connect(socket).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let length = body.len();
    write!(
        stream,
        "{route} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .expect("it reads");
    let mut line = String::new();
    BufReader::new(&stream)
        .read_line(&mut line)
        .expect("a response");
    line.contains(status).then_some(stream)
}

#[test]
fn slow_queries_lock_out_no_other_command() {
    let cluster = TestCluster::new("busy");
    let handler = [
        "--plaintext",
        "send",
        "--handler",
        "query:slow=exec sleep 60",
    ];
    let (agent, socket) = cluster.start("db1", &handler);
    let query = |status| {
        request(
            &socket,
            "POST /v1/query",
            r#"{"name":"slow","timeout":60}"#,
            status,
        )
    };
    let follow = |status| request(&socket, "GET /v1/events", "", status);
    let mut queries = [(); 16].map(|()| query("200").expect("a free slot"));
    let _followers = [(); 16].map(|()| follow("200").expect("a slot of its own"));
    assert!(query("503").is_some() && follow("503").is_some());
    for line in ["ping", "log", "info", "info db1", "members"] {
        let (code, _, error) = cli_output(&socket, line);
        assert_eq!(code, 0, "{line}: {error}");
    }
    queries[0].shutdown(Shutdown::Both).expect("it is open");
    queries[0] = agent.wait_until(TIMEOUT, "a cancelled query frees its slot", || query("200"));
    // Unlike SIGKILL, this stops the handlers as well.
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
}

#[test]
fn tags_and_down_members_survive_a_restart() {
    let cluster = TestCluster::new("state");
    let state = directory("state-file").join("state.json");
    let with_state = ["--state", state.to_str().expect("UTF-8"), "--tag", "zone=a"];
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let silent = silent.local_addr().expect("it is bound").to_string();
    fs::write(&state, format!("{{\"members\":[\"{silent}\"]}}")).expect("a file");
    // No peer responds, so the saved member stays in the state file.
    let (a, _) = cluster.start("db1", &with_state);
    a.signal("TERM");
    assert_eq!(a.wait_for_exit(TIMEOUT).0, Some(0));
    let (a, a_socket) = cluster.start("db1", &with_state);
    a.wait_for_line("announcing to 1 member from the state file");
    let seed = a.addr.to_string();
    let (b, b_socket) = cluster.start("db2", &["-a", &seed]);
    let (mut c, _) = cluster.start("db3", &["-a", &seed, "--tag", "role=db"]);
    assert_eq!(cli(&a_socket, "wait 3 --timeout 20s").0, 0);
    // The name arrives together with the tags.
    assert_eq!(cli(&a_socket, "wait 1 role=db --timeout 20s").0, 0);
    assert_eq!(
        cli(&a_socket, "tags drain=kernel zone=").1,
        "drain=kernel\n"
    );
    c.kill();
    let (_, about) = cli(&a_socket, "info db3");
    let is_alive = about.contains(", alive for ");
    assert!(!is_alive || !about.contains("down once"), "{about}");
    a.wait_for_line(&format!("member down {} (db3)", c.addr));
    let columns = |listed: (i32, String)| {
        let columns: Vec<String> = listed.1.split_whitespace().map(str::to_owned).collect();
        [columns[0].clone(), columns[1].clone(), columns[2].clone()]
    };
    b.wait_for_file(&[a.addr, b.addr]);
    let db3 = columns(cli(&a_socket, "members role=db"));
    assert_eq!(db3[2], "down");
    a.signal("TERM");
    assert_eq!(a.wait_for_exit(TIMEOUT).0, Some(0));
    assert_eq!(cli_output(&b_socket, "forget db3").0, 0);
    let mode = fs::metadata(&state).expect("the file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    // Restart without seeds, on another port.
    let (a, a_socket) = cluster.start("db1", &with_state);
    a.wait_for_line("announcing to 2 members from the state file");
    let lacks_others = |line: &String| line.contains("no seeds: ");
    assert!(!a.log().iter().any(lacks_others), "{:?}", a.log());
    assert_eq!(columns(cli(&a_socket, "members role=db")), db3);
    assert_eq!(cli(&b_socket, "wait db1 drain=kernel --timeout 20s").0, 0);
    assert_eq!(cli(&a_socket, "tags").1, "drain=kernel\n");
    // The peer forgot `db3` while `db1` was offline.
    assert_eq!(cli(&b_socket, "forget db3").0, 11);
    let (code, _, hint) = cli_output(&b_socket, &format!("forget {}", c.addr));
    assert!(code == 0 && hint.contains("does not list"), "{hint}");
    let (gone, from) = (c.addr, b.addr);
    a.wait_for_line(&format!("forgot {gone} (db3) at the request of {from}"));
    let never = ["member up", "member down"].map(|line| format!("{line} {}", c.addr));
    assert!(!never.iter().any(|line| a.log().join("\n").contains(line)));
    a.signal("TERM");
    assert_eq!(a.wait_for_exit(TIMEOUT).0, Some(0));
    drop(b);

    fs::write(&state, "{\"members\":[").expect("a file");
    let (a, a_socket) = cluster.start("db1", &with_state);
    let damaged = |line: &String| line.contains("the state file") && line.contains(".damaged");
    assert!(a.log().iter().any(damaged), "{:?}", a.log());
    assert_eq!(cli(&a_socket, "tags").1, "zone=a\n");
    assert!(state.with_extension("json.damaged").exists());
}
