//! Handlers for serf's `member-*` events, derived from changes of the roster.

use std::sync::Arc;

use foca_runtime_tokio::{ChangeKind, MemberView, RosterChange, Update};

use crate::handlers::runner::Runner;
use crate::handlers::serf_format::line;
use crate::handlers::spec::{Handler, LEAVE, MEMBER_EVENTS};

/// Runs the handler for each membership update, up to and including this agent's own leave.
///
/// Members with the same event in one update are batched into one run.
pub(crate) async fn run(runner: &Runner) {
    let mut updates = runner.handle.watch();
    let mut has_warned = false;
    // No queue is needed, because updates coalesce while the command runs.
    while let Some(update) = updates.next().await {
        has_warned = has_warned || runner.handler.warn_about_filters(&update.view);
        let events = events(&runner.handler, &update);
        if let Some((_, me)) = events.iter().find(|(_, member)| member.is_me) {
            runner.set_me(me);
        }
        for event in MEMBER_EVENTS
            .into_iter()
            .filter(|event| runner.handler.subscribes_to(event))
        {
            let members = events.iter().filter(|(other, _)| *other == event);
            let lines: String = members.map(|(_, member)| line(member)).collect();
            if !lines.is_empty() {
                runner.run(&[("SERF_EVENT", event)], lines.into()).await;
            }
        }
        if update.view.me().is_none() {
            return;
        }
    }
}

/// The name of a serf member event, and the member that it concerns.
type MemberEvent = (&'static str, Arc<MemberView>);

fn events(handler: &Handler, update: &Update) -> Vec<MemberEvent> {
    let filtered = update.roster_changes(|member| handler.accepts(member));
    // Diff without the filters, because a tag change that makes a member match is also an update.
    let updated = update
        .roster_changes(|_| true)
        .into_iter()
        .filter_map(tag_update)
        .filter(|(_, member)| handler.accepts(member));
    filtered
        .into_iter()
        .filter_map(membership_event)
        .chain(updated)
        .collect()
}

fn membership_event(change: RosterChange) -> Option<MemberEvent> {
    let (event, member) = match change.kind {
        ChangeKind::Joined | ChangeKind::Moved => ("member-join", change.after),
        ChangeKind::Left | ChangeKind::Unmatched if change.was_active() => {
            (LEAVE, change.after.or(change.before))
        }
        ChangeKind::Failed if change.was_active() && !change.member().is_me => {
            ("member-failed", change.after)
        }
        ChangeKind::Forgotten if !change.member().is_me => ("member-reap", change.before),
        // A member that restarted, or whose name moved to another address, has not departed.
        ChangeKind::Updated
        | ChangeKind::Restarted
        | ChangeKind::Replaced
        | ChangeKind::Failed
        | ChangeKind::Left
        | ChangeKind::Forgotten
        | ChangeKind::Unmatched
        | _ => return None,
    };
    Some((event, member?))
}

fn tag_update(change: RosterChange) -> Option<MemberEvent> {
    let stays = matches!(change.kind, ChangeKind::Updated | ChangeKind::Restarted);
    let after = change.after.filter(|_| stays)?;
    (change.before?.tags() != after.tags()).then_some(("member-update", after))
}
