//! SRV seeds, against mock name servers.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord, TYPE};

use crate::support::harness::{Agent, directory};
use crate::support::http::get;
use crate::support::namespace::{agent, is_isolated, outcome, replace_etc, run};

const SERVICE: &str = "_gossip._udp.example.test";

/// The target and port of each SRV record.
type Records = &'static [(&'static str, u16)];

/// Builds a response from a zone in which `SERVICE` has `records`, and `seed.test` is 10.1.0.5.
fn respond<'a>(query: &Packet<'a>, records: Records) -> Packet<'a> {
    let question = &query.questions[0];
    let mut response = query.clone().into_reply();
    response.set_flags(PacketFlag::RECURSION_AVAILABLE);
    let record = |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, 0, data);
    match &*question.qname.to_string() {
        SERVICE => response
            .answers
            .extend(records.iter().map(|(target, port)| {
                record(RData::SRV(SRV {
                    priority: 0,
                    weight: 0,
                    port: *port,
                    target: Name::new_unchecked(target),
                }))
            })),
        "seed.test" if question.qtype == TYPE::A.into() => {
            let ip = Ipv4Addr::new(10, 1, 0, 5);
            response.answers.push(record(RData::A(ip.into())));
        }
        "seed.test" => {}
        _ => *response.rcode_mut() = RCODE::NameError,
    }
    response
}

fn encode(packet: &Packet<'_>) -> Vec<u8> {
    packet.build_bytes_vec_compressed().expect("a valid packet")
}

/// Starts a name server that sends the datagrams of `handle_srv` for each SRV query. It ignores
/// queries for `slow.test`.
fn serve_udp(ip: &str, handle_srv: impl Fn(&Packet<'_>) -> Vec<Vec<u8>> + Send + 'static) {
    let socket = UdpSocket::bind((ip, 53)).expect("the port is free in this namespace");
    thread::spawn(move || {
        let mut buffer = [0; 512];
        while let Ok((len, client)) = socket.recv_from(&mut buffer) {
            let query = Packet::parse(&buffer[..len]).expect("a valid query");
            let responses = if query.questions[0].qtype == TYPE::SRV.into() {
                handle_srv(&query)
            } else if query.questions[0].qname.to_string() == "slow.test" {
                Vec::new()
            } else {
                vec![encode(&respond(&query, &[]))]
            };
            for response in responses {
                socket.send_to(&response, client).expect("a local client");
            }
        }
    });
}

fn serve_tcp(ip: &str, records: Records) {
    let listener = TcpListener::bind((ip, 53)).expect("the port is free in this namespace");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // On a busy machine, the agent may time out and close the connection at any point.
            while respond_over_tcp(&stream, records).is_ok() {}
        }
    });
}

fn respond_over_tcp(mut stream: &TcpStream, records: Records) -> io::Result<()> {
    let mut len = [0; 2];
    stream.read_exact(&mut len)?;
    let mut query = vec![0; u16::from_be_bytes(len).into()];
    stream.read_exact(&mut query)?;

    let response = encode(&respond(&Packet::parse(&query).expect("valid"), records));
    let len = u16::try_from(response.len()).expect("a short response");
    for part in [&len.to_be_bytes()[..], &response[..9], &response[9..]] {
        stream.write_all(part)?;
    }
    Ok(())
}

