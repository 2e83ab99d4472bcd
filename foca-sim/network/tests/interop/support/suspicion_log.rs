//! A packet capture that logs suspicions and Down declarations, decoded with the published codec.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use foca::{Codec as _, Header, Message, PostcardCodec, State};
use foca_core::Instant;

use super::cluster::Cluster;
use super::identity::Id;

/// A captured update that reports a peer as suspect or down.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Accusation {
    pub at: Instant,
    pub accuser: SocketAddr,
    pub accused: Id,
    pub state: State,
}

/// The first accusation by each sender against each member, in sending order.
#[derive(Clone, Debug, Default)]
pub struct SuspicionLog(Rc<RefCell<Vec<Accusation>>>);

impl SuspicionLog {
    /// Starts capturing all datagrams of `network`.
    pub fn capture(network: &mut Cluster) -> Self {
        let accusations = Self::default();
        let log = accusations.clone();
        network.tap(move |at, from, _, datagram| log.handle_datagram(at, *from, datagram));
        accusations
    }

    /// Returns the first accusation against the member at `accused`.
    pub fn first(&self, accused: SocketAddr) -> Option<Accusation> {
        let log = self.0.borrow();
        log.iter()
            .find(|accusation| accusation.accused.addr == accused)
            .copied()
    }

    fn handle_datagram(&self, at: Instant, accuser: SocketAddr, datagram: &[u8]) {
        let (header, members) = decode(datagram);
        debug_assert_eq!(header.src.addr, accuser);
        for member in members {
            let accused = *member.id();
            let state = member.state();
            let mut log = self.0.borrow_mut();
            let known = log
                .iter()
                .any(|accusation| (accusation.accuser, accusation.accused) == (accuser, accused));
            if state != State::Alive && accused.addr != accuser && !known {
                log.push(Accusation {
                    at,
                    accuser,
                    accused,
                    state,
                });
            }
        }
    }
}

/// Decodes the header and updates of a datagram in the published format.
fn decode(datagram: &[u8]) -> (Header<Id>, Vec<foca::Member<Id>>) {
    let mut rest = datagram;
    let mut codec = PostcardCodec;
    let header: Header<Id> = codec.decode_header(&mut rest).expect("a header");
    let mut members = Vec::new();
    if !matches!(header.message, Message::Broadcast) && rest.len() >= 2 {
        let count = u16::from_be_bytes([rest[0], rest[1]]);
        rest = &rest[2..];
        for _ in 0..count {
            members.push(codec.decode_member(&mut rest).expect("a member"));
        }
    }
    (header, members)
}
