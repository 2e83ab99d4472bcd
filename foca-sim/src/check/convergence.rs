//! Convergence checks, which compare each member's view with the running members.

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Member, Rules, State};

use super::checker::{Rule, Violation};
use super::cluster::Stage;
use super::identity::Id;
use super::traced_node::Subject;

/// Returns the first mismatch between a view and the running members, or `None` after convergence.
///
/// A running member listed as down takes precedence over other mismatches.
pub(crate) fn first_difference(stage: &Stage<'_>) -> Option<Violation> {
    let present = stage.present();
    let wrong = stage
        .participants()
        .find_map(|it| accusation(stage, it, &present));
    wrong.or_else(|| {
        stage
            .participants()
            .find_map(|it| difference(stage, it, &present))
            .or_else(|| suspicion(stage))
            .or_else(|| ahead(stage))
    })
}

/// Returns whether all views are correct and will stay so without further faults. Cheaper than
/// `first_difference`.
pub(crate) fn are_exact(stage: &Stage<'_>) -> bool {
    let present = stage.present();
    let exact = stage.participants().all(|subject| {
        let foca = subject.foca();
        foca.members().len() + 1 == present.len()
            && foca.members().all(|member| present.contains(&member.id))
    });
    exact && suspicion(stage).is_none() && ahead(stage).is_none()
}

/// Finds a pending suspicion, which could still turn into a Down declaration.
fn suspicion(stage: &Stage<'_>) -> Option<Violation> {
    stage.participants().find_map(|it| {
        let foca = it.foca();
        let mut members = foca.members();
        let member = members.find(|member| member.state == State::Suspect)?;
        Some(Violation {
            rule: Rule::Accusation,
            at: stage.network.now(),
            expected: format!("{} suspects nobody who lives", foca.identity()),
            seen: format!("{} at incarnation {}", member.id, member.incarnation),
        })
    })
}

/// Finds a member that a peer lists at a higher incarnation than its own, so that its updates and
/// leave notice would be ignored. Only applies to the native rules; the others accept a leave at
/// any incarnation.
fn ahead(stage: &Stage<'_>) -> Option<Violation> {
    if stage.plan.config.rules != Rules::Native {
        return None;
    }
    let incarnations: BTreeMap<Id, u32> = stage
        .participants()
        .map(|it| (*it.foca().identity(), it.foca().incarnation()))
        .collect();
    let later = |member: &Member<Id>| incarnations.get(&member.id) < Some(&member.incarnation);
    stage.participants().find_map(|it| {
        let foca = it.foca();
        let member = foca.members().find(|member| later(member))?;
        Some(Violation {
            rule: Rule::Views,
            at: stage.network.now(),
            expected: format!(
                "{} knows no later incarnation of {} than it has",
                foca.identity(),
                member.id
            ),
            seen: format!(
                "{} rather than {:?}",
                member.incarnation,
                incarnations.get(&member.id)
            ),
        })
    })
}

fn accusation(stage: &Stage<'_>, subject: &Subject, present: &BTreeSet<Id>) -> Option<Violation> {
    let own = *subject.foca().identity();
    let wrong = present.iter().find(|id| {
        let known = subject.foca().member(&id.addr);
        known.is_some_and(|member| !member.state.is_active() && member.id.life <= id.life)
    })?;
    let member = subject.foca().member(&wrong.addr)?;
    Some(Violation {
        rule: Rule::Accusation,
        at: stage.network.now(),
        expected: format!("{own} holds {wrong} up, which lives and can be reached"),
        seen: format!(
            "{:?} at incarnation {}, {}",
            member.state, member.incarnation, member.id
        ),
    })
}

fn difference(stage: &Stage<'_>, subject: &Subject, present: &BTreeSet<Id>) -> Option<Violation> {
    let foca = subject.foca();
    let own = *foca.identity();
    let others: BTreeSet<Id> = present.iter().copied().filter(|id| *id != own).collect();
    let believed: BTreeSet<Id> = foca.members().map(|member| member.id).collect();
    if others == believed {
        return None;
    }
    let list = |ids: &mut dyn Iterator<Item = &Id>| {
        let ids: Vec<_> = ids.map(ToString::to_string).collect();
        ids.join(", ")
    };
    Some(Violation {
        rule: Rule::Views,
        at: stage.network.now(),
        expected: format!("{own} lists the {} others who live", others.len()),
        seen: format!(
            "it lists {}; missing [{}], too many [{}]",
            believed.len(),
            list(&mut others.difference(&believed)),
            list(&mut believed.difference(&others)),
        ),
    })
}
