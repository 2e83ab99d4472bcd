//! Configuration files: `--config`, `--check` and reloading.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use crate::support::harness::{
    Agent, SECRET, TIMEOUT, command, directory, launcher, run_to_completion,
};

const UNKNOWN_KEY: &str = "unknown key zone: `foca-agent run --help` lists the options";

#[test]
fn config_file_is_checked_loaded_and_reloaded() {
    let directory = directory("config");
    let write = |name: &str, text: &str| {
        let path = directory.join(name);
        fs::write(&path, text).expect("a file");
        path.to_str().expect("UTF-8").to_owned()
    };
    let tags = write("tags", "rack=7\nzone=b\n");
    let secret = write("secret", SECRET);
    let text = format!(
        "bind = \"127.0.0.1:0\"\ncluster = \"config\"\ntags = '{tags}'\nsecret-file = '{secret}'\n"
    );
    let config = write("agent.toml", &format!("{text}tag.zone = \"a\"\n"));

    let check = run_to_completion(TIMEOUT, command(&["run", "--config", &config, "--check"]));
    let report = String::from_utf8(check.stdout).expect("UTF-8");
    assert_eq!(check.status.code(), Some(0), "{report}");
    assert!(
        report.contains("\ntag = { \"rack\" = \"7\", \"zone\" = \"a\" }\n# key "),
        "{report}"
    );
    assert!(!report.contains(SECRET), "{report}");
    let again = write("again.toml", &report);
    let check = run_to_completion(TIMEOUT, command(&["run", "--config", &again, "--check"]));
    assert_eq!(String::from_utf8(check.stdout).expect("UTF-8"), report);

    let mut run = command(&["run", "--config", &config, "--log", "json"]);
    run.env("RUST_LOG", "info");
    let agent = Agent::spawn(run, directory.join("members"));
    agent.wait_for_line("\"message\":\"tags rack=7 zone=a\"}");
    write(
        "agent.toml",
        &format!(
            "{}tag.zone = \"c\"\n",
            text.replace("\"config\"", "\"other\"")
        ),
    );
    agent.signal("HUP");
    agent.wait_for_line("\"message\":\"SIGHUP: tags rack=7 zone=c\"}");
    agent.wait_for_line("SIGHUP: only a restart changes cluster\"}");
    write("agent.toml", "bind = 1\nzone = 2\n");
    agent.signal("HUP");
    agent.wait_for_line(&format!(
        "keeping the current settings: {config}, line 2, column 1: {UNKNOWN_KEY}\"}}"
    ));

    let rejected = run_to_completion(TIMEOUT, command(&["run", "--config", &config]));
    let report = String::from_utf8(rejected.stderr).expect("UTF-8");
    assert_eq!(
        report,
        format!("error: {config}, line 2, column 1: {UNKNOWN_KEY}\n")
    );
    assert_eq!(rejected.status.code(), Some(2));

    // A reload that blocks on a FIFO without a writer must not prevent shutdown.
    fs::remove_file(&config).expect("the path exists");
    let made = launcher("mkfifo").arg(&config).status();
    assert!(made.expect("a pipe").success());
    agent.signal("HUP");
    sleep(Duration::from_millis(300));
    agent.signal("TERM");
    assert_eq!(agent.wait_for_exit(TIMEOUT).0, Some(0));
}

/// Runs `--check` on a config file as the systemd unit would on a host named `host1`.
fn check_as_service(test: &str, text: &str) -> (Option<i32>, String) {
    let unit = include_str!("../../../foca-agent.service").replace("%H", "host1");
    let setting = |key| {
        unit.lines()
            .find_map(|line| line.strip_prefix(key))
            .expect(key)
    };
    let path = directory(test).join("agent.toml");
    fs::write(&path, text).expect("a file");
    let arguments = setting("ExecStart=")
        .split(' ')
        .skip(1)
        .map(|word| match word {
            "/etc/foca/agent.toml" => path.to_str().expect("UTF-8"),
            word => word,
        });
    let mut check = command(&arguments.chain(["--check"]).collect::<Vec<_>>());
    check.envs(setting("Environment=").split_once('='));
    let output = run_to_completion(TIMEOUT, check);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    (output.status.code(), text)
}