#[test]
fn lookup_survives_failing_servers_stray_responses_and_truncation() {
    if !is_isolated() {
        return;
    }
    let directory = directory("srv-faults");
    run("ip addr add 10.1.0.5/32 dev lo");
    // The second server is not running.
    let servers = (1..=5).map(|n| format!("nameserver 127.0.0.{n}\n"));
    let config = servers.collect::<String>() + "options timeout:1 attempts:1 unknown\n";
    replace_etc(&directory, "resolv.conf", &config);
    serve_udp("127.0.0.1", |_| Vec::new());
    serve_udp("127.0.0.3", |query| {
        let mut response = respond(query, &[]);
        *response.rcode_mut() = RCODE::ServerFailure;
        vec![encode(&response)]
    });
    let stray: Records = &[("seed.test", 9)];
    serve_udp("127.0.0.4", move |query| {
        let response = encode(&respond(query, stray));
        vec![response[..response.len() - 3].to_vec()]
    });
    serve_udp("127.0.0.5", move |query| {
        let [mut other_id, mut other_name, mut truncated] = [(); 3].map(|()| respond(query, stray));
        other_id.set_id(!query.id());
        other_name.questions[0].qname = Name::new_unchecked("other.test");
        truncated.set_flags(PacketFlag::TRUNCATION);
        let mut truncated = encode(&truncated);
        truncated.truncate(truncated.len() - 3);
        vec![
            vec![0],
            encode(query),
            encode(&other_id),
            encode(&other_name),
            truncated,
        ]
    });
    serve_tcp(
        "127.0.0.5",
        &[(".", 1), ("gone.test", 1), ("seed.test", 8000)],
    );

    let seed = Agent::spawn(agent("10.1.0.5:8000"), directory.join("seed"));
    // The advertised address is detected from the target, too.
    let joiner = agent(&format!("0.0.0.0 -a dnssrv+{SERVICE}"));
    let joiner = Agent::spawn(joiner, directory.join("joiner"));
    joiner.wait_for_file(&[seed.addr, ([10, 1, 0, 5], 7946).into()]);
}

#[test]
fn records_can_appear_late_and_change() {
    if !is_isolated() {
        return;
    }
    let directory = directory("srv-changes");
    run("ip addr add 10.1.0.5/32 dev lo");
    let config = "nameserver 127.0.0.1\nsearch other.test example.test\noptions ndots:5\n";
    replace_etc(&directory, "resolv.conf", config);
    let records: Arc<Mutex<Records>> = Arc::new(Mutex::new(&[(".", 1)]));
    let zone = Arc::clone(&records);
    serve_udp("127.0.0.1", move |query| {
        vec![encode(&respond(query, *zone.lock().expect("no panic")))]
    });
    let joiner = agent("10.1.0.5 -a dnssrv+_gossip._udp");
    let joiner = Agent::spawn(joiner, directory.join("joiner"));
    joiner.wait_for_line("its SRV records say that the service is not available");

    let versions: [Records; 2] = [&[("seed.test", 8000)], &[("seed.test", 8001)]];
    for version in versions {
        let seed = agent(&format!("10.1.0.5:{}", version[0].1));
        let seed = Agent::spawn(seed, directory.join("seed"));
        *records.lock().expect("no panic") = version;
        joiner.wait_for_file(&[seed.addr, joiner.addr]);
        seed.signal("TERM");
        joiner.wait_for_file(&[joiner.addr]);
    }
}

#[test]
fn skipped_targets_cause_one_warning() {
    if !is_isolated() {
        return;
    }
    let directory = directory("srv-limit");
    run("ip addr add 10.1.0.5/32 dev lo");
    replace_etc(&directory, "resolv.conf", "nameserver 127.0.0.1\n");
    serve_udp("127.0.0.1", |query| {
        let mut response = respond(query, &[]);
        response.set_flags(PacketFlag::TRUNCATION);
        vec![encode(&response)]
    });
    let records: Vec<_> = (8000..8070).map(|port| ("seed.test", port)).collect();
    serve_tcp("127.0.0.1", records.leak());
    let seed = Agent::spawn(agent("10.1.0.5:8000"), directory.join("seed"));
    // The joiner looks the name up twice: to detect its address, and to join.
    let joiner = agent(&format!("0.0.0.0 -a dnssrv+{SERVICE} --http 127.0.0.1"));
    let joiner = Agent::spawn(joiner, directory.join("joiner"));
    joiner.wait_for_file(&[seed.addr, ([10, 1, 0, 5], 7946).into()]);
    let log = joiner.log().join("\n");
    assert_eq!(log.matches("using 64 of 70 SRV").count(), 1, "{log}");
    let metrics = get(&joiner, "/metrics");
    let skipped = metrics.lines().find_map(|line| {
        line.strip_prefix("foca_srv_targets_skipped_total ")?
            .parse::<u64>()
            .ok()
    });
    // Each lookup skips six.
    assert!(
        skipped.is_some_and(|count| count >= 12 && count % 6 == 0),
        "{metrics}"
    );
}

