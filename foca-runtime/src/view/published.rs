//! The local node as its peers see it.

use std::sync::Arc;

use foca_core::{Broadcasts, Codec, State};

use crate::metadata::tags::split_election;
use crate::node::Node;
use crate::{Addressable, MemberView};

/// Follows the published metadata of this node, which lags behind its entry in the view while the
/// rate limit delays a change.
pub(crate) struct PublishedValue<I>(Option<(I, Arc<[u8]>)>);

impl<I: Addressable> PublishedValue<I> {
    pub(crate) const fn new() -> Self {
        Self(None)
    }

    /// Returns the entry that peers have of this node, if it has changed.
    pub(crate) fn poll<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        node: &Node<I, C, B>,
    ) -> Option<MemberView<I>> {
        let id = node.identity();
        let value = node.meta.as_ref()?.published()?;
        if matches!(&self.0, Some((known, bytes)) if known == id && Arc::ptr_eq(bytes, value)) {
            return None;
        }
        self.0 = Some((id.clone(), Arc::clone(value)));
        let without_record = split_election(value).map(|(rest, _)| rest.into());
        let member = MemberView::new(id.clone(), State::Alive, true);
        Some(member.with_meta(without_record.as_ref().or(Some(value)), &node.meta_decoder))
    }
}
