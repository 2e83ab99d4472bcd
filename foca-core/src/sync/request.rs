//! Anti-entropy requests that await a response.

use alloc::vec::Vec;

use foca_base::range_sums::Range;

/// A peer's range query, evaluated when the response is sent.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    /// Asks whether our root digest equals this one.
    All(u64),
    /// Asks for the digests of a range's subranges.
    Split(Range),
    /// Asks for our records in `range` whose digests are not in the sorted list `known`.
    Members { range: Range, known: Vec<u64> },
}

/// A queued response to all range queries of one `Compare`.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) flags: u8,
    /// Number of member records in the peer's request that changed this node's member list.
    pub(crate) applied: u16,
    pub(crate) requests: Vec<Request>,
}

/// Returns whether the anti-entropy requests at most compare the digest of the whole member list.
/// Such requests are cheap, and exempt from the anti-entropy rate limit.
pub(crate) const fn is_quick(requests: &[Request]) -> bool {
    matches!(requests, [] | [Request::All(_)])
}
