//! How an agent is doing, as it tells other members.

use std::net::SocketAddr;

use foca_runtime_tokio::{ANSWER_BYTES_MAX, Handle};
use serde::{Deserialize, Serialize};

/// The question that all agents answer by themselves.
pub(crate) const STATUS: &str = "_status";

/// Most silent members that are told.
const SILENT_MAX: usize = 32;

/// Other versions have more or fewer fields.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Status {
    pub(crate) version: String,
    /// The same one as elsewhere says that both see the same members.
    pub(crate) view: String,
    pub(crate) members: usize,
    /// How often this process stood still.
    pub(crate) stalls: u64,
    /// Who gave this agent no answer, the latest first.
    pub(crate) silent: Vec<Silent>,
}

/// A member, how often it gave no answer, and how many seconds ago the last time was.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Silent(pub(crate) SocketAddr, pub(crate) u64, pub(crate) u64);

impl Status {
    pub(crate) fn of(handle: &Handle) -> Self {
        let (view, silent) = (handle.view(), handle.silent());
        let silent = silent.iter().map(|member| {
            let ago = member.last.elapsed().unwrap_or_default();
            Silent(member.id.socket_addr(), member.times, ago.as_secs())
        });
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            view: format!("{:012x}", view.fingerprint()),
            members: view.len(),
            stalls: handle.driver_stats().stalls,
            silent: by_addr(silent),
        }
    }

    /// As an answer, with as many silent members as fit.
    pub(crate) fn into_json(mut self) -> Vec<u8> {
        loop {
            // Numbers and text can always be written.
            let text = serde_json::to_vec(&self).unwrap_or_default();
            if text.len() <= ANSWER_BYTES_MAX || self.silent.pop().is_none() {
                return text;
            }
        }
    }
}

/// The first of them, with one entry for successive members at an address. The latest come first.
fn by_addr(all: impl Iterator<Item = Silent>) -> Vec<Silent> {
    let mut silent: Vec<Silent> = Vec::new();
    for it in all {
        match silent.iter_mut().find(|other| other.0 == it.0) {
            Some(later) => later.1 += it.1,
            None => silent.push(it),
        }
    }
    silent.truncate(SILENT_MAX);
    silent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_that_restarted_is_silent_once() {
        let silent = [(1, 2, 5), (2, 1, 6), (1, 3, 7)]
            .map(|(port, times, ago)| Silent(([10, 0, 0, 1], port).into(), times, ago));
        let silent = by_addr(silent.into_iter());
        let silent: Vec<_> = silent.iter().map(|it| (it.0.port(), it.1, it.2)).collect();
        assert_eq!(silent, [(1, 5, 5), (2, 1, 6)]);
    }

    #[test]
    fn status_fits_into_an_answer() {
        let told = |addr: &str| {
            let addr: SocketAddr = addr.parse().expect(addr);
            let silent = vec![Silent(addr, 12, 86_400); SILENT_MAX];
            let status = Status {
                silent,
                ..Status::default()
            };
            let text = status.into_json();
            assert!(text.len() <= ANSWER_BYTES_MAX);
            let status: Status = serde_json::from_slice(&text).expect("valid");
            status.silent.len()
        };
        assert_eq!(told("10.0.0.1:7946"), SILENT_MAX);
        let long = told("[2001:db8:1111:2222:3333:4444:5555:6666]:17946");
        assert!((10..SILENT_MAX).contains(&long), "{long}");
    }
}
