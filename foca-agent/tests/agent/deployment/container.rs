//! The container's command in `docs/DEPLOYING.md`, beside a host that the same page sets up.

use std::fs;

use crate::support::harness::{Agent, SECRET, directory, launcher};
use crate::support::namespace::{agent, is_isolated, run};

/// Returns the page's text from the first `start` to the next `end`.
fn excerpt(start: &str, end: &str) -> String {
    let page = include_str!("../../../../docs/DEPLOYING.md").replace("\\\n", "");
    let (_, rest) = page.split_once(start).expect(start);
    rest.split_once(end).expect(end).0.to_owned()
}

#[test]
fn container_joins_the_hosts_under_a_name() {
    if !is_isolated() {
        return;
    }
    let directory = directory("container");
    let root = directory.to_str().expect("UTF-8");
    run(&format!(
        "set -e; cd '{root}'; touch net; unshare --net=net ip link set lo up
         ip link add eth0 up type veth peer name eth1 netns ./net
         ip addr add 10.0.0.1/24 dev eth0
         nsenter --net=net sh -c 'ip link set eth1 up && ip addr add 10.0.0.9/24 dev eth1'"
    ));

    let config = excerpt("```toml\n", "```").replace("/var/lib/foca", root);
    fs::write(directory.join("agent.toml"), config).expect("a file");
    let mut seed = agent("--config agent.toml");
    seed.current_dir(root).env("FOCA_SECRET", SECRET);
    let seed = Agent::spawn(seed, directory.join("seed"));

    // What follows the image's name goes to the agent.
    let docker = excerpt("docker run ", "\n");
    let (_, arguments) = docker.split_once(" foca-agent ").expect("the image");
    let script = format!("hostname() {{ echo box; }}; exec \"$0\" {arguments} \"$@\"");
    let mut container = launcher("nsenter");
    container.args([
        "--net=net",
        "sh",
        "-c",
        &script,
        env!("CARGO_BIN_EXE_foca-agent"),
    ]);
    container.current_dir(root).env("FOCA_SECRET", SECRET);
    let container = Agent::spawn(container, directory.join("container"));

    container.wait_for_line("joined the cluster");
    container.signal("TERM");
    seed.wait_for_line("member left 10.0.0.9:7946 (box)");
}
