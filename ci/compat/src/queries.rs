//! Queries of a member, in a version that supports them.

use std::time::Duration;

use super::member::{Host, convert_instant};
use super::runtime::AskError;
use crate::outcomes::Outcomes;

impl Host {
    pub(crate) const HAS_QUERIES: bool = true;

    /// Sends a query to every peer.
    pub(crate) fn query_all(&mut self, now: foca_runtime::Instant) {
        let peers: Vec<_> = self.node.members().map(|member| member.id).collect();
        let timeout = Duration::from_secs(4);
        for peer in peers {
            let sent = self
                .node
                .ask(convert_instant(now), &peer, ("ping", b""), timeout);
            sent.expect("an active member");
        }
    }

    /// Responds to incoming queries, and adds the outcomes of its own to `outcomes`.
    pub(crate) fn poll_queries(&mut self, outcomes: &mut Outcomes) {
        while let Some(query) = self.node.poll_question() {
            let sent = self.node.answer(&query, 0, b"pong");
            sent.expect("a short response");
        }
        while let Some((_, response)) = self.node.poll_answer() {
            outcomes.answered += usize::from(response.is_ok());
            outcomes.unsupported += usize::from(matches!(
                response,
                Err(AskError::NoAnswer | AskError::TakesNoPart)
            ));
        }
    }
}
