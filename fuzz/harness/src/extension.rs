//! Fuzz target for `foca-meta` payloads received from a peer.

use std::net::SocketAddr;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec as _, Config, Foca, Instant, Member, NoBroadcasts, Setup};
use foca_meta::{Meta, MetaSettings, VALUE_BYTES_MAX};
use foca_runtime::NodeId;

use crate::input::Input;

type Node = Foca<NodeId, PostcardCodec>;

/// Upper bound on the datagrams sent in response to one payload, including the node's own requests.
const RESPONSES_MAX: usize = 2_000;

/// The longest patch for which all lengths in its entry take one byte.
const PATCH_BYTES_MAX: usize = 100;

fn id(n: u8) -> NodeId {
    NodeId::new(SocketAddr::from(([127, 0, 0, 1], 7_000 + u16::from(n))), 1)
}

fn node(n: u8) -> Node {
    let config = Config::lan().with(|settings| settings.extensions = true);
    let setup = Setup {
        identity: id(n),
        config: config.expect("valid config"),
        codec: PostcardCodec,
        broadcasts: NoBroadcasts,
        envelope: Box::new(CheckedEnvelope::default()),
        seed: n.into(),
    };
    let mut node = Foca::new(setup, Instant::ZERO).expect("identity fits a datagram");
    let others = (0..4).filter(|other| *other != n);
    node.restore(Instant::ZERO, others.map(|other| Member::alive(id(other))));
    node
}

/// Delivers length-prefixed payloads to a node, and checks that its own metadata survives and that
/// stored values and responses stay bounded.
pub(crate) fn extension(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let mut other = node(1);
    let mut foca = node(0);
    let mut now = Instant::ZERO;
    let mut meta = Meta::new(MetaSettings::default(), 1, now, &foca);
    meta.set(now, b"ours", &foca)
        .expect("value is within the size limit");

    let mut out = vec![0; foca.config().datagram_bytes_max];
    while !input.is_empty() {
        let content = input.length_prefixed();
        let sent = other.send_extension(now, &id(0), 0, &mut out, |_, out| {
            out[..content.len()].copy_from_slice(content);
            content.len()
        });
        let Some(len) = sent.map(|sent| sent.len) else {
            break;
        };
        if foca.handle_datagram(now, &out[..len]).is_ok() {
            meta.handle_extension(now, &mut foca);
        }

        let responses = std::iter::from_fn(|| meta.poll_transmit(now, &mut foca, &mut out));
        assert!(responses.take(RESPONSES_MAX).count() < RESPONSES_MAX);
        if let Some(next) = meta.poll_timeout() {
            now = now.max(next);
            meta.handle_timeout(now, &mut foca);
        }
    }

    let own = meta.get(&id(0).socket_addr(), &foca);
    assert!(own.is_some_and(|own| **own == *b"ours"));
    for n in 1..4 {
        let last_seen = meta.get(&id(n).socket_addr(), &foca);
        assert!(last_seen.is_none_or(|bytes| bytes.len() <= VALUE_BYTES_MAX));
    }
}

/// Delivers length-prefixed patches of a stored value, and checks that they change it only to the
/// version whose digest they state.
pub(crate) fn patch(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let now = Instant::ZERO;
    let (mut owner, mut foca) = (node(1), node(0));
    let mut meta = Meta::new(MetaSettings::default(), 1, now, &foca);

    // Sends one entry from the owner, and returns the stored value and the count of patches.
    let mut deliver = |base: u8, version: u8, content: &[u8]| {
        let mut identity = [0; 32];
        let len = PostcardCodec.encode_identity(&id(1), &mut identity)?;
        let total = content.len() as u8;
        let entry = [
            &[base, 5],
            &identity[..len],
            &[version, total, 0, total],
            content,
        ]
        .concat();
        let payload = [&[0, 0, 130, entry.len() as u8][..], &entry].concat();

        let mut out = [0; 400];
        let sent = owner.send_extension(now, &id(0), 0, &mut out, |_, out| {
            out[..payload.len()].copy_from_slice(&payload);
            payload.len()
        });
        let len = sent?.len;
        foca.handle_datagram(now, &out[..len]).ok()?;
        meta.handle_extension(now, &mut foca);
        let value = meta.get(&id(1).socket_addr(), &foca)?;
        Some((value.clone(), meta.stats().patches_applied))
    };

    // A patch needs a stored value as its base.
    let first: Vec<u8> = (0..PATCH_BYTES_MAX as u8).collect();
    let (mut value, mut applied) = deliver(0, 3, &first).expect("the first value is stored");

    while !input.is_empty() {
        let [base, version, content @ ..] = input.length_prefixed() else {
            continue;
        };
        let content = &content[..content.len().min(PATCH_BYTES_MAX)];
        let (next, count) = deliver(1 + base % 8, version % 128, content).expect("the value stays");
        assert!(next.len() <= VALUE_BYTES_MAX);
        assert!(next == value || count == applied + 1);
        (value, applied) = (next, count);
    }
}