#[test]
fn service_unit_names_only_an_unnamed_agent() {
    for (name, uses_host) in [
        ("", true),
        ("name = 'db1'", false),
        ("tag.name = 'db1'", false),
    ] {
        let (code, text) = check_as_service("unit-name", &format!("bind = '127.0.0.1:0'\n{name}"));
        assert_eq!(
            (code, text.contains("host1")),
            (Some(0), uses_host),
            "{text}"
        );
    }
}

#[test]
fn missing_keys_are_named_as_in_the_file() {
    for (file, key) in [
        ("", "bind"),
        ("bind = '127.0.0.1:0'\nhttp-host = 'a'", "http"),
    ] {
        let (code, text) = check_as_service("missing-key", file);
        let expected = format!("agent.toml: {key} is missing: add {key} = ");
        assert!(code == Some(2) && text.contains(&expected), "{text}");
    }
}

#[test]
fn http_host_is_one_name() {
    for (host, is_valid) in [
        ("db1.example", true),
        ("db_1-a:7947", true),
        ("[fd00::1]:7947", true),
        ("a", true),
        ("", false),
        ("http://db1.example", false),
        ("db1,db2", false),
        ("db1 db2", false),
        ("*", false),
        ("*.example", false),
    ] {
        let file = format!("bind = '127.0.0.1:0'\nhttp = '127.0.0.1:0'\nhttp-host = '{host}'");
        let (code, text) = check_as_service("http-host", &file);
        assert_eq!(code, Some(if is_valid { 0 } else { 2 }), "{host}: {text}");
        assert_eq!(text.contains("expected one host name"), !is_valid, "{text}");
    }
}

#[test]
fn flag_may_rely_on_a_key_of_the_file() {
    let path = directory("flag-with-file").join("agent.toml");
    let check = |keys: &str, flag: &str| {
        fs::write(&path, format!("bind = '127.0.0.1:0'\n{keys}")).expect("a file");
        let mut check = command(&["run", "--check", flag, "--config"]);
        check.arg(&path);
        let output = run_to_completion(TIMEOUT, check);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        (output.status.code(), text)
    };

    for (option, value, required, keys) in [
        ("quorum", "3", "election", "election = 'cron'\nquorum = 2"),
        ("election", "db", "quorum", "election = 'cron'\nquorum = 2"),
        ("http-host", "db1", "http", "http = '127.0.0.1:0'"),
    ] {
        let flag = format!("--{option}={value}");
        let (code, text) = check(keys, &flag);
        let is_set = |line: &str| line.starts_with(option) && line.contains(value);
        assert!(code == Some(0) && text.lines().any(is_set), "{text}");

        // The requirement still holds, with a file and without one.
        let (code, text) = check("", &flag);
        let expected = format!("agent.toml: {required} is missing");
        assert!(code == Some(2) && text.contains(&expected), "{text}");
        let output = run_to_completion(TIMEOUT, command(&["run", "127.0.0.1:0", "--check", &flag]));
        assert_eq!(output.status.code(), Some(2), "{output:?}");
    }
}

#[test]
fn check_prints_startup_warnings() {
    let file = "bind = '127.0.0.1:0'\nhandler = 'true'\n[tag]\ncluster = 'a'";
    let (code, text) = check_as_service("check-warnings", file);
    assert_eq!(code, Some(0), "{text}");
    assert!(
        text.contains("line 4, column 1: cluster is below [tag]"),
        "{text}"
    );
    assert!(text.contains("need a secret"), "{text}");
}

