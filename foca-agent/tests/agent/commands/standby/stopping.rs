//! The ways in which a service ends, and what the service manager learns.

use std::os::unix::net::UnixDatagram;
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::{AGENT, ALONE, STUBBORN, Wrapper};
use crate::deployment::systemd::wait_for_notification;
use crate::support::harness::{launcher, temporary_directory};
use crate::support::probe::{has_child_lists, has_half_close_events};

fn can_track_services() -> bool {
    has_half_close_events() && has_child_lists()
}

/// A start script without `exec`. Its worker survives SIGTERM, until the file `done` exists.
const START_SCRIPT: &str = r#"sh -c 'trap "echo got TERM" TERM; echo started
    until [ -e done ]; do sleep 0.1; done; echo finished'; :"#;

#[test]
fn planned_stop_waits_for_the_whole_service_only_while_the_host_leads() {
    if !can_track_services() {
        return;
    }
    let line = format!("{ALONE} --control=sock");
    let wrappers = [(); 2].map(|()| Wrapper::start(&line, START_SCRIPT));
    for wrapper in &wrappers {
        wrapper.wait_for("started");
        wrapper.signal("TERM");
        wrapper.wait_for("got TERM");
    }
    let [leader, deposed] = wrappers;
    deposed.cli("tags election=");
    let (_, log) = deposed.finish();
    assert!(log.contains("sent SIGKILL"), "{log}");

    // That took longer than the 2 s between SIGTERM and SIGKILL.
    fs::write(leader.directory.path().join("done"), "").expect("a file");
    let (code, log) = leader.finish();
    assert!(code == Some(143) && log.contains("finished"), "{log}");
    assert_eq!(log.matches("got TERM").count(), 1, "{log}");
}

#[test]
fn stop_that_hangs_says_what_it_waits_for_and_the_recipe_avoids_it() {
    if !can_track_services() {
        return;
    }
    let page = include_str!("../../../../../docs/RECIPES.md");
    let (_, rest) = page
        .split_once("#!/bin/sh\n# /srv/app/start")
        .expect("the script");
    let (recipe, _) = rest.split_once("```").expect("a closing fence");
    let worker = "sh -c 'echo started; until [ -e done ]; do sleep 0.1; done'";
    let recipe = format!("trap : TERM #{recipe}").replace("/srv/app/worker", worker);
    let scripts = [&recipe, &recipe.replace("exec ", ""), START_SCRIPT];

    let wrappers = scripts.map(|script| Wrapper::start(ALONE, script));
    let signalled_at = wrappers.each_ref().map(|wrapper| {
        wrapper.wait_for("started");
        let now = Instant::now();
        wrapper.signal("TERM");
        now
    });
    let [with_exec, with_trap, without_trap] = wrappers;
    let (code, log) = with_exec.finish();
    assert!(
        code == Some(143) && !log.contains("still stopping"),
        "{log}"
    );

    // Without a trap, the script has exited and its worker has had a signal.
    for (wrapper, suggests_exec) in [(with_trap, true), (without_trap, false)] {
        let line = wrapper.wait_for("still stopping");
        assert!(signalled_at[1].elapsed() >= Duration::from_secs(10));
        assert!(line.contains(" \"sh\""), "{line}");
        assert_eq!(line.contains("`exec`"), suggests_exec, "{line}");
        fs::write(wrapper.directory.path().join("done"), "").expect("a file");
        let (_, log) = wrapper.finish();
        assert_eq!(log.matches("still stopping").count(), 1, "{log}");
    }
}

#[test]
fn service_of_a_killed_wrapper_gets_one_sigterm_and_then_sigkill() {
    if !can_track_services() {
        return;
    }
    let job = r#"trap "echo got TERM" TERM; echo started; while :; do sleep 0.1; done"#;
    let wrappers = [
        format!("sh -c '{job}'; :"),
        format!("setsid -w sh -c '{job}'; :"),
    ]
    .map(|script| Wrapper::start(ALONE, &script));

    thread::scope(|scope| {
        for wrapper in wrappers {
            scope.spawn(move || {
                wrapper.wait_for("started");
                let start = Instant::now();
                wrapper.signal("KILL");
                let (_, log) = wrapper.finish();
                assert_eq!(log.matches("got TERM").count(), 1, "{log}");
                assert!(start.elapsed() >= Duration::from_secs(1), "{log}");
            });
        }
    });
}

#[test]
fn service_of_a_killed_wrapper_keeps_its_deadline() {
    if !can_track_services() {
        return;
    }
    let script = "trap 'sleep 1; echo too late' TERM; echo started; sleep 600 & wait";
    let wrapper = Wrapper::start(ALONE, script);
    wrapper.wait_for("started");
    wrapper.signal("STOP");
    thread::sleep(Duration::from_secs(6));
    wrapper.signal("KILL");
    let (_, log) = wrapper.finish();
    assert!(!log.contains("too late"), "{log}");
}

#[test]
fn command_is_guarded_from_its_first_instruction() {
    if !can_track_services() {
        return;
    }
    // The wrapper dies together with the subreaper, which is the command's parent.
    let script = "kill -9 $PPID $WRAPPER; exec sleep 600";
    let mut shell = launcher("sh");
    shell.args(["-c", r#"WRAPPER=$$ exec "$@""#, "sh", AGENT]);
    shell
        .args(ALONE.split(' '))
        .args(["--", "sh", "-c", script]);
    let wrapper = Wrapper::spawn(shell);
    wrapper.wait_for("standing by");
    assert_ne!(wrapper.finish().0, Some(0));
}

#[test]
fn success_that_leaves_processes_behind_is_a_failure() {
    if !can_track_services() {
        return;
    }
    let cases = [
        ("sleep 600 &", 1),
        ("setsid -f sleep 600", 1),
        ("sleep 600 & exit 7", 7),
        ("sleep 600 & kill $!", 0),
        ("true", 0),
    ];
    for (wrapper, expected) in cases.map(|(script, code)| (Wrapper::start(ALONE, script), code)) {
        wrapper.wait_for("the command exited");
        let (code, log) = wrapper.finish();
        assert_eq!(code, Some(expected), "{log}");
        assert_eq!(log.contains("must stay in the foreground"), expected == 1);
    }
}

#[test]
fn idle_and_active_hosts_notify_systemd() {
    if !can_track_services() {
        return;
    }
    let directory = temporary_directory();
    for quorum in ["2", "1"] {
        let path = directory.path().join(quorum);
        let systemd = UnixDatagram::bind(&path).expect("a socket");
        let mut shell = launcher("sh");
        shell.args(["-c", r#"WATCHDOG_PID=$$ exec "$@""#, "sh", AGENT]);
        shell.args(["standby", "127.0.0.1:0", "--election=a", "--quorum", quorum]);
        let script = format!("echo got [$NOTIFY_SOCKET$WATCHDOG_USEC]; {STUBBORN}");
        shell.args(["--", "sh", "-c", &script]);
        shell.env("NOTIFY_SOCKET", &path);
        shell.env("WATCHDOG_USEC", "300000");
        let wrapper = Wrapper::spawn(shell);

        wait_for_notification(&systemd, "READY=1");
        wait_for_notification(&systemd, "WATCHDOG=1");
        if quorum == "1" {
            assert_eq!(wrapper.wait_for("got ["), "got []");
        }
    }
}