/// Asserts that an agent resolves `SERVICE` to 10.1.0.5 with this `resolv.conf`. Detection in
/// `--check` waits two seconds for the lookup.
fn assert_resolves(config: &Path, text: &str) {
    fs::write(config, format!("{text}\noptions timeout:1\n")).expect("a file");
    let (_, report) = outcome(&format!("0.0.0.0 -a dnssrv+{SERVICE} --check"));
    assert!(report.contains("advertises 10.1.0.5"), "{text}: {report}");
    assert!(!report.contains("does not resolve"), "{text}: {report}");
}

#[test]
fn lookup_works_wherever_host_names_do() {
    if !is_isolated() {
        return;
    }
    const SEED: Records = &[("seed.test", 8000)];
    run("ip addr add 10.1.0.5/32 dev lo");
    let config = replace_etc(&directory("srv-setups"), "resolv.conf", "");
    let serve = |ip, change: fn(&Packet<'_>, &mut Packet<'_>)| {
        serve_udp(ip, move |query| {
            let mut response = respond(query, SEED);
            change(query, &mut response);
            vec![encode(&response)]
        });
    };
    serve("127.0.0.1", |_, _| {});
    assert_resolves(&config, "");

    serve_tcp("127.0.0.2", SEED);
    assert_resolves(&config, "nameserver 127.0.0.2\noptions use-vc");

    serve("127.0.0.3", |_, response| {
        response.answers.clear();
        response.remove_flags(PacketFlag::RECURSION_AVAILABLE);
    });
    assert_resolves(&config, "nameserver 127.0.0.3\nnameserver 127.0.0.1");

    serve("127.0.0.4", |query, response| {
        if query.questions[0].qname.to_string() != SERVICE {
            response.set_id(!query.id());
        }
    });
    let search = "search corp.test\noptions ndots:5 attempts:1 edns0";
    assert_resolves(&config, &format!("nameserver 127.0.0.4\n{search}"));

    // The remaining servers have no TCP. This one needs EDNS, and the next rejects it.
    serve("127.0.0.5", |query, response| {
        if query.opt().is_none() {
            response.answers.clear();
            response.set_flags(PacketFlag::TRUNCATION);
        }
    });
    assert_resolves(&config, "nameserver 127.0.0.5");
    serve("127.0.0.6", |query, response| {
        if query.opt().is_some() {
            *response.rcode_mut() = RCODE::FormatError;
        }
    });
    assert_resolves(&config, "nameserver 127.0.0.6\noptions attempts:1");
    serve("127.0.0.7", |_, response| {
        response.set_flags(PacketFlag::TRUNCATION);
    });
    assert_resolves(&config, "nameserver 127.0.0.7");
}

