//! Identification of members by name in handlers and commands.

use std::fs;
use std::path::{Path, PathBuf};

use crate::control::{Site, printed, said};
use crate::harness::{Agent, PATIENCE, directory, within};

/// Returns a handler that logs each event as `AGENT EVENT MEMBER`, and the path of that log.
fn recorder(test: &str) -> (String, PathBuf) {
    let out = directory(test).join("events");
    let run = format!(
        "while read -r name rest; do echo $SERF_SELF_NAME $SERF_EVENT $name; done >> {out:?}"
    );
    let handler = serde_json::json!({"where": ["role=web"], "run": run});
    (handler.to_string(), out)
}

fn wait_for_events(out: &Path, expected: &[&str]) {
    within(PATIENCE, &format!("the events are {expected:?}"), || {
        fs::read_to_string(out)
            .ok()?
            .lines()
            .eq(expected.iter().copied())
            .then_some(())
    });
}

fn start_at(site: &Site, name: &str, addr: &str, seed: &Agent) -> Agent {
    let role = format!("role={}", name.trim_end_matches(char::is_numeric));
    site.start_at(name, addr, &["-a", &seed.addr.to_string(), "--tag", &role])
        .0
}

#[test]
fn handlers_report_no_failure_for_a_restart_or_a_move() {
    let site = Site::new("roster-moves");
    let (handler, out) = recorder("roster-moves-out");
    let (lb, _) = site.start("lb", &["--handler", &handler]);
    let mut web = start_at(&site, "web1", "127.0.0.1:0", &lb);
    wait_for_events(&out, &["lb member-join web1"]);
    let addr = web.addr;
    web.kill();
    let mut web = start_at(&site, "web1", &addr.to_string(), &lb);
    lb.wait_for_line(&format!("member restarted {addr} (web1)"));

    let moved = start_at(&site, "web1", "127.0.0.1:0", &lb);
    wait_for_events(&out, &["lb member-join web1"; 2]);
    web.kill();
    lb.wait_for_line(&format!("member replaced {addr} (web1)"));
    moved.signal("TERM");
    wait_for_events(
        &out,
        &[
            "lb member-join web1",
            "lb member-join web1",
            "lb member-leave web1",
        ],
    );
}

#[test]
fn handlers_run_for_the_agents_own_leave() {
    let site = Site::new("roster-leave");
    let (handler, out) = recorder("roster-leave-out");
    let (web, _) = site.start("web1", &["--tag", "role=web", "--handler", &handler]);
    wait_for_events(&out, &["web1 member-join web1"]);
    web.signal("TERM");
    assert_eq!(web.end(PATIENCE).0, Some(0));
    let events = fs::read_to_string(out).expect("the file");
    assert_eq!(events, "web1 member-join web1\nweb1 member-leave web1\n");
}

#[test]
fn forget_with_a_filter_spares_another_member_at_the_same_address() {
    let site = Site::new("roster-forget");
    let (lb, at_lb) = site.start("lb", &[]);
    let (peer, at_peer) = site.start("peer", &["-a", &lb.addr.to_string()]);
    let (brief, at_brief) = site.start(
        "brief",
        &["-a", &lb.addr.to_string(), "--retain-left", "0s"],
    );
    let mut db = start_at(&site, "db3", "127.0.0.1:0", &lb);
    let addr = db.addr;
    let all_log = |line: String| [&lb, &peer, &brief].map(|agent| agent.wait_for_line(&line));
    all_log(format!("member up {addr} (db3)"));
    db.kill();
    let web = start_at(&site, "web7", &addr.to_string(), &lb);
    all_log(format!("member up {addr} (web7)"));
    web.signal("TERM");
    all_log(format!("member left {addr} (web7)"));
    assert_eq!(said(&at_brief, "members --all web7").0, 11);
    assert_eq!(said(&at_peer, "members --all web7").0, 0);

    assert_eq!(said(&at_lb, "forget role=web --state down").0, 11);
    assert_eq!(said(&at_lb, "forget rol!=db").0, 1);
    let done = (0, String::new(), format!("forgot {addr} (web7)\n"));
    assert_eq!(printed(&at_lb, "forget role=web"), done);
    // Events are delivered in order, so this one follows all that `forget` has sent.
    assert_eq!(said(&at_lb, "event done").0, 0);
    for agent in [&at_lb, &at_peer, &at_brief] {
        within(PATIENCE, "the event arrives", || {
            said(agent, "log").1.contains("  done").then_some(())
        });
        assert_eq!(said(agent, "members --all web7").0, 11);
        assert!(said(agent, "members db3").1.contains("  down  "));
        assert!(
            said(agent, "log")
                .1
                .contains(&format!("forgot {addr} (web7)"))
        );
    }
}
