//! The definition of an election.

use std::sync::Mutex;

use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;
use crate::notify::lock;
use crate::{Addressable, MemberView};

pub(crate) type Filter<I> = dyn Fn(&MemberView<I>) -> bool + Send + Sync;

/// Shared by the clones of an [`Election`](crate::Election). Its campaign has only a weak reference,
/// and so ends with the last of them.
pub(crate) struct ElectionSpec<I> {
    /// The application's filter, which must not run under the node lock.
    pub(crate) is_candidate: Box<Filter<I>>,
    pub(crate) quorum: Quorum,
    /// The leader that the log has last named.
    logged: Mutex<Option<MemberKey>>,
}

impl<I: Addressable> ElectionSpec<I> {
    pub(crate) const fn new(is_candidate: Box<Filter<I>>, quorum: Quorum) -> Self {
        Self {
            is_candidate,
            quorum,
            logged: Mutex::new(None),
        }
    }

    /// Logs the result of a read, if it differs from the previous one.
    pub(crate) fn log_leader(&self, leader: Option<&MemberView<I>>) {
        let addr = leader.map(|leader| MemberKey::new(&leader.id));
        if std::mem::replace(&mut *lock(&self.logged), addr) == addr {
            return;
        }
        match leader {
            Some(leader) => tracing::info!("the leader is {}", leader.label()),
            None => tracing::info!("there is no leader"),
        }
    }
}
