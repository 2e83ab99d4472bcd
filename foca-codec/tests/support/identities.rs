//! Test identities that cover every serde data type.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::SocketAddr;

use foca_codec::bincode::config;
use foca_codec::{BincodeCodec, PostcardCodec};
use foca_core::{Codec, Identity};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A socket address with a generation.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct SocketId {
    pub(crate) addr: SocketAddr,
    pub(crate) generation: u16,
}

impl Identity for SocketId {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation.into()
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self {
            addr: *addr,
            generation: 0,
        }
    }
}

/// A host name with a generation.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Named {
    pub(crate) addr: String,
    pub(crate) generation: u64,
}

impl Identity for Named {
    type Addr = String;

    fn addr(&self) -> &String {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation
    }

    fn placeholder(addr: &String) -> Self {
        Self {
            addr: addr.clone(),
            generation: 0,
        }
    }
}

/// An identity with a field of every serde type.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Mixed {
    pub(crate) shape: Shape,
    pub(crate) maybe: Option<Box<str>>,
    pub(crate) flags: (bool, char, ()),
    pub(crate) signed: (i8, i16, i32, i64, i128),
    pub(crate) unsigned: [u32; 3],
    pub(crate) wide: u128,
    pub(crate) bytes: CString,
    pub(crate) lists: Vec<Vec<u16>>,
    pub(crate) labels: BTreeMap<String, u8>,
}

#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) enum Shape {
    #[default]
    Unit,
    Wrapped(Wrapper),
    Pair(u16, String),
    Fields {
        x: u8,
        y: Option<u64>,
    },
}

#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) struct Wrapper(pub(crate) u32);

impl Identity for Mixed {
    type Addr = Shape;

    fn addr(&self) -> &Shape {
        &self.shape
    }

    fn generation(&self) -> u64 {
        0
    }

    fn placeholder(addr: &Shape) -> Self {
        Self {
            shape: addr.clone(),
            maybe: None,
            flags: (false, 'a', ()),
            signed: (0, 0, 0, 0, 0),
            unsigned: [0; 3],
            wide: 0,
            bytes: CString::default(),
            lists: Vec::new(),
            labels: BTreeMap::new(),
        }
    }
}

/// A codec and its name.
pub(crate) type NamedCodec<I> = (&'static str, Box<dyn Codec<I>>);

/// Returns both codecs with their default settings.
pub(crate) fn default_codecs<I>() -> Vec<NamedCodec<I>>
where
    I: Identity + Serialize + DeserializeOwned,
    I::Addr: Serialize + DeserializeOwned,
{
    let bincode = BincodeCodec(config::standard());
    vec![
        ("postcard", Box::new(PostcardCodec)),
        ("bincode", Box::new(bincode)),
    ]
}

/// Returns all codec configurations. Only for `Mixed`, because each combination of codec and
/// identity takes seconds to compile.
pub(crate) fn all_codecs() -> Vec<NamedCodec<Mixed>> {
    let standard = config::standard();
    let mut all = default_codecs();
    all.extend([
        (
            "bincode, big endian",
            Box::new(BincodeCodec(standard.with_big_endian())) as Box<dyn Codec<Mixed>>,
        ),
        (
            "bincode, as version 1",
            Box::new(BincodeCodec(config::legacy())),
        ),
        (
            "bincode, with a limit",
            Box::new(BincodeCodec(standard.with_limit::<65_536>())),
        ),
    ]);
    all
}
