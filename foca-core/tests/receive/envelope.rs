//! Envelope hooks: flagging stale datagrams and forbidding the unsealed `Wire::Foca2` format.

use crate::support;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{
    Accept, Config, ConfigError, Envelope, Foca, Identity as _, Instant, Message, Opened, Reject,
    Setup, State,
};
use support::wire::{exchange, packet};
use support::{Id, Node, Policy, at, id, member, node, salted, transmits};

const NOW: Instant = Instant::ZERO;

/// A `CheckedEnvelope` with extra padding and configurable hooks.
#[derive(Default)]
struct TestEnvelope {
    more_bytes: usize,
    everything_is_old: bool,
    sealed_only: bool,
    /// Accepts both wire formats but sends only sealed datagrams.
    seals: bool,
}

impl Envelope for TestEnvelope {
    fn prefix_bytes(&self) -> usize {
        CheckedEnvelope::default().prefix_bytes()
    }

    fn suffix_bytes(&self) -> usize {
        CheckedEnvelope::default().suffix_bytes() + self.more_bytes
    }

    fn seal(&mut self, datagram: &mut [u8]) {
        let end = datagram.len() - self.more_bytes;
        CheckedEnvelope::default().seal(&mut datagram[..end]);
    }

    fn open<'a>(&'a mut self, datagram: &'a [u8]) -> Result<&'a [u8], Reject> {
        let range = 7..datagram.len() - 4 - self.more_bytes;
        Ok(&datagram[range])
    }

    fn open_at<'a>(&'a mut self, _: Instant, datagram: &'a [u8]) -> Result<Opened<'a>, Reject> {
        let is_old = self.everything_is_old;
        self.open(datagram)
            .map(|payload| Opened { payload, is_old })
    }

    fn accepts_foca2(&self) -> bool {
        !self.sealed_only
    }

    fn sends_foca2(&self) -> bool {
        !self.sealed_only && !self.seals
    }
}

fn with_envelope(config: Config, envelope: TestEnvelope) -> Result<Node, ConfigError> {
    let setup = Setup {
        identity: id(0),
        config,
        codec: PostcardCodec,
        broadcasts: Policy::default(),
        envelope: Box::new(envelope),
        seed: salted(1),
    };
    Foca::new(setup, NOW)
}

/// Rule: SEAL-5
#[test]
fn stale_datagram_is_answered_but_not_applied() {
    let old = || TestEnvelope {
        everything_is_old: true,
        ..TestEnvelope::default()
    };
    let number = 5;
    let third = id(3);
    let ack = Message::Ack { number };
    let indirect_ack = Message::IndirectAck {
        target: third,
        number,
    };
    for (request, response) in [
        (Message::Ping { number }, Some(ack)),
        (
            Message::IndirectPing {
                origin: third,
                number,
            },
            Some(indirect_ack),
        ),
        (
            Message::PingReq {
                target: third,
                number,
            },
            None,
        ),
        (Message::Gossip, None),
        (Message::Feed { echo: 7 }, None),
        (Message::TurnUndead { echo: 7 }, None),
    ] {
        // From a known member and from an unknown sender.
        for sender in [1, 2] {
            let mut node = with_envelope(Config::lan(), old()).expect("valid setup");
            let peers = [member(1, 4, State::Alive), member(3, 0, State::Alive)];
            node.restore(NOW, peers);
            while node.poll_event().is_some() {}
            let known: Vec<_> = node.all_members().cloned().collect();

            let updates = [member(3, 9, State::Down), member(0, 9, State::Down)];
            let sent = packet(id(sender), id(0), request.clone()).incarnation(9);
            let responses = exchange(&mut node, NOW, &sent.members(updates));
            let responses: Vec<Message<Id>> = responses
                .into_iter()
                .map(|(_, packet)| packet.header.message)
                .collect();
            assert_eq!(responses, response.as_slice(), "{request:?}");
            assert_eq!(node.all_members().cloned().collect::<Vec<_>>(), known);
            assert_eq!((node.poll_event(), node.incarnation()), (None, 0));
            assert_eq!(node.stats().datagrams_old, 1);
        }
    }
    // A stale datagram cannot add a member even with a valid token.
    let mut node = with_envelope(Config::lan(), old()).expect("valid setup");
    let announce = |proof| packet(id(1), id(0), Message::Announce { nonce: 7, proof });
    let mut proof = 0;
    for _ in 0..2 {
        let responses = exchange(&mut node, NOW, &announce(proof));
        let [(_, response)] = &responses[..] else {
            panic!("{responses:?}");
        };
        let Message::Challenge { cookie, .. } = response.header.message else {
            panic!("{response:?}");
        };
        proof = cookie;
    }
    assert_eq!(node.members().len(), 0);
}

#[test]
fn queued_datagrams_use_new_envelope() {
    let mut first = node(id(0), Config::lan(), 1);
    first.announce(NOW, id(1).addr()).expect("fits a datagram");
    let plain = transmits(&mut first, NOW)[0].1.len();
    first
        .announce(at(1), id(1).addr())
        .expect("fits a datagram");
    let longer = TestEnvelope {
        more_bytes: 28,
        ..TestEnvelope::default()
    };
    first
        .set_envelope(Box::new(longer))
        .expect("envelope fits a datagram");
    assert_eq!(transmits(&mut first, at(1))[0].1.len(), plain + 28);

    let huge = TestEnvelope {
        more_bytes: 1_200,
        ..TestEnvelope::default()
    };
    assert_eq!(
        first.set_envelope(Box::new(huge)),
        Err(ConfigError::DatagramTooSmallForIdentity)
    );
    first
        .announce(at(2), id(1).addr())
        .expect("fits a datagram");
    assert_eq!(transmits(&mut first, at(2))[0].1.len(), plain + 28);
}

#[test]
fn sealed_node_rejects_foca2_wire() {
    let sealed = || TestEnvelope {
        sealed_only: true,
        ..TestEnvelope::default()
    };
    let both = Config::lan()
        .with(|settings| settings.accept = Accept::Both)
        .expect("valid config");
    let rejected = Err(ConfigError::Unsealed);
    let seals = || TestEnvelope {
        seals: true,
        ..TestEnvelope::default()
    };
    assert!(with_envelope(both.clone(), seals()).is_ok());
    assert_eq!(
        with_envelope(Config::lan().foca2(), seals()).map(|_| ()),
        rejected
    );
    for config in [both, Config::lan().foca2()] {
        assert_eq!(
            with_envelope(config.clone(), sealed()).map(|_| ()),
            rejected
        );
        let mut node = with_envelope(Config::lan(), sealed()).expect("valid setup");
        assert_eq!(node.set_config(NOW, config.clone()), rejected);
        assert_eq!(node.config(), &Config::lan());
        let mut open = with_envelope(config, TestEnvelope::default()).expect("valid setup");
        assert_eq!(open.set_envelope(Box::new(sealed())), rejected);
    }
}
