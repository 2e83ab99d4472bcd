//! Joining a cluster of 10,000 members, for which a few real hosts respond.

use std::cell::RefCell;
use std::hash::Hasher as _;
use std::net::SocketAddr;
use std::rc::Rc;

use foca_base::bytes::Writer;
use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec, Envelope as _, Instant, Member};
use foca_core_support::{Id, salted};
use foca_sim_network::{Link, Machine, Network};
use siphasher::sip::SipHasher24;

use crate::support::{Host, addr, member, millis, seconds};

const MEMBERS: u16 = 10_000;
const REAL_HOSTS: u16 = 6;
const JOINER: u16 = MEMBERS;

/// A value of the size of a name and three tags.
const VALUE: [u8; 64] = [7; 64];

/// The number of full datagrams that fit into a socket receive buffer of Linux's default size.
const SOCKET_BUFFER_DATAGRAMS: usize = 90;

enum Node {
    Joiner(Box<Host>),
    /// A member that lets a real host respond to the joiner, and replaces the address in headers.
    Proxy {
        own: SocketAddr,
        host: Rc<RefCell<Host>>,
        responses: Vec<Vec<u8>>,
    },
}

impl Machine for Node {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let (own, mut host, responses) = match self {
            Self::Joiner(host) => return host.handle_datagram(now, datagram),
            Self::Proxy {
                own,
                host,
                responses,
            } => (*own, host.borrow_mut(), responses),
        };
        let real = host.foca.identity().addr;
        host.handle_datagram(now, &replace_addr(datagram, own, real));
        let mut out = [0; 1_232];
        while let Some((to, len)) = host.poll_transmit(now, &mut out) {
            if to == addr(JOINER) {
                responses.insert(0, replace_addr(&out[..len], real, own));
            }
        }
        let burst = responses.len();
        assert!(burst < SOCKET_BUFFER_DATAGRAMS, "{burst} datagrams");
    }

    fn handle_timeout(&mut self, now: Instant) {
        if let Self::Joiner(host) = self {
            host.handle_timeout(now);
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        match self {
            Self::Joiner(host) => host.poll_transmit(now, out),
            Self::Proxy { responses, .. } => {
                let response = responses.pop()?;
                out[..response.len()].copy_from_slice(&response);
                Some((addr(JOINER), response.len()))
            }
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Joiner(host) => host.poll_timeout(),
            Self::Proxy { .. } => None,
        }
    }
}

fn encode(addr: SocketAddr) -> Vec<u8> {
    let mut out = [0; 32];
    let len = Codec::<Id>::encode_addr(&PostcardCodec, &addr, &mut out).expect("fits");
    out[..len].to_vec()
}

/// Replaces the first occurrence of an address, which is in the header.
fn replace_addr(datagram: &[u8], old: SocketAddr, new: SocketAddr) -> Vec<u8> {
    let old = encode(old);
    let start = datagram.windows(old.len()).position(|bytes| bytes == old);
    let mut datagram = datagram.to_vec();
    datagram[start.expect("in the header")..][..old.len()].copy_from_slice(&encode(new));
    CheckedEnvelope::default().seal(&mut datagram);
    datagram
}

/// Writes a *have* entry and the value of member `n`, so that it counts as found by anti-entropy.
fn write_value(writer: &mut Writer<'_>, n: u16) -> Option<()> {
    let mut key = SipHasher24::new_with_keys(0, 2);
    key.write(&encode(addr(n)));
    writer.u8(3)?;
    writer.u64(key.finish() & !(1 << 32))?;
    writer.bytes(&[1, 0, 0, 0, 0, 5])?;
    writer.with(|out| PostcardCodec.encode_identity(&member(n, 1), out))?;
    writer.bytes(&[1, VALUE.len() as u8, 0, VALUE.len() as u8])?;
    writer.bytes(&VALUE)
}

/// Returns a host that knows all members and their values.
fn converged_host(own: u16) -> Host {
    let now = Instant::ZERO;
    let mut host = Host::new(own, 1, now);
    let peers: Vec<u16> = (0..MEMBERS).filter(|n| *n != own).collect();
    let records = peers.iter().map(|n| Member::alive(member(*n, 1)));
    host.foca.restore(now, records);
    host.set(now, &VALUE);
    let mut sender = Host::new(MEMBERS - 1, 1, now).foca;
    let mut out = [0; 1_232];
    for owners in peers.chunks(12) {
        let sent = sender.send_extension(now, &member(own, 1), 0, &mut out, |_, out| {
            let mut writer = Writer::new(out);
            writer.bytes(&[0, 0]).expect("fits");
            for n in owners {
                write_value(&mut writer, *n).expect("fits");
            }
            writer.len()
        });
        let len = sent.expect("a datagram").len;
        host.handle_datagram(now, &out[..len]);
    }
    host
}

fn joiner(network: &Network<Node>) -> &Host {
    match network.machine(&addr(JOINER)) {
        Some(Node::Joiner(host)) => host,
        _ => panic!("no joiner"),
    }
}

/// Starts a generation of the joiner without loss, because nothing here repeats a join request.
fn start_joiner(network: &mut Network<Node>, hosts: &[Rc<RefCell<Host>>], generation: u16) {
    let now = network.now();
    let mut host = Host::new(JOINER, generation.into(), now);
    host.set(now, &VALUE);
    host.foca.announce(now, &addr(generation)).expect("sent");
    for real in hosts {
        let record = Member::alive(*host.foca.identity());
        real.borrow_mut().foca.restore(now, [record]);
    }
    network.set_link(Link::default());
    network.insert(addr(JOINER), Node::Joiner(Box::new(host)));
    network.run_for(millis(15));
}

/// Rule: META-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn member_that_joins_ten_thousand_has_all_values_within_five_seconds() {
    let hosts: Vec<_> = (0..REAL_HOSTS)
        .map(|n| Rc::new(RefCell::new(converged_host(n))))
        .collect();
    let mut network = Network::new(salted(1));
    for n in 0..MEMBERS {
        let proxy = Node::Proxy {
            own: addr(n),
            host: Rc::clone(&hosts[usize::from(n % REAL_HOSTS)]),
            responses: Vec::new(),
        };
        network.insert(addr(n), proxy);
    }
    for generation in 1..=6 {
        let start = network.now();
        start_joiner(&mut network, &hosts, generation);
        network.set_link(Link {
            loss_per_million: [0, 10_000, 50_000][usize::from(generation % 3)],
            ..Link::default()
        });
        let mut seed = None;
        let learnt = loop {
            network.run_for(millis(10));
            let Host { foca, meta, .. } = joiner(&network);
            let meta = meta.as_ref().expect("has metadata");
            let learnt = meta.stats().values_learnt;
            if meta.peers_with_value() >= foca.members().len()
                && foca.all_members().count() == usize::from(MEMBERS)
            {
                break learnt;
            }
            let elapsed = network.now().duration_since(start);
            assert!(elapsed < seconds(5), "run {generation}: {learnt} values");
            // In every other run, the seed fails as soon as it has sent some values.
            if learnt > 0 && generation % 2 == 0 && seed.is_none() {
                seed = network.remove(&addr(generation));
            }
        };
        assert_eq!(learnt, u64::from(MEMBERS), "each value is fetched once");
        if let Some(seed) = seed {
            network.insert(addr(generation), seed);
        }
        network.remove(&addr(JOINER));
        network.run_for(seconds(2));
    }
}
