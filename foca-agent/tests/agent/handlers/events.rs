//! Event handlers of running agents.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use crate::support::client::{TestCluster, cli, cli_output};
use crate::support::harness::{
    Agent, SECRET, TIMEOUT, command, directory, launcher, run_to_completion, runtime_directory,
    wait_until,
};

/// A typical serf handler script.
const SERF_HANDLER: &str = r#"
while IFS='	' read -r name ip role tags; do
    echo "$SERF_EVENT at $SERF_SELF_NAME ($SERF_SELF_ROLE, $SERF_TAG_DATA_CENTER): $name $ip $role $tags" >> "$OUT"
done"#;

/// Returns the output of [`SERF_HANDLER`] when it is invoked as serf documents: the event and the
/// agent's name, role and tags in the environment, and one tab-separated line per member on stdin.
fn under_serf(directory: &Path, event: &str, input: &str) -> String {
    let (out, lines) = (directory.join("serf"), directory.join("lines"));
    let _ = fs::remove_file(&out);
    fs::write(&lines, input).expect("a file");
    let mut shell = launcher("/bin/sh");
    shell.args(["-c", SERF_HANDLER]).env("OUT", &out);
    shell.env("SERF_EVENT", event).env("SERF_SELF_NAME", "lb1");
    shell.env("SERF_SELF_ROLE", "lb");
    shell.env("SERF_TAG_ROLE", "lb");
    shell.env("SERF_TAG_DATA_CENTER", "east");
    shell.stdin(Stdio::from(fs::File::open(lines).expect("a file")));
    assert!(run_to_completion(TIMEOUT, shell).status.success());
    fs::read_to_string(out).expect("it writes")
}

fn wait_for(path: &Path, expected: &str) {
    let what = format!("{path:?} becomes {expected:?}");
    let mut last = String::new();
    let is_done = || {
        last = fs::read_to_string(path).unwrap_or_default();
        (last == expected).then_some(())
    };
    wait_until(TIMEOUT, &what, is_done);
}

#[test]
fn serf_handlers_produce_the_same_output() {
    let directory = directory("handlers");
    let out = directory.join("foca");
    let mut run = command(&["run", "127.0.0.1:0", "--profile", "local"]);
    // Without `*=`, the script's first `=` would be parsed as the end of the event list.
    let all = format!("*={SERF_HANDLER}");
    run.args(["--cluster", "handlers", "--handler", &all]);
    run.args([
        "--name",
        "lb1",
        "--tag",
        "role=lb",
        "--tag",
        "data-center=east",
    ]);
    run.env("OUT", &out);
    let lb = Agent::spawn(run, directory.join("a"));
    let seed = lb.addr.to_string();
    let lb1 = "lb1\t127.0.0.1\tlb\tdata-center=east,role=lb\n";
    let mut expected = under_serf(&directory, "member-join", lb1);
    wait_for(&out, &expected);

    let extra_args = ["--cluster", "handlers", "-a", &seed, "--name", "web1"];
    let extra_args = [
        &extra_args[..],
        &["--tag", "role=web", "--tag", "text=a\tb"],
    ]
    .concat();
    let mut web = Agent::start(&directory, "b", "127.0.0.1:0", &extra_args);
    let web1 = "web1\t127.0.0.1\tweb\trole=web,text=a\\tb\n";
    for event in ["member-join", "member-failed"] {
        expected += &under_serf(&directory, event, web1);
        wait_for(&out, &expected);
        web.kill();
    }
    let web = Agent::start(&directory, "b", "127.0.0.1:0", &extra_args[..6]);
    let web1 = "web1\t127.0.0.1\t\t\n";
    expected += &under_serf(&directory, "member-join", web1);
    wait_for(&out, &expected);
    web.signal("TERM");
    expected += &under_serf(&directory, "member-leave", web1);
    wait_for(&out, &expected);
}