#[test]
fn check_prints_the_tuning_with_its_defaults() {
    let file = "bind = '127.0.0.1:0'\nprobe-interval = '500ms'";
    let (_, text) = check_as_service("check-tuning", file);
    let expected = "\n# probe interval 0.5s, pause tolerance 3s, datagram size 1232\n";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn bad_address_names_the_file_and_the_key() {
    for key in ["bind", "identity", "advertise"] {
        let (code, text) = check_as_service("bad-address", &format!("{key} = 7946"));
        assert_eq!(code, Some(3), "{text}");
        assert!(
            text.contains(&format!("correct {key} in ")) && text.ends_with("agent.toml\n"),
            "{text}"
        );
    }
}

#[test]
fn values_that_are_taken_literally_cause_warnings() {
    let config = directory("literal-values").join("agent.toml");
    let warnings = |text: &str| {
        fs::write(&config, text).expect("a file");
        let mut check = command(&["run", "127.0.0.1:0", "--check", "--config"]);
        check.arg(&config);
        let output = run_to_completion(TIMEOUT, check);
        assert!(output.status.success(), "{text}: {output:?}");
        String::from_utf8(output.stderr).expect("UTF-8")
    };
    let handler = "[[handler]]\non = 'members'\nrun = 'echo ${HOME}'\n";
    assert_eq!(warnings(&format!("tag.ports = '80,443'\n{handler}")), "");
    for (text, expected) in [
        ("name = '${HOSTNAME}'", "or set FOCA_DEFAULT_NAME"),
        ("name = '$(POD_NAME)'", "in --name on the command line"),
        ("name = '%H'", "expands no variables"),
        ("cluster = '{{ cluster }}'", "in --cluster on the"),
        ("tag = 'zone=$ZONE'", "in --tag on the"),
        ("tag.'$ZONE' = 'a'", "in --tag on the"),
        ("tag = { zone = \"${ZONE}\" }", "expands no variables"),
        ("[tag]\nzone = '$ZONE'", "expands no variables"),
        ("tag.zone = '{{ zone }}'", "expands no variables"),
        (
            &format!("{handler}where = 'zone=${{ZONE}}'"),
            "in --handler",
        ),
        (
            "announce = '127.0.0.2\u{a0}'",
            r#"\u{a0}" has an invisible"#,
        ),
        ("announce = '127.0.0.2\u{200b}'", "invisible character"),
        ("cluster = 'prod\u{a0}'", "invisible character"),
        ("cluster = \"prod\\r\"", "form another cluster"),
        ("cluster = 'prod '", "form another cluster"),
        ("tag = 'role=db,zone=a'", "is one tag"),
    ] {
        let log = warnings(text);
        assert!(log.contains(expected), "{text}: {log}");
    }
    assert_eq!(warnings("cluster = 'prod\u{a0}'").lines().count(), 1);
    for table in [
        "tag = { dsn = 'host=db1 port=5432' }",
        "[tag]\ndn = 'CN=db1,O=Acme'",
        "tag.template = '{name} costs $5'",
    ] {
        assert_eq!(warnings(table), "", "{table}");
    }
}

#[test]
fn log_directives_for_some_targets_keep_the_default_level_of_others() {
    let arguments = ["run", "127.0.0.1:0", "--tag", "zone=$ZONE"];
    for (filter, warns) in [
        ("foca_core=debug", true),
        ("foca_core", true),
        ("myapp=debug, other=trace,", true),
        ("error,foca_core=debug", false),
        ("foca_core=debug,off", false),
        ("foca_agent=error", false),
    ] {
        let mut check = command(&arguments);
        check.arg("--check").env("RUST_LOG", filter);
        let log = String::from_utf8(run_to_completion(TIMEOUT, check).stderr).expect("UTF-8");
        assert_eq!(
            log.contains("expands no variables"),
            warns,
            "{filter}: {log}"
        );
        assert!(!log.contains("INFO"), "{filter}: {log}");
    }
    let mut run = command(&arguments);
    run.env("RUST_LOG", "myapp=debug");
    let agent = Agent::spawn(run, directory("log-targets").join("members"));
    agent.wait_for_line("INFO tags zone=$ZONE");
}

#[test]
fn config_file_is_reloaded_if_run_is_implied() {
    let directory = directory("config-implied-run");
    let config = directory.join("agent.toml");
    fs::write(&config, "tag.zone = 'a'").expect("a file");
    let mut run = command(&["127.0.0.1:0", "--config"]);
    run.arg(&config).env("RUST_LOG", "info");
    let agent = Agent::spawn(run, directory.join("members"));
    agent.wait_for_line("tags zone=a");

    fs::write(&config, "tag.zone = 'b'").expect("a file");
    agent.signal("HUP");
    agent.wait_for_line("SIGHUP: tags zone=b");
}
