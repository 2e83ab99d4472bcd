//! Which members are asked to ping a silent target on our behalf.

use alloc::vec::Vec;

use crate::detector::probe_state::Outstanding;
use crate::membership::members::Members;
use crate::membership::table::DRAWS_EXTRA_MAX;
use crate::{Identity, Member, State};
use foca_base::random::Random;

/// Relays for a target: random members that `can_help` and were not asked yet, then the others, then suspects.
pub(crate) fn choose_relays<I: Identity>(
    members: &Members<I>,
    random: &mut Random,
    ping: &Outstanding<I>,
    can_help: &dyn Fn(&I) -> bool,
    wanted: usize,
) -> Vec<I> {
    let (mut fresh, mut asked, mut suspects) = (Vec::new(), Vec::new(), Vec::new());
    for slot in members
        .table()
        .draw_active(random)
        .take(wanted + DRAWS_EXTRA_MAX)
    {
        let Member { id, state, .. } = &members[slot].member;
        if *id == ping.target || !can_help(id) {
            continue;
        }
        let alike = match state {
            State::Alive if !ping.relays.contains(id) => &mut fresh,
            State::Alive => &mut asked,
            State::Suspect | State::Down | State::Left => &mut suspects,
        };
        if alike.len() < wanted {
            alike.push(id.clone());
        }
        if fresh.len() == wanted {
            break;
        }
    }
    fresh.extend(asked);
    fresh.extend(suspects);
    fresh.truncate(wanted);
    fresh
}
