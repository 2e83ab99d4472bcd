//! A shortcut to the Lamport clock of a cluster that has sent millions of events.

use foca_codec::{CheckedEnvelope, ClusterTag};
use foca_core::{Config, Foca, Instant, Member, NoBroadcasts, Setup};
use foca_runtime::{NodeId, PostcardCodec};

/// Returns the datagrams with which `from` advances the Lamport clock of `to` to three times the
/// step that one datagram may cause.
pub(crate) fn clock_datagrams(from: NodeId, to: NodeId, cluster: ClusterTag) -> Vec<Vec<u8>> {
    // Format 0, and 3 × 2^20 as a varint.
    const CONTENT: [u8; 5] = [0, 0x80, 0x80, 0xC0, 0x01];
    let config = Config::lan().with(|config| config.extensions = true);
    let setup = Setup {
        identity: from,
        config: config.expect("a valid configuration"),
        codec: PostcardCodec,
        broadcasts: NoBroadcasts,
        envelope: Box::new(CheckedEnvelope::new(cluster)),
        seed: 0,
    };
    let mut sender = Foca::new(setup, Instant::ZERO).expect("a valid configuration");
    sender.restore(Instant::ZERO, [Member::alive(to)]);
    let mut datagram = vec![0; sender.config().datagram_bytes_max];
    let sent = sender.send_extension(Instant::ZERO, &to, 0, &mut datagram, |_, out| {
        out[..CONTENT.len()].copy_from_slice(&CONTENT);
        CONTENT.len()
    });
    let len = sent.expect("a datagram").len;
    vec![datagram[..len].to_vec(); 3]
}
