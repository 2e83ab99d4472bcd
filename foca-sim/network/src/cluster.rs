//! Convergence checks for networks of plain [`Foca`] nodes.

use foca_core::{Broadcasts, Codec, Foca, Identity};

use crate::Network;

/// Returns whether every node lists exactly all other nodes as active, in their current
/// generations.
///
/// Each node must have been inserted at the address of its identity. Paused nodes are included.
#[must_use]
#[doc(alias("converged"))]
pub fn views_complete<I, C, B>(network: &Network<Foca<I, C, B>>) -> bool
where
    I: Identity,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    let others = network.machines().len().saturating_sub(1);
    network.machines().all(|(_, observer)| {
        // A view has no duplicates and excludes its owner, so checking size and inclusion is
        // enough.
        observer.members().len() == others
            && observer.members().all(|member| {
                network
                    .machine(member.id.addr())
                    .is_some_and(|subject| *subject.identity() == member.id)
            })
    })
}
