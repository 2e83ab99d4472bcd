//! Member records that one crate saves and the other loads.

use foca_codec::bincode::{config, serde as bincode};
use foca_core::{Member, State};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::support::identity::{Id, id};

fn reload<T: DeserializeOwned>(record: &impl Serialize) -> Option<T> {
    let mut bytes = [0; 64];
    let len = bincode::encode_into_slice(record, &mut bytes, config::standard()).expect("it fits");
    let loaded = bincode::decode_from_slice(&bytes[..len], config::standard());
    loaded.ok().map(|(record, _)| record)
}

fn record(incarnation: u32, state: State) -> Member<Id> {
    Member {
        id: id(1),
        incarnation,
        state,
    }
}

#[test]
fn records_load_in_both_directions() {
    for (state, published_state) in [
        (State::Alive, foca::State::Alive),
        (State::Suspect, foca::State::Suspect),
        (State::Down, foca::State::Down),
    ] {
        for incarnation in [0, 300, u16::MAX] {
            let ours = record(incarnation.into(), state);
            let published = foca::Member::new(id(1), incarnation, published_state);
            assert_eq!(reload(&published), Some(ours));
            assert_eq!(reload(&ours), Some(published));
        }
    }
}

#[test]
fn published_crate_loads_neither_left_nor_a_larger_incarnation() {
    for ours in [record(0, State::Left), record(65_536, State::Alive)] {
        assert_eq!(reload::<foca::Member<Id>>(&ours), None);
    }
}
