//! Sorting members by round-trip time.

use std::borrow::Borrow;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use foca_runtime_tokio::{Handle, MemberView, View};

/// An active member, and its index in the caller's list.
struct Candidate<'a> {
    index: usize,
    member: &'a MemberView,
}

impl Borrow<MemberView> for Candidate<'_> {
    fn borrow(&self) -> &MemberView {
        self.member
    }
}

/// Returns the indices of `addrs`, nearest first, or `None` while a first measurement is running.
///
/// The caller retries, because a file descriptor for each waiting request would exhaust them.
pub(crate) fn try_sort(node: &Handle, view: &View, addrs: &[SocketAddr]) -> Option<Vec<usize>> {
    let mut active = Vec::new();
    let mut inactive = Vec::new();
    for (index, addr) in addrs.iter().enumerate() {
        match view.get(addr) {
            Some(member) => active.push(Candidate { index, member }),
            None => inactive.push(index),
        }
    }
    let mut cx = Context::from_waker(Waker::noop());
    let Poll::Ready(sorted) = pin!(node.nearest(active)).poll(&mut cx) else {
        return None;
    };
    let indices = sorted.iter().map(|candidate| candidate.index);
    Some(indices.chain(inactive).collect())
}