#[test]
fn slow_handler_delays_the_next_until_its_timeout_and_none_outlives_the_agent() {
    let directory = directory("slow-handlers");
    let (config, out) = (directory.join("agent.toml"), directory.join("out"));
    let text = r#"
bind = "127.0.0.1:0"
cluster = "slow-handlers"
[[handler]]
on = "member-join"
run = "sleep 60 & echo stuck >&2; wait"
timeout = 3
[[handler]]
on = ["member-join", "member-leave"]
where = ["name=a"]
run = "trap 'echo ended >> $OUT; exit' TERM; echo $SERF_EVENT$FOCA_SECRET >> $OUT; sleep 60 & wait"
[[handler]]
on = "member-join"
where = ["name=b"]
run = "echo wrong >> $OUT"
"#;
    fs::write(&config, text).expect("a file");
    let mut run = command(&["run", "--name", "a", "--config"]);
    run.arg(&config).env("OUT", &out);
    run.env("FOCA_SECRET", SECRET);
    let agent = Agent::spawn(run, directory.join("members"));
    agent.wait_for_line("timed out after 3s: stuck");
    wait_for(&out, "member-join\n");
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
    wait_for(&out, "member-join\nended\n");
}

#[test]
fn handlers_wait_only_for_earlier_events_of_their_kind() {
    let cluster = TestCluster::new("handler-order");
    let out = cluster.directory.join("out");
    let open = |name: &str| fs::write(cluster.directory.join(name), "").expect("a file");
    let handlers = [
        "member-join=until [ -e members ]; do sleep 0.05; done; echo join >>out",
        "member-update=echo update >>out",
        "user:slow=until [ -e events ]; do sleep 0.05; done; echo slow >>out",
        "user:quick=echo quick >>out",
        "members=: >listed",
        "query=echo fine",
    ];
    let mut run = command(&["run", "127.0.0.1:0", "--name=a", "--plaintext=send"]);
    let socket = cluster.sockets.path().join("sock");
    run.arg("--control").arg(&socket);
    run.args(handlers.map(|it| format!("--handler={it}")));
    run.current_dir(&cluster.directory);
    let agent = Agent::spawn(run, cluster.directory.join("list"));

    for line in ["wait", "tags role=db", "event slow", "event quick"] {
        assert_eq!(cli_output(&socket, line).0, 0, "{line}");
    }
    assert_eq!(cli(&socket, "query load").1, "a: fine\n");
    agent.wait_until(TIMEOUT, "the events and the list arrive", || {
        let has_events = cli(&socket, "log --type=user").1.contains("quick");
        (has_events && cluster.directory.join("listed").exists()).then_some(())
    });

    open("events");
    wait_for(&out, "slow\nquick\n");
    open("members");
    wait_for(&out, "slow\nquick\njoin\nupdate\n");
}

#[test]
fn stop_lets_handlers_continue_and_logs_the_lost_runs() {
    let cluster = TestCluster::new("handler-stop");
    let path = |name: &str| cluster.directory.join(name);
    let handlers = [
        "member-join,member-leave=sleep 60",
        "member-leave=cut -f1 >left",
        "user:deploy=sleep 60",
        "user:purge=cat >purged",
        "query=: >queried; sleep 60",
    ];
    let mut run = command(&["run", "127.0.0.1:0", "--name=a", "--plaintext=send"]);
    let socket = cluster.sockets.path().join("sock");
    run.arg("--control").arg(&socket);
    run.args(handlers.map(|it| format!("--handler={it}")));
    run.current_dir(&cluster.directory);
    let agent = Agent::spawn(run, path("list"));

    for line in ["wait", "event deploy", "event deploy", "event purge page"] {
        assert_eq!(cli_output(&socket, line).0, 0, "{line}");
    }
    assert_eq!(cli_output(&socket, "query load --timeout 2s").0, 1);
    agent.wait_until(TIMEOUT, "the handlers are busy", || {
        let has_events = cli(&socket, "log --type=user").1.contains("purge");
        (has_events && path("queried").exists()).then_some(())
    });
    agent.signal("TERM");
    let (code, log) = agent.wait_for_exit(TIMEOUT);
    assert_eq!(code, Some(0), "{log}");

    wait_for(&path("left"), "a\n");
    wait_for(&path("purged"), "page\n");
    for lost in [
        "member-leave=sleep 60 is terminated for member-join of a,",
        "member-leave=sleep 60 is skipped for member-leave of a,",
        "user:deploy=sleep 60 is terminated for user:deploy,",
        "user:deploy=sleep 60 is skipped for user:deploy,",
        "sleep 60 is terminated for a query,",
    ] {
        assert_eq!(log.matches(lost).count(), 1, "{lost}: {log}");
    }
    assert!(!log.contains("exit code"), "{log}");
}

