//! Provided trait implementations.

use std::net::SocketAddr;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{
    Broadcasts, Codec, Config, Foca, Header, Identity, Instant, Member, Message, NoBroadcasts,
    Setup,
};

use crate::support::{Id, Node, Policy, addr, id};

#[test]
fn debug_shows_the_identity_but_not_the_seed() {
    let setup = Setup {
        identity: id(1),
        config: Config::lan(),
        codec: PostcardCodec,
        broadcasts: Policy::default(),
        envelope: Box::new(CheckedEnvelope::default()),
        seed: 987_654_321,
    };
    let text = format!("{setup:?}");
    assert!(
        text.starts_with(&format!("Setup {{ identity: {:?}, ", id(1))),
        "{text}"
    );
    assert!(!text.contains("987654321"), "{text}");

    let node: Node = Foca::new(setup, Instant::ZERO).expect("a valid setup");
    let expected = format!(
        "Foca {{ identity: {:?}, incarnation: 0, status: Alone, .. }}",
        id(1)
    );
    assert_eq!(format!("{node:?}"), expected);
}

#[test]
fn plain_address_has_one_generation() {
    assert_eq!(Identity::generation(&addr(1)), 0);
}

#[test]
fn no_member_wants_broadcasts_without_a_policy() {
    assert!(!NoBroadcasts.wants(&id(1)));
}

#[test]
fn codec_without_the_foca2_methods_refuses_that_wire() {
    struct NativeOnly;

    impl Codec<Id> for NativeOnly {
        fn encode_identity(&self, identity: &Id, out: &mut [u8]) -> Option<usize> {
            PostcardCodec.encode_identity(identity, out)
        }
        fn decode_identity(&self, input: &mut &[u8]) -> Option<Id> {
            PostcardCodec.decode_identity(input)
        }
        fn encode_addr(&self, addr: &SocketAddr, out: &mut [u8]) -> Option<usize> {
            Codec::<Id>::encode_addr(&PostcardCodec, addr, out)
        }
        fn decode_addr(&self, input: &mut &[u8]) -> Option<SocketAddr> {
            Codec::<Id>::decode_addr(&PostcardCodec, input)
        }
    }

    let (me, mut out) = (id(1), [0; 256]);
    let header = Header {
        src: &me,
        incarnation: 0,
        dst: &me,
        message: Message::Gossip,
    };
    assert_eq!(NativeOnly.encode_header(&header, &mut out), None);
    PostcardCodec
        .encode_header(&header, &mut out)
        .expect("room");
    assert_eq!(NativeOnly.decode_header(&mut &out[..]), None);

    let member = Member::alive(me);
    assert_eq!(NativeOnly.encode_member(member.as_ref(), &mut out), None);
    PostcardCodec
        .encode_member(member.as_ref(), &mut out)
        .expect("room");
    assert_eq!(NativeOnly.decode_member(&mut &out[..]), None);
}
