// SPDX-License-Identifier: CC0-1.0
//! A single-threaded member on a blocking UDP socket, without an async runtime.
//!
//! Start two, passing the first one's address to the second:
//!
//! ```text
//! cargo run -p foca-core --example blocking_udp -- 127.0.0.1:9000
//! cargo run -p foca-core --example blocking_udp -- 127.0.0.1:9001 127.0.0.1:9000
//! ```

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant as Clock};

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Event, Foca, Instant, NoBroadcasts, Setup};

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let bind: SocketAddr = args
        .next()
        .ok_or("usage: blocking_udp BIND_ADDR [SEED_ADDR]")?
        .parse()?;
    let seed: Option<SocketAddr> = args.next().map(|addr| addr.parse()).transpose()?;

    let socket = UdpSocket::bind(bind)?;
    let started = Clock::now();
    let now = || Instant::from_micros(started.elapsed().as_micros() as u64);

    let mut foca = Foca::new(
        Setup {
            identity: socket.local_addr()?,
            config: Config::lan(),
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            // The seed must be unpredictable. `RandomState` is seeded by the system.
            seed: RandomState::new().hash_one(bind),
        },
        now(),
    )?;
    if let Some(seed) = seed {
        foca.announce(now(), &seed)?;
    }

    let mut buffer = [0; 65_536];
    loop {
        // Output: send datagrams, drain events, then wait until the next deadline at most.
        while let Some(transmit) = foca.poll_transmit(now(), &mut buffer) {
            let (to, len) = (*transmit.to, transmit.len);
            // A send error counts as a lost datagram, which the protocol tolerates.
            let _ = socket.send_to(&buffer[..len], to);
        }
        while let Some(event) = foca.poll_event() {
            println!("{event:?}");
            if event == Event::Defunct {
                return Err("this node was declared down and cannot return by itself".into());
            }
        }
        let sleep = foca.poll_timeout().map(|at| at.duration_since(now()));
        // A read timeout of zero is an error.
        socket.set_read_timeout(sleep.map(|sleep| sleep.max(Duration::from_millis(1))))?;

        // Input: handle a datagram if one arrives, and the timeout otherwise.
        match socket.recv_from(&mut buffer) {
            Ok((len, from)) => {
                if let Err(reject) = foca.handle_datagram(now(), &buffer[..len]) {
                    println!("rejected datagram from {from}: {reject}");
                }
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                foca.handle_timeout(now());
            }
            Err(error) => println!("receive failed: {error}"),
        }
    }
}