/// Stops an agent while its handler runs `script`, which must create the file `started`. Returns the
/// agent's directory, and the stderr that the agent has logged.
fn stop_during(test: &str, script: &str) -> (PathBuf, Option<String>) {
    let directory = directory(test);
    fs::write(directory.join("script"), script).expect("a file");
    let mut run = command(&["run", "127.0.0.1:0", "--control=none"]);
    // The shell of the handler itself has no trap, and so exits before the script.
    run.arg("--handler=member-join=sh script >/dev/null; true");
    run.current_dir(&directory);
    let agent = Agent::spawn(run, directory.join("list"));
    agent.wait_until(TIMEOUT, "the handler runs", || {
        directory.join("started").exists().then_some(())
    });
    agent.signal("TERM");
    let (code, log) = agent.wait_for_exit(TIMEOUT);
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("is terminated for member-join"), "{log}");
    let stderr = log
        .lines()
        .find_map(|it| it.split_once(" wrote to stderr: "));
    let warnings = 1 + usize::from(stderr.is_some());
    assert_eq!(log.matches("WARN handler").count(), warnings, "{log}");
    (directory, stderr.map(|(_, text)| text.to_owned()))
}

#[test]
fn handler_that_another_process_terminates_has_failed() {
    let directory = directory("handler-killed");
    let mut run = command(&["run", "127.0.0.1:0", "--control=none"]);
    run.arg("--handler=member-join=kill $$");
    let agent = Agent::spawn(run, directory.join("list"));
    agent.wait_for_line("failed with exit code 143");
}

#[test]
fn stop_waits_for_the_cleanup_of_a_terminated_handler() {
    // Each SIGTERM adds a line.
    let script =
        "trap 'sleep 0.3; echo cleaned >>notes' TERM; touch started; sleep 60 & wait; sleep 0.2";
    let (directory, stderr) = stop_during("handler-cleanup", script);
    let notes = fs::read_to_string(directory.join("notes"));
    assert_eq!(notes.expect("the cleanup has ended"), "cleaned\n");
    assert_eq!(stderr, None);
}

#[test]
fn stop_logs_what_a_cleanup_writes_after_the_shell_has_exited() {
    let script =
        "trap 'sleep 0.3; echo ROLLBACK FAILED >&2; exit 7' TERM; touch started; sleep 60 & wait";
    let (_, stderr) = stop_during("handler-failed-cleanup", script);
    assert_eq!(stderr.as_deref(), Some("ROLLBACK FAILED"));
}

#[test]
fn stop_gives_up_on_a_handler_that_ignores_sigterm() {
    let script = "trap '' TERM; echo stuck >&2; touch started
        for i in $(seq 600); do test -e may-end || sleep 0.1; done; touch ended";
    let (directory, stderr) = stop_during("handler-no-cleanup", script);
    let has_ended = directory.join("ended").exists();
    fs::write(directory.join("may-end"), "").expect("a file");
    assert!(!has_ended);
    assert_eq!(stderr.as_deref(), Some("stuck"));
}

#[test]
fn event_just_before_a_stop_reaches_its_handler() {
    let cluster = TestCluster::new("handler-last-event");
    let socket = cluster.sockets.path().join("sock");
    let mut run = command(&["run", "127.0.0.1:0", "--plaintext=send"]);
    run.arg("--handler=user:deploy=cat >deployed");
    run.arg("--control").arg(&socket);
    run.current_dir(&cluster.directory);
    let agent = Agent::spawn(run, cluster.directory.join("list"));

    for line in ["wait", "event deploy v2"] {
        assert_eq!(cli_output(&socket, line).0, 0, "{line}");
    }
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
    wait_for(&cluster.directory.join("deployed"), "v2\n");
}

#[test]
fn stop_waits_for_a_running_members_handler() {
    let directory = directory("members-stop");
    let handler = "--handler=members=: >began; until [ -e may-end ]; do sleep 0.05; done; : >ended";
    let mut run = command(&["run", "127.0.0.1:0", handler]);
    run.current_dir(&directory);
    let agent = Agent::spawn(run, directory.join("list"));
    agent.wait_until(TIMEOUT, "the handler starts", || {
        directory.join("began").exists().then_some(())
    });
    agent.signal("TERM");
    agent.wait_for_text("no peers to notify");
    fs::write(directory.join("may-end"), "").expect("a file");
    let (code, log) = agent.wait_for_exit(TIMEOUT);
    assert!(code == Some(0) && directory.join("ended").exists(), "{log}");
}

