//! Output of `--help`, `--version` and invalid command lines.

use crate::support::harness::{TIMEOUT, command, directory, run_to_completion};

fn cli(arguments: &[&str], code: i32) -> String {
    let output = run_to_completion(TIMEOUT, command(arguments));
    assert_eq!(output.status.code(), Some(code), "{arguments:?}");
    let (report, silent) = match code {
        0 => (output.stdout, output.stderr),
        _ => (output.stderr, output.stdout),
    };
    assert!(silent.is_empty(), "{arguments:?}");
    String::from_utf8(report).expect("UTF-8")
}

#[test]
fn help_shows_examples_and_exit_codes() {
    let help = cli(&["--help"], 0);
    assert!(
        help.contains("foca-agent run 127.0.0.1:8001 -a 127.0.0.1:8000"),
        "{help}"
    );
    assert!(help.contains("foca-agent demo"), "{help}");
    let help = cli(&["run", "--help"], 0);
    for what in [
        "--announce",
        "--identity",
        "--filename",
        "Exit codes:",
        "RUST_LOG",
    ] {
        assert!(help.contains(what), "{what} in {help}");
    }
    assert!(cli(&["demo", "--help"], 0).contains("--members"));
}

#[test]
fn address_as_the_first_argument_means_run() {
    let file = directory("implied-run").join("agent.toml");
    std::fs::write(&file, "cluster = 'from-file'").expect("a file");
    let config = format!("--config={}", file.display());
    let line = ["127.0.0.1:8001", "-a", "127.0.0.1:8000", "--check", &config];
    let settings = cli(&line, 0);
    assert!(settings.contains("from-file"), "{settings}");
    assert_eq!(settings, cli(&[&["run"], &line[..]].concat(), 0));
    assert!(cli(&["[::1]:8000", "--help"], 0).contains("--announce"));
}

#[test]
fn other_first_arguments_start_no_agent() {
    for word in ["rnu", "member", "auto", "localhost:8000", "127.0.0.1", "80"] {
        let error = cli(&[word, "--check"], 2);
        assert!(error.contains("unrecognized subcommand"), "{error}");
    }
}

#[test]
fn option_of_run_without_the_subcommand_names_it() {
    for option in ["-a", "-fmembers", "--join", "--config=a.toml", "--check"] {
        let error = cli(&[option, "127.0.0.1:0"], 2);
        let tip = format!("'foca-agent run {option} ...'");
        assert!(error.contains(&tip), "{error}");
    }
    for line in [&["--json"][..], &["--verison"], &["members", "-a", "-i"]] {
        let error = cli(line, 2);
        assert!(!error.contains("foca-agent run"), "{error}");
    }
}

#[test]
fn terms_of_the_manual_fail_with_the_name_of_their_option() {
    let file = directory("manual-terms").join("agent.toml");
    let path = file.to_str().expect("UTF-8");
    for (term, option) in [
        ("seed", "announce"),
        ("seeds", "announce"),
        ("preset", "profile"),
        ("majority", "quorum"),
    ] {
        let (flag, joined) = (format!("--{term}"), format!("--{term}=x"));
        for line in [&["run", &flag, "x"][..], &["run", "127.0.0.1:0", &joined]] {
            let error = cli(line, 2);
            assert!(error.contains(&format!("'--{option}'")), "{error}");
            assert!(!error.contains("as a value"), "{error}");
        }

        std::fs::write(&file, format!("{term} = 'x'")).expect("a file");
        let error = cli(&["run", "--config", path], 2);
        assert!(
            error.contains(&format!("did you mean {option}?")),
            "{error}"
        );
    }
    // Only `run` has these options.
    assert!(!cli(&["members", "--seed"], 2).contains("--announce"));
}

#[test]
fn quorum_ignores_case_and_surrounding_space() {
    let run = ["run", "127.0.0.1:0", "--check", "--election=job"];
    let check = |quorum, code| cli(&[&run[..], &["--quorum", quorum]].concat(), code);
    for quorum in [
        "Majority",
        "MAJORITY",
        " majority ",
        "majority\r",
        " 3",
        "3\r",
    ] {
        check(quorum, 0);
    }
    for quorum in ["", " ", "major ity", "'majority'", "1 2", " 0", "1.5"] {
        let error = check(quorum, 2);
        assert!(error.contains("expected a whole number"), "{error}");
    }
}

#[cfg(unix)]
#[test]
fn run_advises_a_majority_and_standby_does_not() {
    let file = directory("quorum-advice").join("agent.toml");
    let config = format!("--config={}", file.display());
    for (keys, options) in [
        ("", &["127.0.0.1:0", "--election=job"][..]),
        ("", &["127.0.0.1:0", "--election=job", "--quorum=most"]),
        ("election = 'job'", &[&config]),
        ("election = 'job'\nquorum = 0", &[&config]),
    ] {
        std::fs::write(&file, format!("bind = '127.0.0.1:0'\n{keys}")).expect("a file");
        let error = cli(&[&["run"], options].concat(), 2);
        assert!(error.contains("majority"), "{error}");

        let error = cli(&[&["standby"], options, &["--", "true"]].concat(), 2);
        assert!(!error.contains("majority"), "{error}");
        assert!(error.contains("more than half"), "{error}");
    }
}

#[test]
fn version_matches_the_package() {
    let version = format!("foca-agent {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(cli(&["--version"], 0), version);
}

#[test]
fn invalid_command_line_exits_with_2() {
    assert!(cli(&[], 2).contains("Usage:"));
    assert!(cli(&["run", "127.0.0.1:0", "--bind", "127.0.0.2:0"], 2).contains("BIND_ADDR"));
    assert!(cli(&["run", "127.0.0.1:0", "--profile", "moon"], 2).contains("lan, wan, local"));
    assert!(cli(&["demo", "--members", "51"], 2).contains("2..=50"));
}

#[test]
fn endless_input_is_rejected() {
    let mut event = command(&["event", "deploy", "-", "--agent", "/nonexistent"]);
    event.stdin(std::fs::File::open("/dev/zero").expect("a device"));
    let config = command(&["run", "--check", "--config", "/dev/zero"]);
    let tags = command(&["run", "127.0.0.1:0", "--check", "--tags", "/dev/zero"]);
    for (command, code) in [(event, 1), (config, 2), (tags, 9)] {
        let output = run_to_completion(TIMEOUT, command);
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert!(error.contains("more than 64 KiB"), "{error}");
    }
}
