//! The default identity: a socket address and a generation.

use std::fmt;
use std::net::SocketAddr;
use std::time::UNIX_EPOCH;

foca_codec::node_id!();

impl NodeId {
    /// Creates the identity of a process that starts now.
    ///
    /// The generation is the Unix time in milliseconds, so a restart at the same address gets a
    /// higher one without persistent state. If the clock was set back and a peer remembers the
    /// earlier generation, the node learns of it and moves to a higher one.
    #[must_use]
    pub fn starting_now(addr: SocketAddr) -> Self {
        let millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        Self::new(addr, u64::try_from(millis).unwrap_or(u64::MAX))
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.addr, self.generation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use foca_codec::PostcardCodec;
    use foca_core::{Codec as _, Identity as _};
    use std::net::SocketAddrV6;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn generations_are_ordered_and_finite() {
        let id = NodeId::new(addr("10.0.0.1:7000"), 41);
        assert_eq!(id.renew(), Some(NodeId::new(addr("10.0.0.1:7000"), 42)));
        assert_eq!(id.outrank(99).map(|next| next.generation()), Some(100));
        assert_eq!(id.outrank(7).map(|next| next.generation()), Some(42));
        assert_eq!(id.outrank(u64::MAX), None);
        assert_eq!(NodeId::new(addr("10.0.0.1:7000"), u64::MAX).renew(), None);
    }

    #[test]
    fn restart_has_a_higher_generation() {
        // 2020-01-01T00:00:00Z.
        const YEAR_2020_MS: u64 = 1_577_836_800_000;
        let first = NodeId::starting_now(addr("10.0.0.1:7000"));
        std::thread::sleep(std::time::Duration::from_millis(3));
        let second = NodeId::starting_now(addr("10.0.0.1:7000"));
        assert!(second.generation() > first.generation());
        assert!(first.generation() > YEAR_2020_MS);
    }

    #[test]
    fn scope_and_flow_label_are_ignored() {
        let scoped = SocketAddr::V6(SocketAddrV6::new("fe80::1".parse().unwrap(), 7000, 5, 3));
        let plain = addr("[fe80::1]:7000");
        assert_eq!(NodeId::new(scoped, 1), NodeId::new(plain, 1));
        assert_eq!(NodeId::placeholder(&scoped).addr(), &plain);
        assert_eq!(
            NodeId::from(UncheckedNodeId {
                addr: scoped,
                generation: 1
            }),
            NodeId::new(plain, 1)
        );
    }

    #[test]
    fn encoding_is_short_and_canonical() {
        let id = NodeId::new(addr("127.0.0.1:7000"), 5);
        let mut out = [0; 32];
        let written = PostcardCodec.encode_identity(&id, &mut out);
        // Address family, four bytes of address, then 7000 and 5 as LEB128.
        let bytes = [0, 127, 0, 0, 1, 0xD8, 0x36, 5];
        assert_eq!(&out[..written.expect("room")], &bytes);
        let decode =
            |mut bytes: &[u8]| -> Option<NodeId> { PostcardCodec.decode_identity(&mut bytes) };
        assert_eq!(decode(&bytes), Some(id));
        assert_eq!(decode(&[0, 127, 0, 0, 1, 0xD8, 0x36, 0x85, 0]), None);
    }

    #[test]
    fn display_has_address_and_generation() {
        assert_eq!(
            NodeId::new(addr("10.0.0.1:7000"), 5).to_string(),
            "10.0.0.1:7000#5"
        );
        assert_eq!(
            NodeId::new(addr("[::1]:7000"), 5).to_string(),
            "[::1]:7000#5"
        );
    }
}