#[test]
fn members_handler_is_retried_until_it_succeeds() {
    let directory = directory("members-handler");
    let (out, config) = (directory.join("out"), directory.join("agent.toml"));
    // The command fails once after the last change, so only a retry can deliver the list.
    let text = r#"
bind = "127.0.0.1:0"
cluster = "members-handler"
name = "a"
[handler]
on = "members"
where = ["role=web", "drain="]
run = """
cat > "$OUT.new"
if grep -q web1 "$OUT.new" && grep -q web2 "$OUT.new" && ! test -e "$OUT.tried"; then touch "$OUT.tried"; echo not yet >&2; exit 4; fi
mv "$OUT.new" "$OUT"
"""
"#;
    fs::write(&config, text).expect("a file");
    let mut run = command(&["run", "--profile", "local", "--config"]);
    run.arg(&config).env("OUT", &out);
    let a = Agent::spawn(run, directory.join("a"));
    let seed = a.addr.to_string();
    let extra_args = ["--cluster", "members-handler", "-a", &seed];
    let web = |name: &str| {
        let extra_args = [&extra_args[..], &["--tag", "role=web", "--name", name]].concat();
        Agent::start(&directory, name, "127.0.0.1:0", &extra_args)
    };
    let _web1 = web("web1");
    let web2 = web("web2");
    let names = |names: &[&str]| {
        a.wait_until(TIMEOUT, &format!("the list is {names:?}"), || {
            let list: Value = serde_json::from_slice(&fs::read(&out).ok()?).expect("complete JSON");
            let members = list["members"].as_array().expect("a list");
            let found: Vec<&str> = members
                .iter()
                .filter_map(|item| item["name"].as_str())
                .collect();
            (names.iter().all(|name| found.contains(name)) && found.len() == names.len())
                .then_some(())
        });
    };
    names(&["web1", "web2"]);
    let has_failed = |line: &String| line.ends_with("failed with exit code 4: not yet");
    assert_eq!(a.log().iter().filter(|line| has_failed(line)).count(), 1);
    let socket = runtime_directory().join(format!("agent-{}.sock", web2.addr.port()));
    let mut drain = command(&["tags", "drain=kernel", "--agent"]);
    drain.arg(socket);
    assert!(run_to_completion(TIMEOUT, drain).status.success());
    names(&["web1"]);
}

#[test]
fn handlers_receive_events_and_respond_to_queries() {
    let cluster = TestCluster::new("heard");
    let secret = directory("heard-secret").join("secret");
    fs::write(&secret, SECRET).expect("a file");
    let secret = ["--secret-file", secret.to_str().expect("UTF-8")];
    let out = directory("heard-out").join("out");
    let log =
        r#"user:deploy=echo "$SERF_EVENT $SERF_USER_EVENT $SERF_USER_LTIME $(cat)" >> "$OUT""#;
    let log = log.replace("$OUT", out.to_str().expect("UTF-8"));
    let handlers = [
        "query=echo not me; exit 3",
        "query:load=echo \"$SERF_QUERY_NAME of $SERF_SELF_NAME: $(cat)\"",
        "query:long=yes | head -n 2000; exit $(cat)",
        &log,
    ];
    let handlers = handlers.iter().flat_map(|item| ["--handler", *item]);
    let extra_args: Vec<&str> = secret.into_iter().chain(handlers).collect();
    let (a, a_socket) = cluster.start("db1", &extra_args);
    let seed = a.addr.to_string();
    let (_b, b_socket) = cluster.start("web1", &[&secret[..], &["-a", &seed]].concat());
    assert_eq!(cli(&b_socket, "wait 1 name=db1 --timeout 20s").0, 0);
    let (code, responses, _) = cli_output(&b_socket, "query load db1 --payload now");
    assert_eq!((code, &*responses), (0, "db1: load of db1: now\n"));
    let (code, responses, _) = cli_output(&b_socket, "query other db1");
    let failed = "db1: not me\ndb1: failed with exit code 3\n";
    assert_eq!((code, &*responses), (1, failed));
    for exit in [7, 0] {
        let (code, responses, _) =
            cli_output(&b_socket, &format!("query long db1 --payload {exit}"));
        assert_eq!(code, 1);
        assert!(responses.contains("db1: y\ndb1: (response truncated to 1,024 bytes)\n"));
        assert!(responses.contains(&format!("db1: (handler exited with {exit})\n")));
    }

    for event in ["event other", "event deploy v2", "event deploy v3"] {
        assert_eq!(cli(&b_socket, event).0, 0);
    }
    a.wait_until(TIMEOUT, "both events are handled", || {
        let handled = fs::read_to_string(&out).ok()?;
        let lines: Vec<&str> = handled.lines().collect();
        let is_right = |line: &&str| line.starts_with("user deploy ");
        let ends = |n: usize, end| lines.get(n).is_some_and(|line: &&str| line.ends_with(end));
        (lines.iter().all(is_right) && ends(0, " v2") && ends(1, " v3")).then_some(())
    });
    let (_, shown) = cli(&a_socket, "info");
    let failed = "handler query=echo not me; exit 3 failed last time, with exit code 3\n\
        handler query:long=yes | head -n 2000; exit $(cat) failed in 1 of 2 runs\n";
    assert!(shown.ends_with(failed), "{shown}");
    let info = a.wait_until(TIMEOUT, "both runs are counted", || {
        let info: Value = serde_json::from_str(&cli(&a_socket, "info --json").1).expect("JSON");
        (info["handlers"][3]["runs"] == 2).then_some(info)
    });
    let shown = &info["handlers"];
    assert_eq!(
        (&shown[0]["on"], &shown[0]["code"]),
        (&"query".into(), &3.into())
    );
    assert_eq!(shown[3]["failed"], 0);

    let rejected = ["run", "127.0.0.1:0", "--handler", "query:load=uptime"];
    let rejected = run_to_completion(TIMEOUT, command(&rejected));
    assert_eq!(rejected.status.code(), Some(8));
}

