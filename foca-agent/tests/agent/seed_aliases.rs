//! Joining through addresses that the seed does not advertise.

use crate::harness::{Agent, command, directory};
use crate::namespace::{is_isolated, run};

const SECRET: &str = "1111111111111111111111111111111111111111111111111111111111111111";

#[test]
fn seed_is_joined_through_any_address_of_its_host() {
    if !is_isolated("seed_aliases::seed_is_joined_through_any_address_of_its_host") {
        return;
    }
    run("for ip in 10.0.0.1 10.0.0.2 192.168.0.1; do ip addr add $ip/32 dev lo; done");
    let directory = directory("seed-aliases");
    for (port, secret) in [(8000, None), (8100, Some(SECRET))] {
        let start = |ip: &str, own_port: u16, seed: &str| {
            let mut command = command(&["run", &format!("0.0.0.0:{own_port}")]);
            command
                .args(["-i", &format!("{ip}:{own_port}")])
                .args(["-a", &format!("{seed}:{port}")])
                .envs(secret.map(|secret| ("FOCA_SECRET", secret)));
            Agent::spawn(command, directory.join(own_port.to_string()))
        };
        // The seed has the same seed list as the first joiner, which includes an alias of itself.
        let agents = [
            start("10.0.0.1", port, "127.0.0.1"),
            start("10.0.0.2", port + 1, "127.0.0.1"),
            start("10.0.0.2", port + 2, "192.168.0.1"),
        ];
        let members = [(1, port), (2, port + 1), (2, port + 2)]
            .map(|(host, port)| ([10, 0, 0, host], port).into());
        for agent in &agents {
            agent.wait_for_file(&members);
            let log = agent.log().join("\n");
            assert!(!log.contains("rejected"), "{log}");
        }
    }
}
