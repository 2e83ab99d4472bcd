//! Prints the peak heap usage of a member with `foca-meta`, whose four peers send events or queries.

#![no_std]
#![no_main]

use core::time::Duration;

use cortex_m_rt::entry;
use cortex_m_semihosting::hprintln;
use foca_core::Instant;
use foca_meta::{EVENT_BYTES_MAX, EVENTS_MAX, QUERIES_PER_MEMBER_MAX};
use measure::meta::Node;
use measure::{Cluster, new_measured};

const PAYLOAD: [u8; EVENT_BYTES_MAX] = [0; EVENT_BYTES_MAX];

/// Sends an event a second, until the oldest have been replaced. Returns how many.
fn send_events(cluster: &mut Cluster<Node>, device: &mut Node, bytes: usize) -> usize {
    for _ in 0..2 * EVENTS_MAX {
        let now = Instant::from_micros(cluster.now);
        let Node { foca, meta, .. } = &mut cluster.others[0];
        meta.send_event(now, &PAYLOAD[..bytes], foca)
            .expect("room for an event");
        cluster.run(Some(device), 1);
    }
    2 * EVENTS_MAX
}

/// Has each peer send as many queries at once as a member accepts from it. Returns how many.
fn send_queries(cluster: &mut Cluster<Node>, device: &mut Node, bytes: usize) -> usize {
    let now = Instant::from_micros(cluster.now);
    let to = *device.foca.identity();
    for Node { foca, meta, .. } in &mut cluster.others {
        for _ in 0..QUERIES_PER_MEMBER_MAX {
            let request = ("read", &PAYLOAD[..bytes]);
            meta.query(now, &to, request, Duration::from_secs(5), foca)
                .expect("room for a query");
        }
    }
    cluster.others.len() * QUERIES_PER_MEMBER_MAX
}

fn row(what: &str, bytes: usize, send: fn(&mut Cluster<Node>, &mut Node, usize) -> usize) {
    let mut cluster = Cluster::form(5, 10);
    let mut device = new_measured(5);
    cluster.join(&mut device, 10);
    let sent = send(&mut cluster, &mut device, bytes);
    cluster.run(Some(&mut device), 10);
    assert_eq!(device.handled, sent);
    let peak = measure::heap::take_peak_bytes();
    hprintln!("| {} {} of {} bytes | {} |", sent, what, bytes, peak);
}

#[entry]
fn main() -> ! {
    measure::heap::init();
    row("events", 32, send_events);
    row("events", EVENT_BYTES_MAX, send_events);
    row("simultaneous queries", 1_000, send_queries);
    measure::exit()
}
