//! A released member must not take the sender of a short challenge (ADDR-14) for a member.

use serde::{Deserialize, Serialize};

/// An address, a generation and data.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Id(u8, u64, String);

/// Defines the function `$node`, which creates a node of one version.
macro_rules! version {
    ($node:ident, $core:ident, $codec:ident) => {
        impl $core::Identity for Id {
            type Addr = u8;

            fn addr(&self) -> &u8 {
                &self.0
            }

            fn generation(&self) -> u64 {
                self.1
            }

            fn placeholder(addr: &u8) -> Self {
                Self(*addr, 0, String::new())
            }
        }

        fn $node(identity: Id) -> $core::Foca<Id, $codec::PostcardCodec> {
            let setup = $core::Setup {
                seed: identity.0.into(),
                identity,
                config: $core::Config::lan(),
                codec: $codec::PostcardCodec,
                broadcasts: $core::NoBroadcasts,
                envelope: Box::new($codec::CheckedEnvelope::default()),
            };
            $core::Foca::new(setup, $core::Instant::ZERO).expect("an identity that fits")
        }
    };
}

version!(current, foca_core, foca_codec);
version!(released, released_core, released_codec);

/// Returns whether the seed replies, the exchange ends, and the joiner lists no placeholder.
fn joins_safely(generation: u64, record: Option<released_core::State>) -> bool {
    let (now, released_now) = (foca_core::Instant::ZERO, released_core::Instant::ZERO);
    let long = Id(0, generation, "x".repeat(250));
    let mut seed = current(long.clone());
    let mut joiner = released(Id(1, 1, String::new()));
    let record = record.map(|state| released_core::Member {
        state,
        ..released_core::Member::alive(long.clone())
    });
    joiner.restore(released_now, record);
    joiner.announce(released_now, &0).expect("another address");

    let mut out = [0; 1_232];
    for _ in 0..10 {
        let Some(len) = joiner
            .poll_transmit(released_now, &mut out)
            .map(|it| it.len)
        else {
            return seed.stats().datagrams_sent > 0;
        };
        let _ = seed.handle_datagram(now, &out[..len]);
        while let Some(len) = seed.poll_transmit(now, &mut out).map(|it| it.len) {
            let _ = joiner.handle_datagram(released_now, &out[..len]);
            if joiner.all_members().any(|member| member.id != long) {
                return false;
            }
        }
    }
    false
}

pub(crate) fn passes() -> bool {
    use released_core::State::{Alive, Down, Left, Suspect};

    let mut passed = true;
    for record in [None, Some(Alive), Some(Suspect), Some(Down), Some(Left)] {
        for generation in [0, 5] {
            if !joins_safely(generation, record) {
                println!("FAILED: short challenge of generation {generation}, known as {record:?}");
                passed = false;
            }
        }
    }
    passed
}