#[test]
fn slow_targets_do_not_delay_the_lookup() {
    if !is_isolated() {
        return;
    }
    run("ip addr add 10.1.0.5/32 dev lo");
    let directory = directory("srv-slow");
    let config = "nameserver 127.0.0.1\noptions timeout:30\n";
    replace_etc(&directory, "resolv.conf", config);
    let seed = Agent::spawn(agent("10.1.0.5:8000"), directory.join("seed"));
    let additional = Arc::new(Mutex::new(RData::A(Ipv4Addr::new(10, 1, 0, 5).into())));
    let records: Arc<Mutex<Records>> = Arc::new(Mutex::new(&[("slow.test", 8000)]));
    let zone = (Arc::clone(&records), Arc::clone(&additional));
    serve_udp("127.0.0.1", move |query| {
        let records = *zone.0.lock().expect("no panic");
        let mut response = respond(query, records);
        let name = Name::new_unchecked(records[records.len() - 1].0);
        let data = zone.1.lock().expect("no panic").clone();
        let record = ResourceRecord::new(name, CLASS::IN, 0, data);
        response.additional_records.push(record);
        vec![encode(&response)]
    });
    let join = |port: u16| {
        let joiner = agent(&format!("10.1.0.5:{port} -a dnssrv+{SERVICE}"));
        let joiner = Agent::spawn(joiner, directory.join("joiner"));
        joiner.wait_for_line("joined the cluster");
        joiner.signal("TERM");
        seed.wait_for_file(&[seed.addr]);
    };
    // Only the additional section has the address.
    join(8001);
    // The same, and another target hangs.
    *records.lock().expect("no panic") = &[("slow.test", 9), ("seed.test", 8000)];
    join(8003);
    // That section has only the other family.
    *additional.lock().expect("no panic") = RData::AAAA(Ipv6Addr::LOCALHOST.into());
    join(8002);
}

#[test]
fn lookup_errors_name_their_cause() {
    if !is_isolated() {
        return;
    }
    let directory = directory("srv-errors");
    let config = replace_etc(&directory, "resolv.conf", "");
    serve_udp("127.0.0.1", |_| Vec::new());
    serve_udp("127.0.0.2", |query| vec![encode(&respond(query, &[]))]);
    let line = format!("-a dnssrv+{SERVICE}");
    for (text, problem) in [
        (
            "nameserver 127.0.0.1\noptions timeout:1 attempts:1",
            "name server 127.0.0.1: timed out",
        ),
        ("nameserver 127.0.0.2", "no SRV records"),
    ] {
        fs::write(&config, text).expect("a file");
        let agent = Agent::spawn(agent(&line), directory.join("members"));
        agent.wait_for_text(problem);
    }
    for name in ["", "a..b", "_gossip._udp.example.test:7946"] {
        assert_eq!(outcome(&format!("-a dnssrv+{name}")).0, Some(3), "{name}");
    }
    // Unlike a missing file, an unreadable one needs an operator.
    run("mount -t tmpfs tmpfs /etc && mkdir /etc/resolv.conf");
    for line in [format!("{line} --check"), line] {
        let (code, error) = outcome(&line);
        let is_clear = error.contains("need the name servers in /etc/resolv.conf");
        assert!(code == Some(5) && is_clear, "{error}");
    }
}

#[test]
fn resolv_conf_can_appear_late() {
    if !is_isolated() {
        return;
    }
    let directory = directory("srv-late-config");
    run("ip addr add 10.1.0.5/32 dev lo && mount -t tmpfs tmpfs /etc");
    // As before a resolver manager has run.
    run("ln -s managed.conf /etc/resolv.conf");
    serve_udp("127.0.0.2", |query| {
        vec![encode(&respond(query, &[("seed.test", 8000)]))]
    });
    let missing = "need the name servers in /etc/resolv.conf";
    let line = format!("10.1.0.5 -a dnssrv+{SERVICE}");
    let (code, error) = outcome(&format!("{line} --check"));
    assert!(code == Some(5) && error.contains(missing), "{error}");

    let seed = Agent::spawn(agent("10.1.0.5:8000"), directory.join("seed"));
    let joiner = Agent::spawn(agent(&line), directory.join("joiner"));
    // An empty configuration selects the local name server, which is not running.
    joiner.wait_for_text("will retry: name server");
    fs::write("/etc/managed.conf", "nameserver 127.0.0.2\n").expect("a file");
    joiner.wait_for_file(&[seed.addr, joiner.addr]);
    let log = joiner.log();
    let is_warning = |line: &&String| line.contains("WARN") && line.contains(missing);
    assert_eq!(log.iter().filter(is_warning).count(), 1, "{log:#?}");
}
