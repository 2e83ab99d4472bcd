//! Selection of relays for indirect probes.

use alloc::vec::Vec;

use crate::detector::probe_state::Outstanding;
use crate::membership::members::Members;
use crate::membership::table::DRAWS_EXTRA_MAX;
use crate::{Identity, Member, State};
use foca_base::random::Random;

/// Picks up to `wanted` random eligible members as relays for a probe. Alive members that have not
/// relayed this probe yet are preferred, then the other alive members, then suspects. Among
/// equals, `proven` goes first.
pub(crate) fn choose_relays<I: Identity>(
    members: &Members<I>,
    random: &mut Random,
    ping: &Outstanding<I>,
    proven: Option<&I>,
    is_eligible: &dyn Fn(&I) -> bool,
    wanted: usize,
) -> Vec<I> {
    let mut fresh = Vec::new();
    let mut used = Vec::new();
    let mut suspects = Vec::new();
    let proven = proven
        .filter(|_| !cfg!(foca_small))
        .and_then(|id| members.find_active(id));
    let drawn = members.table().draw_active(random);
    let others = drawn
        .take(wanted + DRAWS_EXTRA_MAX)
        .filter(|slot| Some(*slot) != proven);

    for slot in proven.into_iter().chain(others) {
        let Member { id, state, .. } = &members[slot].member;
        if *id == ping.target || !is_eligible(id) {
            continue;
        }
        let bucket = match state {
            State::Alive if !ping.relays.contains(id) => &mut fresh,
            State::Alive => &mut used,
            State::Suspect | State::Down | State::Left => &mut suspects,
        };
        if bucket.len() < wanted {
            bucket.push(id.clone());
        }
        if fresh.len() == wanted {
            break;
        }
    }
    fresh.extend(used);
    fresh.extend(suspects);
    fresh.truncate(wanted);
    fresh
}
