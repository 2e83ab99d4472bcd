//! The replicas of `compose.yaml`, imitated with network namespaces.

use std::process::Command;

use crate::support::harness::{Agent, TIMEOUT, directory, launcher, run_to_completion};
use crate::support::namespace::{is_isolated, replace_etc, run};
use crate::support::probe::has_tool;
use crate::support::yaml::{documents, has_pyyaml, text};

/// Returns a command that runs `program` with the arguments in `line`, in the `n`th replica.
fn exec(n: u64, program: &str, line: &str) -> Command {
    let mut command = launcher("nsenter");
    command.arg(format!("--net=/run/netns/replica{n}"));
    command.arg(program).args(line.split_whitespace());
    command.env("RUNTIME_DIRECTORY", format!("/run/replica{n}"));
    command
}

/// Returns whether a command of the image's BusyBox succeeds in the `n`th replica.
fn succeeds(n: u64, line: &str) -> bool {
    let output = run_to_completion(TIMEOUT, exec(n, "busybox", line));
    output.status.success()
}

#[test]
fn replicas_form_a_healthy_encrypted_cluster() {
    if !has_pyyaml() || !has_tool("BusyBox", &["busybox", "true"]) || !is_isolated() {
        return;
    }
    let service = &documents("compose.yaml")[0]["services"]["foca"];
    assert_eq!(service["deploy"]["mode"], "replicated");
    let replicas = 1..=service["deploy"]["replicas"].as_u64().expect("a number");
    let directory = directory("compose");

    // The hosts file also stands in for Docker's name server.
    let mut hosts = "127.0.0.1 localhost\n::1 localhost\n".to_owned();
    run("mount -t tmpfs tmpfs /run && ip link add name project up type bridge");
    for n in replicas.clone() {
        hosts += &format!("172.18.0.{n} foca\n");
        run(&format!(
            "set -e; mkdir /run/replica{n}; ip netns add replica{n}
             ip link add name replica{n} up master project type veth peer name eth0 netns replica{n}
             ip -n replica{n} address add dev eth0 172.18.0.{n}/16
             ip -n replica{n} link set eth0 up
             ip -n replica{n} link set lo up"
        ));
    }
    replace_etc(&directory, "hosts", &hosts);

    let health_check = text(&service["healthcheck"]["test"]);
    assert!(!succeeds(1, health_check), "no agent runs yet");
    assert!(text(&service["environment"]["FOCA_SECRET"]).starts_with("${FOCA_SECRET:?"));
    let start = |n| {
        let mut agent = exec(
            n,
            env!("CARGO_BIN_EXE_foca-agent"),
            text(&service["command"]),
        );
        agent.env("FOCA_SECRET", "1".repeat(64));
        Agent::spawn(agent, directory.join(n.to_string()))
    };
    let agents: Vec<_> = replicas.clone().map(start).collect();

    let members = [1, 2, 3].map(|n| ([172, 18, 0, n], 7946).into());
    for (n, agent) in replicas.zip(&agents) {
        agent.wait_until(TIMEOUT, health_check, || {
            succeeds(n, health_check).then_some(())
        });
        agent.wait_for_file(&members);
        agent.wait_for_text("sealed with key");
    }

    // Other services use the service's name, and a browser the published port.
    let port = text(&service["ports"][0]).strip_prefix("127.0.0.1::");
    let port = port.expect("any free port, and only on the host's loopback address");
    assert!(succeeds(
        2,
        &format!("wget -qO- http://foca:{port}/v1/members")
    ));
    let browse = format!("wget -qO- --header Host:127.0.0.1:32768 http://172.18.0.1:{port}/");
    assert!(succeeds(2, &browse));
}
