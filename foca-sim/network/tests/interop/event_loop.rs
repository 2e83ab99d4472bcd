//! The event loop in `docs/MIGRATING.md`.

use std::error::Error;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{SocketAddr, UdpSocket};
use std::ops::ControlFlow;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use foca_codec::{CheckedEnvelope, ClusterTag, PostcardCodec};
use foca_core::{Config, Event, Foca, Instant, MigrationStep, NoBroadcasts, Setup, Status};

use crate::support::identity::Id;
use crate::support::seconds;

fn run(
    socket: &UdpSocket,
    identity: Id,
    seeds: &[SocketAddr],
    mut on_event: impl FnMut(Event<Id>) -> ControlFlow<()>,
) -> Result<(), Box<dyn Error>> {
    // `Instant` counts microseconds on any monotonic clock.
    let started = std::time::Instant::now();
    let now = || Instant::from_micros(started.elapsed().as_micros() as u64);
    let setup = Setup {
        identity,
        config: Config::lan().migration_step(MigrationStep::AcceptBoth),
        codec: PostcardCodec,
        broadcasts: NoBroadcasts,
        envelope: Box::new(CheckedEnvelope::new(ClusterTag::from_name("production"))),
        seed: RandomState::new().hash_one(0), // Must be unpredictable.
    };
    let mut foca = Foca::new(setup, now())?;
    let mut next_round = now();
    let mut buffer = [0; 65_536];
    loop {
        if next_round <= now() {
            next_round = now() + Duration::from_secs(1);
            // The core does not retry seeds, and a seed may start later.
            if foca.status() == Status::Alone {
                for seed in seeds {
                    let _ = foca.announce(now(), seed); // Fails for our own address.
                }
            }
        }
        foca.handle_timeout(now()); // Does nothing before the deadline.
        while let Some(transmit) = foca.poll_transmit(now(), &mut buffer) {
            let _ = socket.send_to(&buffer[..transmit.len], transmit.to);
        }
        while let Some(event) = foca.poll_event() {
            if on_event(event).is_break() {
                return Ok(());
            }
        }
        let due = foca.poll_timeout().unwrap_or(next_round).min(next_round);
        let wait = due.duration_since(now()).max(Duration::from_millis(1));
        socket.set_read_timeout(Some(wait))?;
        if let Ok(len) = socket.recv(&mut buffer) {
            let _ = foca.handle_datagram(now(), &buffer[..len]); // `stats` counts rejections.
        }
    }
}

#[test]
fn two_event_loops_find_each_other_despite_a_lost_announcement() {
    let (sender, joined) = mpsc::channel();
    let mut addrs = Vec::new();
    for _ in 0..2 {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let addr = socket.local_addr().expect("a bound socket");
        let (seeds, sender) = (addrs.clone(), sender.clone());
        addrs.push(addr);
        thread::spawn(move || {
            let on_event = |event| {
                let Event::MemberUp(Id { addr, .. }) = event else {
                    return ControlFlow::Continue(());
                };
                sender.send(addr).expect("the test waits");
                ControlFlow::Break(())
            };
            let identity = Id {
                addr,
                generation: 0,
            };
            if seeds.is_empty() {
                socket.recv(&mut [0; 1_500]).expect("an announcement");
            }
            run(&socket, identity, &seeds, on_event).expect("a running loop");
        });
    }
    let mut found = [(); 2].map(|()| joined.recv_timeout(seconds(60)).expect("a peer"));
    found.sort();
    addrs.sort();
    assert_eq!(addrs, found);
}
