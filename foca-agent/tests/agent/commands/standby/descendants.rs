//! Which processes `standby` stops. Each test has a PID namespace of its own.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use super::{AGENT, ALONE, STUBBORN, Wrapper};
use crate::support::harness::{HANG_TIMEOUT, launcher, signal, temporary_directory, wait_until};
use crate::support::namespace::{is_isolated, run};

/// Returns the processes whose command line starts with `prefix`.
fn processes(prefix: &str) -> Vec<u32> {
    let find = |entry: fs::DirEntry| {
        let line = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        let id = entry.file_name().to_str()?.parse().ok()?;
        line.replace('\0', " ").starts_with(prefix).then_some(id)
    };
    let entries = fs::read_dir("/proc").expect("a directory");
    entries.flatten().filter_map(find).collect()
}

fn wait_for_processes(prefix: &str, count: usize) {
    let check = || (processes(prefix).len() == count).then_some(());
    wait_until(HANG_TIMEOUT, &format!("{count} of {prefix}"), check);
}

/// Starts a wrapper from the shell script `entry`, which gets its command line as arguments.
fn start_from(entry: &str, options: &[&str], script: &str) -> Wrapper {
    let mut shell = launcher("sh");
    shell
        .args(["-c", entry, "sh", AGENT])
        .args(ALONE.split(' '));
    shell
        .args(options)
        .args(["--control=sock", "--", "sh", "-c", script]);
    Wrapper::spawn(shell)
}

