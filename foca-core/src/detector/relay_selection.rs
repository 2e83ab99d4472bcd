//! Selection of relays for indirect probes.

use alloc::vec::Vec;

use crate::detector::probe_state::Outstanding;
use crate::membership::members::Members;
use crate::membership::table::{DRAWS_EXTRA_MAX, Slot};
use crate::{Identity, Member, State};
use foca_base::random::Random;

/// Picks up to `wanted` random eligible members as relays for a probe. Alive members that have not
/// relayed this probe yet are preferred, then the other alive members, then suspects. Among
/// equals, `proven` goes first.
#[cfg_attr(foca_small, expect(unused_variables))]
pub(crate) fn choose_relays<I: Identity>(
    members: &Members<I>,
    random: &mut Random,
    ping: &Outstanding<I>,
    proven: Option<Slot>,
    is_eligible: &dyn Fn(&I) -> bool,
    wanted: usize,
) -> Vec<I> {
    let mut fresh = Vec::new();
    let mut used = Vec::new();
    let mut suspects = Vec::new();

    let slots = members
        .table()
        .draw_active(random)
        .take(wanted + DRAWS_EXTRA_MAX);
    #[cfg(not(foca_small))]
    let slots = {
        let is_active = |slot: &Slot| {
            members
                .table()
                .get(*slot)
                .is_some_and(|it| it.member.state.is_active())
        };
        let others = slots.filter(|slot| Some(*slot) != proven);
        proven.filter(is_active).into_iter().chain(others)
    };

    for slot in slots {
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
