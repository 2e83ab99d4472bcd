//! The cache example, in virtual time over real sockets.

#![allow(dead_code, reason = "the example has a main function as well")]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use foca_runtime_tokio::Handle;
use tokio::time::{sleep, timeout};

#[path = "../examples/cache.rs"]
mod cache;

use cache::{COPIES, Settings, ask, follow, request, ring, start};

/// Deadline of each wait, in virtual time.
const DEADLINE: Duration = Duration::from_secs(60);

const PLACES: [(&str, &str); 4] = [
    ("cache-1", "a"),
    ("cache-2", "a"),
    ("cache-3", "b"),
    ("cache-4", "b"),
];

fn keys() -> impl Iterator<Item = String> {
    (0..16).map(|n| format!("user:{n}"))
}

/// Starts a member as the example does. Each time it has another address.
async fn run((name, zone): (&str, &str), others: &[Handle]) -> io::Result<Handle> {
    let (node, values) = start(Settings {
        name: name.to_owned(),
        zone: zone.to_owned(),
        addr: ([127, 0, 0, 1], 0).into(),
        seeds: others
            .iter()
            .map(|it| it.identity().socket_addr())
            .collect(),
    })?;
    let followed = node.clone();
    tokio::spawn(async move { follow(&followed, &values).await });
    timeout(DEADLINE, node.ready()).await??;
    Ok(node)
}

async fn cluster() -> io::Result<Vec<Handle>> {
    let mut nodes = Vec::new();
    for place in PLACES {
        nodes.push(run(place, &nodes).await?);
    }
    for node in &nodes {
        let complete = node.wait_until(|view| ring(view).owners("", 4).len() == 4);
        timeout(DEADLINE, complete).await??;
    }
    Ok(nodes)
}

/// What was written last under each key.
type Written = BTreeMap<String, String>;

fn write(node: &Handle, written: &mut Written, key: String, value: String) {
    let answer = ask(&ring(&node.view()), &format!("{key}={value}"));
    assert_eq!(answer.as_ref(), Some(&value));
    written.insert(key, value);
}

/// For some seconds members write in turn, and the next one finds a value for every key. Then the last value of each key
/// is at both of its owners, in two zones.
async fn check(nodes: &[Handle], written: &mut Written) -> io::Result<()> {
    for round in 0..12 {
        let (writer, reader) = (
            &nodes[round % nodes.len()],
            &nodes[(round + 1) % nodes.len()],
        );
        let new = format!("{round} of {}", nodes[0].identity());
        write(writer, written, new.clone(), "new".to_owned());
        write(writer, written, "latest".to_owned(), new);
        let ring = ring(&reader.view());
        let missed = written.keys().find(|key| ask(&ring, key).is_none());
        assert_eq!(missed, None, "{} in round {round}", reader.identity());
        sleep(Duration::from_millis(250)).await;
    }
    let ring = ring(&nodes[0].view());
    for (key, value) in written {
        let owners = ring.owners(key, COPIES);
        let zones: BTreeSet<&str> = owners.iter().map(|owner| owner.tag("zone")).collect();
        assert_eq!(zones.len(), owners.len());
        for owner in owners {
            assert_eq!(request(owner, key)?, *value, "{key} at {}", owner.name());
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_misses_no_value() -> io::Result<()> {
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    for place in PLACES {
        let leaving = nodes.remove(0);
        assert!(leaving.shut_down(Duration::from_secs(3)).await);
        check(&nodes, &mut written).await?;
        nodes.push(run(place, &nodes).await?);
        check(&nodes, &mut written).await?;
        assert_eq!(ring(&nodes[0].view()).owners("", 9).len(), 4);
    }
    Ok(())
}

/// Others take over the values of a crashed member once it has been gone for too long.
#[tokio::test(start_paused = true)]
async fn values_get_a_second_owner_when_one_does_not_return() -> io::Result<()> {
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    nodes.remove(0).stop();
    let owners = |node: &Handle| -> usize {
        let ring = ring(&node.view());
        keys().map(|key| ring.owners(key, COPIES).len()).sum()
    };
    sleep(Duration::from_secs(20)).await;
    assert!(owners(&nodes[0]) < 32, "they wait for it");
    sleep(Duration::from_secs(20)).await;
    assert_eq!(owners(&nodes[0]), 32);
    check(&nodes, &mut written).await
}
