//! Convergence checks, which compare each member's view with the running members.

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Member, Rules, State};

use super::checker::{Rule, Violation};
use super::cluster::Cluster;
use super::identity::Id;
use super::traced_node::TracedNode;

/// Returns the first mismatch between a view and the running members, or `None` after convergence.
///
/// A running member listed as down takes precedence over other mismatches.
pub(crate) fn first_difference(cluster: &Cluster<'_>) -> Option<Violation> {
    let active_ids = cluster.active_ids();
    let wrong = cluster
        .active_nodes()
        .find_map(|node| false_down(cluster, node, &active_ids));
    wrong.or_else(|| {
        cluster
            .active_nodes()
            .find_map(|node| difference(cluster, node, &active_ids))
            .or_else(|| suspicion(cluster))
            .or_else(|| incarnation_ahead(cluster))
    })
}

/// Returns whether all membership views are correct and will stay so unless another fault occurs.
/// This is cheaper than calling `first_difference`.
pub(crate) fn has_converged(cluster: &Cluster<'_>) -> bool {
    let active_ids = cluster.active_ids();
    let exact = cluster.active_nodes().all(|node| {
        let foca = node.foca();
        foca.members().len() + 1 == active_ids.len()
            && foca.members().all(|member| active_ids.contains(&member.id))
    });
    exact && suspicion(cluster).is_none() && incarnation_ahead(cluster).is_none()
}

/// Finds a pending suspicion, which could still turn into a Down declaration.
fn suspicion(cluster: &Cluster<'_>) -> Option<Violation> {
    cluster.active_nodes().find_map(|node| {
        let foca = node.foca();
        let mut members = foca.members();
        let member = members.find(|member| member.state == State::Suspect)?;
        Some(Violation {
            rule: Rule::Accusation,
            at: cluster.network.now(),
            expected: format!("{} suspects no running member", foca.identity()),
            seen: format!("{} at incarnation {}", member.id, member.incarnation),
        })
    })
}

/// Finds a member that some peer lists at a higher incarnation than the member really has. That
/// peer would ignore the member's updates and leave notice. The check applies only to the native
/// protocol rules, because the `foca` 2.0.0 rules accept a leave at any incarnation.
fn incarnation_ahead(cluster: &Cluster<'_>) -> Option<Violation> {
    if cluster.plan.config.rules != Rules::Native {
        return None;
    }
    let incarnations: BTreeMap<Id, u32> = cluster
        .active_nodes()
        .map(|node| (*node.foca().identity(), node.foca().incarnation()))
        .collect();
    let later = |member: &Member<Id>| incarnations.get(&member.id) < Some(&member.incarnation);
    cluster.active_nodes().find_map(|node| {
        let foca = node.foca();
        let member = foca.members().find(|member| later(member))?;
        Some(Violation {
            rule: Rule::Views,
            at: cluster.network.now(),
            expected: format!(
                "{} lists {} at no more than its actual incarnation",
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

fn false_down(
    cluster: &Cluster<'_>,
    node: &TracedNode,
    active_ids: &BTreeSet<Id>,
) -> Option<Violation> {
    let own = *node.foca().identity();
    let wrong = active_ids.iter().find(|id| {
        let known = node.foca().member(&id.addr);
        known.is_some_and(|member| !member.state.is_active() && member.id.life <= id.life)
    })?;
    let member = node.foca().member(&wrong.addr)?;
    Some(Violation {
        rule: Rule::Accusation,
        at: cluster.network.now(),
        expected: format!("{own} lists {wrong}, which is running and reachable, as active"),
        seen: format!(
            "{:?} at incarnation {}, {}",
            member.state, member.incarnation, member.id
        ),
    })
}

fn difference(
    cluster: &Cluster<'_>,
    node: &TracedNode,
    active_ids: &BTreeSet<Id>,
) -> Option<Violation> {
    let foca = node.foca();
    let own = *foca.identity();
    let peers: BTreeSet<Id> = active_ids.iter().copied().filter(|id| *id != own).collect();
    let listed: BTreeSet<Id> = foca.members().map(|member| member.id).collect();
    if peers == listed {
        return None;
    }
    let list = |ids: &mut dyn Iterator<Item = &Id>| {
        let ids: Vec<_> = ids.map(ToString::to_string).collect();
        ids.join(", ")
    };
    Some(Violation {
        rule: Rule::Views,
        at: cluster.network.now(),
        expected: format!("{own} lists its {} running peers", peers.len()),
        seen: format!(
            "it lists {}; missing [{}], unexpected [{}]",
            listed.len(),
            list(&mut peers.difference(&listed)),
            list(&mut listed.difference(&peers)),
        ),
    })
}