#[test]
fn filters_match_a_sender_that_has_just_left() {
    let cluster = TestCluster::new("departed-sender");
    let out = cluster.directory.join("out");
    let run = format!("cat >> {out:?}");
    let handler = serde_json::json!({"on": "user", "where": ["role=ci"], "run": run}).to_string();
    let (server, socket) = cluster.start("server", &["--plaintext", "send", "--handler", &handler]);
    let seed = server.addr.to_string();
    for (name, tag) in [
        ("a", "role=ci"),
        ("b", "role=web"),
        ("c", "zone=a"),
        ("d", "role=ci"),
    ] {
        let (job, job_socket) = cluster.start(name, &["-a", &seed, "--tag", tag]);
        assert_eq!(cli(&socket, &format!("wait name={name}")).0, 0);
        assert_eq!(cli(&job_socket, &format!("event deploy {name}")).0, 0);
        job.signal("TERM");
        job.wait_for_exit(TIMEOUT);
    }
    server.wait_until(TIMEOUT, "only the matching senders' events run", || {
        let handled = fs::read_to_string(&out).ok()?;
        ["a\nd\n", "d\na\n"].contains(&&*handled).then_some(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn orphans_are_reaped_by_pid_1() {
    if !crate::support::namespace::is_isolated() {
        return;
    }
    // Three orphans: one exits, one is killed by a real-time signal, and one by the timeout.
    let script = "(true &); (sh -c 'kill -40 $$' &); sleep 100 | cat";
    let slow = serde_json::json!({"on": "member-join", "run": script, "timeout": "1s"});
    let mut run = launcher("unshare");
    run.args([
        "--pid",
        "--fork",
        "--kill-child",
        env!("CARGO_BIN_EXE_foca-agent"),
    ])
    .args(["run", "127.0.0.1:0", "--control", "none"])
    .args([
        "--handler",
        &slow.to_string(),
        "--handler",
        "member-join=exit 3",
    ]);
    let agent = Agent::spawn(run, directory("orphans").join("members"));
    agent.wait_for_line("failed with exit code 3");
    agent.wait_until(TIMEOUT, "the handler times out", || {
        let is_timeout = |line: &String| line.contains("timed out after 1s");
        agent.log().iter().any(is_timeout).then_some(())
    });
    let children = |pid: &str| {
        fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("it runs")
    };
    let pid_1 = children(&agent.id().to_string());
    wait_until(TIMEOUT, "no zombie is left", || {
        children(pid_1.trim()).is_empty().then_some(())
    });
}
