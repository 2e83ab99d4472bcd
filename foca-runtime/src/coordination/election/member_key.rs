//! The name of a member in election records.

use std::fmt;
use std::net::{AddrParseError, SocketAddr};
use std::str::FromStr;

use siphasher::sip128::SipHasher13;

use crate::{Address as _, Addressable};

/// Names a member in election records, and breaks ties between equal ranks.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) enum MemberKey {
    Socket(SocketAddr),
    /// A hash of an address that is not a socket address. The address text is not used directly,
    /// because it could be too long for an election record or contain the record's separators.
    Digest([u8; 16]),
}

impl MemberKey {
    pub(crate) fn new<I: Addressable>(id: &I) -> Self {
        let digest = || {
            let hash = SipHasher13::new().hash(id.endpoint().to_string().as_bytes());
            Self::Digest(hash.as_bytes())
        };
        id.addr().to_socket_addr().map_or_else(digest, Self::Socket)
    }

    pub(crate) fn shares_ip(self, other: Self) -> bool {
        matches!((self, other), (Self::Socket(a), Self::Socket(b)) if a.ip() == b.ip())
    }
}

impl fmt::Display for MemberKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(addr) => addr.fmt(f),
            Self::Digest(digest) => write!(f, "#{:032x}", u128::from_be_bytes(*digest)),
        }
    }
}

impl FromStr for MemberKey {
    type Err = AddrParseError;

    fn from_str(text: &str) -> Result<Self, AddrParseError> {
        let hex = text.strip_prefix('#');
        match hex.and_then(|hex| u128::from_str_radix(hex, 16).ok()) {
            Some(digest) => Ok(Self::Digest(digest.to_be_bytes())),
            None => text.parse().map(Self::Socket),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordination::election::record::Record;
    use crate::testing::memory::{Key, KeyedId};

    #[test]
    fn records_demote_members_without_a_socket_address() {
        let key = |byte| MemberKey::new(&KeyedId::new(Key([byte; 32]), 1));
        let record = Record {
            demotions: vec![(key(1), 5)],
            ..Record::default()
        };
        let parsed = Record::parse(&record.to_string()).unwrap();
        assert!(parsed.demotes(key(1), 5));
        assert!(!parsed.demotes(key(2), 5));
    }
}
