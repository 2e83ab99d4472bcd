//! Identity types that exercise every part of a serde codec.

use std::collections::BTreeMap;

use foca_core::Identity;
use serde::{Deserialize, Serialize};

/// An identity that contains every length-prefixed and tagged serde type.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Named {
    name: String,
    generation: Generation,
    ports: Vec<u16>,
    labels: BTreeMap<String, Option<char>>,
}

/// A generation number, in every shape of enum variant.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
enum Generation {
    First,
    Numbered(u64),
    Restarted(u32, u8),
    Moved { times: u16, from: Box<str> },
}

impl Identity for Named {
    type Addr = String;

    fn addr(&self) -> &String {
        &self.name
    }

    fn generation(&self) -> u64 {
        match self.generation {
            Generation::First => 0,
            Generation::Numbered(number) => number,
            Generation::Restarted(number, _) => number.into(),
            Generation::Moved { times, .. } => times.into(),
        }
    }

    fn placeholder(addr: &String) -> Self {
        Self {
            name: addr.clone(),
            generation: Generation::First,
            ports: Vec::new(),
            labels: BTreeMap::new(),
        }
    }
}
