// SPDX-License-Identifier: CC0-1.0
//! Requests and their responses. The order of variants and fields is part of the format.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::store::{Id, Record};

/// Maximum number of ranges in a `Compare`.
pub(crate) const RANGES_MAX: usize = 16;

#[derive(Deserialize, Serialize)]
pub(crate) enum Request<R = Record> {
    /// Delivers records, and gets [`Merged`].
    Merge(Vec<R>),
    /// Lists ranges with their digests, and gets [`Compared`].
    Compare(Vec<(Range<Id>, u64)>),
    /// Requests a `Merge` with the records of a range whose hashes are not `known`, and then gets
    /// [`Fetched`].
    Fetch {
        range: Range<Id>,
        known: BTreeSet<u64>,
    },
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Response<T> {
    /// The responder's wall clock, in milliseconds since the Unix epoch.
    pub(crate) time: u64,
    pub(crate) body: T,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Merged;

#[derive(Deserialize, Serialize)]
pub(crate) struct Compared {
    /// For each range, whether the responder may have records that the requester lacks.
    pub(crate) has_more: Vec<bool>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Fetched {
    /// The end of the range that remains, if the records did not fit into one `Merge`.
    pub(crate) rest_end: Option<Id>,
}
