//! Joining through addresses that the seed does not advertise.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::{io, thread};

use crate::support::harness::{Agent, command, directory};
use crate::support::namespace::{agent, is_isolated, run};

const SECRET: &str = "1111111111111111111111111111111111111111111111111111111111111111";

#[test]
fn seed_is_joined_through_any_address_of_its_host() {
    if !is_isolated() {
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
                .args(secret.is_none().then_some("--plaintext=send"))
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

/// The service address in these tests. Its first flow goes to `JOINER`, and later ones to `MEMBER`.
const SERVICE: &str = "10.96.0.10:7946";
const JOINER: &str = "10.0.0.1:7946";
const MEMBER: &str = "10.0.0.2:7946";

fn add_service_addresses() {
    run("for ip in 10.0.0.1 10.0.0.2 10.96.0.10; do ip addr add $ip/32 dev lo; done");
}

#[test]
fn service_address_that_leads_back_is_dialled_again() {
    if !is_isolated() {
        return;
    }
    add_service_addresses();
    let listener = TcpListener::bind(SERVICE).expect("the port is free in this namespace");
    thread::spawn(move || {
        for (index, mut client) in listener.incoming().flatten().enumerate() {
            let backend = TcpStream::connect(if index == 0 { JOINER } else { MEMBER });
            let mut backend = backend.expect("both agents listen");
            thread::spawn(move || {
                let _ = io::copy(&mut client, &mut backend);
                backend.shutdown(Shutdown::Both)
            });
        }
    });
    let directory = directory("service-tcp");
    let start = |line: &str, file| {
        let command = agent(&format!("{line} --transport tcp"));
        Agent::spawn(command, directory.join(file))
    };
    let member = start(MEMBER, "member");
    let joiner = start(&format!("{JOINER} -a {SERVICE}"), "joiner");
    joiner.wait_for_file(&[joiner.addr, member.addr]);
}

#[test]
fn service_address_that_leads_back_over_udp_is_named() {
    if !is_isolated() {
        return;
    }
    add_service_addresses();
    let service = UdpSocket::bind(SERVICE).expect("the port is free in this namespace");
    thread::spawn(move || {
        let joiner: SocketAddr = JOINER.parse().expect("an address");
        let mut buffer = [0; 1_500];
        while let Ok(len) = service.recv(&mut buffer) {
            let _ = service.send_to(&buffer[..len], joiner);
        }
    });
    let command = agent(&format!("{JOINER} -a {SERVICE} -a {MEMBER}"));
    let joiner = Agent::spawn(command, directory("service-udp").join("joiner"));
    joiner.wait_for_text(&format!("from {SERVICE}: it leads back to this node"));
    // A published port looks the same, and is not harmless on the first member either.
    let log = joiner.log();
    let warning = log.iter().find(|line| line.contains("leads back"));
    let warning = warning.expect("it was logged");
    assert!(
        warning.contains("advertise") && warning.contains("headless"),
        "{warning}"
    );
    assert!(!warning.contains("all is well"), "{warning}");
    joiner.wait_for_text(&format!("from {MEMBER}: no member runs there"));
}
