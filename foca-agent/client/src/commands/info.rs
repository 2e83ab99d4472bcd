//! `foca-agent info`: the status of the local agent.

use foca_agent_api::election::ElectionStatus;
use foca_agent_api::member_names::{few, printable};
use foca_agent_os::error::Failure;
use foca_agent_os::time::{age, now};
use foca_runtime_tokio::text::replace_controls;

use crate::commands::info_member::diagnose;
use crate::connection::{Agent, parse};
use crate::format::times;
use crate::options::InfoOptions;
use crate::output::{print_json, print_text};
use crate::schema::{HandlerStatus, Info, MemberCounts};

/// Prints the status of the agent, or of one member.
pub fn info(options: &InfoOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    if let Some(word) = &options.member {
        let diagnosis = diagnose(&agent, word)?;
        return if options.client.json {
            // Serializing numbers and strings cannot fail.
            print_json(&(serde_json::to_string(&diagnosis).unwrap_or_default() + "\n"))
        } else {
            print_text(&diagnosis.describe(now()))
        };
    }
    let text = agent.request_text("GET /v1/info", "")?;
    if options.client.json {
        print_json(&text)
    } else {
        print_text(&describe(&parse(&text)?, now()))
    }
}

fn describe(info: &Info, now: f64) -> String {
    let MemberCounts {
        alive,
        suspect,
        down,
        left,
    } = info.members;
    let name = if info.name.is_empty() {
        String::new()
    } else {
        format!("{}, ", info.name)
    };
    let cluster = match &*info.cluster {
        "" => "the unnamed cluster".to_owned(),
        cluster => format!("cluster {cluster}"),
    };

    let ready = match (&info.not_ready, &info.unanswered, info.agreed) {
        (Some(reason), ..) => format!("not ready: {reason}"),
        (None, Some(seeds), _) => {
            format!(
                "ready, but alone: this is the first member or it is isolated; no response yet from {seeds}"
            )
        }
        (None, None, Some(agreed)) => {
            format!(
                "ready; the member list matched a peer's {} ago",
                age(now - agreed)
            )
        }
        (None, None, None) => "ready; the member list has not matched a peer's yet".to_owned(),
    };
    let sealed = match &info.sealed_with {
        Some(key) => format!("sealed with key {key}"),
        None => "nothing is encrypted or authenticated".to_owned(),
    };

    // These parts can be empty, so each brings its own line break.
    let stalled = match info.stalled {
        0 => String::new(),
        count => format!("this process stalled {}\n", times(count)),
    };
    let election = info.election.as_ref();
    let election = election.map_or_else(String::new, describe_election);
    let network = describe_network(info);
    let handlers = info.handlers.iter().flatten();
    let handlers: String = handlers.map(describe_handler).collect();
    let faults = info.faults.iter().chain(&info.agent_faults);
    let faults: String = faults
        .map(|fault| format!("fault: {}\n", replace_controls(&fault.message, &[])))
        .collect();
    let tuning = info.tuning.as_ref();
    let tuning = tuning.map_or_else(String::new, |tuning| tuning.describe().join(", ") + "\n");

    format!(
        "{name}{}, in {cluster}, version {}, for {}\n{ready}\n\
         members: {alive} alive, {suspect} suspected, {down} down, {left} left\n{sealed}\n\
         {tuning}{election}{stalled}{network}{handlers}{faults}",
        info.addr,
        info.version,
        age(now - info.started)
    )
}

fn describe_election(election: &ElectionStatus) -> String {
    let ElectionStatus { name, quorum, .. } = election;
    let leader = match &election.leader {
        Some(_) if election.leading => "this agent leads".to_owned(),
        Some(leader) => format!("{} leads", printable(leader.label())),
        None => "no leader".to_owned(),
    };
    format!(
        "election {name}, quorum {quorum}: {leader}{}\n",
        election.describe_wait()
    )
}

/// Returns a line each for broken links and rejected datagrams, if there are any.
fn describe_network(info: &Info) -> String {
    let mut lines = String::new();
    if !info.relayed.is_empty() {
        let peers = few(
            info.relayed.iter().map(|peer| printable(peer.label())),
            ", ",
        );
        lines += &format!("direct probes fail, and only relays reach: {peers}\n");
    }
    if let Some(rejected) = &info.rejected {
        lines += &format!("datagrams were recently rejected: {rejected}\n");
    }
    lines
}