fn start(script: &str) -> Wrapper {
    start_from(r#"exec "$@""#, &[], script)
}

#[test]
fn escaped_processes_stop_and_bystanders_survive() {
    if !is_isolated() {
        return;
    }
    // The second sidecar and the handler leave orphans that are younger than the service.
    let entry =
        r#"sleep 700 & (until [ -e go ]; do sleep 0.1; done; setsid sleep 700 &) & exec "$@""#;
    let handler = "--handler=user:go=: >go; setsid sleep 700 >/dev/null 2>&1 &";
    let script = "(setsid sleep 600 &); setsid -w sleep 600 & timeout 1h sleep 600; :";
    let wrapper = start_from(entry, &[handler], script);
    wait_for_processes("sleep 600", 3);
    wrapper.cli("event go");
    wait_for_processes("sleep 700", 3);

    wrapper.cli("tags election=");
    wait_for_processes("sleep 600", 0);
    wrapper.cli("tags election=service");
    wait_for_processes("sleep 600", 3);

    // This time the agent exits before the service.
    wrapper.cli("leave");
    assert!(wrapper.process.wait().success());
    assert_eq!(processes("sleep 600").len(), 0);
    assert_eq!(processes("sleep 700").len(), 3);
    assert_eq!(wrapper.count("SIGKILL"), 0);
}

#[test]
fn each_process_gets_one_sigterm_and_cleanup_gets_none() {
    if !is_isolated() {
        return;
    }
    let script = r#"job='trap "echo got TERM" TERM; sleep 600 & wait; setsid -w sleep 0.2 && echo clean'
                    setsid sh -c "$job" & eval "$job""#;
    let wrapper = start(script);
    wait_for_processes("sleep 600", 2);
    wrapper.cli("leave");
    let (_, log) = wrapper.finish();
    let counts = ["got TERM", "clean"].map(|text| log.matches(text).count());
    assert_eq!(counts, [2, 2], "{log}");
}

#[test]
fn job_in_another_group_may_finish_while_its_worker_waits() {
    if !is_isolated() {
        return;
    }
    let script = r#"job='echo started; until [ -e stopping ]; do sleep 0.05; done; sleep 0.2; echo finished'
                    trap ': >stopping' TERM; setsid sh -c "$job" & wait; wait"#;
    let wrapper = start(script);
    wrapper.wait_for("started");
    wrapper.cli("leave");
    let (_, log) = wrapper.finish();
    assert!(
        log.contains("finished") && !log.contains("SIGKILL"),
        "{log}"
    );
}

#[test]
fn only_orphans_get_sigterm_while_the_group_runs() {
    if !is_isolated() {
        return;
    }
    // The first job is an orphan already, the second loses its parent to our SIGTERM, and the parent
    // of the third stays without passing the signal on.
    let script = r#"job='trap "echo $0 got TERM" TERM; sleep 600 & while :; do wait; done'
                    setsid -f sh -c "$job" first; (setsid sh -c "$job" second & wait) &
                    trap : TERM; setsid sh -c "$job" third & while :; do wait; done"#;
    let wrapper = start(script);
    wait_for_processes("sleep 600", 3);
    wrapper.cli("leave");
    let (_, log) = wrapper.finish();
    let counts = ["first got", "second got", "third got"].map(|text| log.matches(text).count());
    assert!(counts == [1, 1, 0] && log.contains("sent SIGKILL"), "{log}");
}

#[test]
fn no_descendant_outlives_a_killed_wrapper() {
    if !is_isolated() {
        return;
    }
    let wrappers = [
        "kill -9 $WRAPPER; exec sleep 600",
        "setsid -w sh -c 'sleep 600 & sleep 1; kill -9 $WRAPPER; wait'; :",
    ]
    .map(|script| start_from(r#"sleep 700 & WRAPPER=$$ exec "$@""#, &[], script));
    for wrapper in wrappers {
        assert_eq!(wrapper.process.wait().code(), None);
    }
    wait_for_processes("foca-agent _subreaper", 0);
    assert_eq!(processes("sleep 600").len(), 0);
    assert_eq!(processes("sleep 700").len(), 2);
}

#[test]
fn subreaper_of_a_killed_wrapper_gives_up_on_another_user() {
    if !is_isolated() {
        return;
    }
    let entry = r#"exec setpriv --bounding-set=-kill "$@""#;
    let wrapper = start_from(entry, &[], "setpriv --reuid=65534 sleep 600");
    wait_for_processes("sleep 600", 1);
    wrapper.signal("KILL");
    let survivor = processes("sleep 600")[0];
    wrapper.wait_for(&format!(r#"cannot kill process {survivor} "sleep""#));
    wait_for_processes("foca-agent _subreaper", 0);
}

/// `systemctl kill` signals every process of a unit.
#[test]
fn user_signals_end_none_of_our_processes() {
    if !is_isolated() {
        return;
    }
    // A shell cannot trap a signal that it inherits as ignored.
    let script = "trap 'echo got USR1' USR1; trap 'echo got USR2' USR2; \
                  echo started; while :; do sleep 0.1; done";
    let handler =
        "--handler=query:trap=trap 'echo trapped' USR1 USR2; kill -USR1 $$; kill -USR2 $$";
    let wrapper = start_from(r#"exec "$@""#, &[handler], script);
    wrapper.wait_for("started");
    let ours = [processes(AGENT), processes("foca-agent _subreaper")].concat();
    assert_eq!(ours.len(), 3);
    for name in ["USR1", "USR2"] {
        ours.iter().for_each(|id| signal(*id, name));
        wrapper.wait_for(&format!("got {name}"));
    }

    assert_eq!(wrapper.cli("query trap").matches("trapped").count(), 2);
    wrapper.cli("leave");
    assert_eq!(wrapper.finish().0, Some(0));
}

#[test]
fn processes_that_keep_forking_are_killed() {
    if !is_isolated() {
        return;
    }
    // Each generation starts a session and the next generation, and exits.
    let script = r#"trap '' TERM; export hop='sleep 600 & sleep 0.02; setsid sh -c "$hop" &'
                    sh -c "$hop"; exit 7"#;
    let wrapper = start(script);
    wrapper.wait_for("sent SIGKILL");
    assert_eq!(wrapper.process.wait().code(), Some(7));
    assert_eq!(processes("sleep").len(), 0);
}

#[test]
fn process_of_another_user_is_named_and_fails_the_wrapper() {
    if !is_isolated() {
        return;
    }
    // Without `CAP_KILL`, root relates to another user as a user does to what `sudo` has started.
    let entry = r#"exec setpriv --bounding-set=-kill "$@""#;
    let script = "setpriv --reuid=65534 sleep 600 & echo started $!; wait";
    let wrappers = [
        (entry.to_owned(), script.to_owned(), true),
        (entry.to_owned(), format!("setsid {script}"), true),
        (
            entry.replace("exec", "unshare --pid --fork"),
            script.to_owned(),
            false,
        ),
    ]
    .map(|(entry, script, has_proc)| (start_from(&entry, &[], &script), has_proc));
    wait_for_processes("sleep 600", 3);

    for (wrapper, _) in &wrappers {
        wrapper.cli("tags election=");
    }
    for (wrapper, has_proc) in wrappers {
        let name = wrapper.wait_for("started").replace("started", "process") + r#" "sleep""#;
        let error = wrapper.wait_for("may not signal it");
        assert_eq!(error.contains(&name), has_proc, "{error}");
        assert_eq!(wrapper.process.wait().code(), Some(1));
    }
}

#[test]
fn only_the_group_stops_with_the_proc_of_another_namespace() {
    if !is_isolated() {
        return;
    }
    let entry = r#"exec unshare --pid --fork "$@""#;
    let wrapper = start_from(entry, &[], &format!("setsid sleep 700 & {STUBBORN}"));
    wait_for_processes("sleep", 2);
    wrapper.cli("tags election=");
    wait_for_processes("sleep 600", 0);
    assert_eq!(processes("sleep 700").len(), 1);
    wrapper.cli("leave");
    assert_eq!(wrapper.finish().0, Some(0));
}

#[test]
fn end_of_a_group_alone_gives_no_lease() {
    if !is_isolated() {
        return;
    }
    let wrapper = start_from(r#"exec unshare --pid --fork "$@""#, &[], "true");
    wrapper.wait_for("no handover: this host cannot tell");
    assert!(!wrapper.finish().1.contains("pass the lease"));
}

#[test]
fn subreaper_survives_sigterm_and_its_death_stops_the_group() {
    if !is_isolated() {
        return;
    }
    let wrapper = start(&format!("trap '' USR1; {STUBBORN}"));
    wrapper.wait_for("started");
    // The command can run before the wrapper knows its ID, which forwarding a signal needs.
    wrapper.signal("USR1");
    wrapper.wait_for("passed SIGUSR1 on to the command");

    for name in ["TERM", "KILL"] {
        signal(processes("foca-agent _subreaper")[0], name);
    }
    assert_eq!(wrapper.finish().0, Some(137));
}

#[test]
fn start_needs_the_file_of_the_command_but_not_that_of_the_wrapper() {
    if !is_isolated() {
        return;
    }
    let directory = temporary_directory();
    let path = directory.path().display();
    run(&format!(
        "cd '{path}' && cp '{AGENT}' agent && echo 'exit 7' | tee kept gone"
    ));
    let wrappers = [("kept", 7), ("gone", 127)].map(|(name, code)| {
        let script = directory.path().join(name);
        fs::set_permissions(&script, Permissions::from_mode(0o755)).expect("a file");
        let mut wrapper = launcher(&format!("{path}/agent"));
        wrapper.args(ALONE.split(' ')).arg("--").arg(script);
        (Wrapper::spawn(wrapper), code)
    });

    for (wrapper, _) in &wrappers {
        wrapper.wait_for("listening on");
    }
    run(&format!("cd '{path}' && rm agent gone"));
    for (wrapper, code) in wrappers {
        wrapper.wait_for("starts the command");
        assert_eq!(wrapper.finish().0, Some(code));
    }
}