/// Returns a line each for the handler's failed runs, its dropped events, and its most recent run
/// if that failed.
fn describe_handler(handler: &HandlerStatus) -> String {
    let name = format!("handler {}={}", handler.on, handler.run);
    let mut lines = String::new();
    match (handler.failed, handler.runs) {
        (0, _) => {}
        (_, 1) => lines += &format!("{name} failed in 1 of 1 run\n"),
        (failed, runs) => lines += &format!("{name} failed in {failed} of {runs} runs\n"),
    }
    match handler.dropped {
        0 => {}
        1 => lines += &format!("{name} dropped 1 event\n"),
        count => lines += &format!("{name} dropped {count} events\n"),
    }
    if handler.timed_out {
        lines += &format!("{name} timed out last time\n");
    } else if let Some(code) = handler.code.filter(|code| *code != 0) {
        lines += &format!("{name} failed last time, with exit code {code}\n");
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn isolated_agent_is_reported_as_alone() {
        let ready = |more: &str| {
            let info = format!(
                r#"{{"addr":"10.0.0.1:7946","name":"db1","cluster":"prod","version":"0.1.0","started":0,{more}
                "members":{{"alive":1,"suspect":0,"down":0,"left":0}},"view":"0","sealed_with":null,"stalled":0}}"#
            );
            let info = describe(&parse(&info).expect("valid"), 9.0);
            info.lines().nth(1).expect("a second line").to_owned()
        };
        let alone = "ready, but alone: this is the first member or it is isolated; no response yet from 10.0.0.2:7946";
        assert_eq!(ready(r#""unanswered":"10.0.0.2:7946","#), alone);
        assert!(ready("").starts_with("ready; the member list has not matched"));
    }

    #[test]
    fn cause_of_each_local_alert_is_shown() {
        let handler = |runs, failed, dropped| {
            json!({"handlers": [{"on": "user", "run": "deploy", "code": 0,
                "runs": runs, "failed": failed, "dropped": dropped}]})
        };
        let fault = json!([{"kind": "reload", "message": "no such file"}]);
        let election = json!({"name": "jobs", "quorum": 2, "leader": null, "leading": false});
        for (fields, expected) in [
            (handler(5, 0, 0), ""),
            (
                handler(1, 1, 0),
                "handler user=deploy failed in 1 of 1 run\n",
            ),
            (
                handler(5, 4, 0),
                "handler user=deploy failed in 4 of 5 runs\n",
            ),
            (handler(5, 0, 3), "handler user=deploy dropped 3 events\n"),
            (
                handler(9, 1, 1),
                "handler user=deploy failed in 1 of 9 runs\nhandler user=deploy dropped 1 event\n",
            ),
            (
                json!({"election": election}),
                "election jobs, quorum 2: no leader\n",
            ),
            (
                json!({"relayed": [{"addr": "10.0.0.2:7946", "name": "db2"}]}),
                "direct probes fail, and only relays reach: db2\n",
            ),
            (json!({"stalled": 5}), "this process stalled 5 times\n"),
            (json!({"faults": fault}), "fault: no such file\n"),
            (json!({"agent_faults": fault}), "fault: no such file\n"),
        ] {
            let mut info = json!({"addr": "10.0.0.1:7946", "name": "db1", "cluster": "",
                "version": "0.1.9", "started": 0, "view": "0", "stalled": 0,
                "members": {"alive": 2, "suspect": 0, "down": 0, "left": 0}});
            let text = |info: &Value| describe(&parse(&info.to_string()).expect("valid"), 9.0);
            let healthy = text(&info);
            for (key, value) in fields.as_object().expect("an object") {
                info[key] = value.clone();
            }
            assert_eq!(text(&info), healthy + expected);
        }
    }

    #[test]
    fn relayed_peers_are_named() {
        let info = r#"{"addr":"10.0.0.1:7946","name":"db1","cluster":"","version":"0.1.9","started":0,
            "members":{"alive":4,"suspect":0,"down":0,"left":0},"view":"0","stalled":0,
            "relayed":[{"addr":"10.0.0.2:7946","name":"db\n2"},{"addr":"10.0.0.3:7946","name":""}]}"#;
        let info = describe(&parse(info).expect("valid"), 9.0);
        assert!(info.ends_with("only relays reach: db\u{fffd}2, 10.0.0.3:7946\n"));
    }
}
