//! Handlers for member events, which follow the roster.

use std::sync::Arc;

use foca_runtime_tokio::{ChangeKind, MemberView, RosterChange, Update};

use crate::handlers::runner::Runner;
use crate::handlers::serf_format::line;
use crate::handlers::spec::{Handler, LEAVE, OF_MEMBERS};

/// Runs the command for each update, up to this agent's own leave. Members with the same event share one run.
pub(crate) async fn follow(runner: &Runner) {
    let mut updates = runner.handle.watch();
    let mut has_warned = false;
    // No queue: an update has all differences from the one before, however long a run has taken.
    while let Some(update) = updates.next().await {
        has_warned = has_warned || runner.handler.warn_about_filters(&update.view);
        let events = events(&runner.handler, &update);
        if let Some((_, me)) = events.iter().find(|(_, member)| member.is_me) {
            runner.set_me(me);
        }
        for event in OF_MEMBERS
            .into_iter()
            .filter(|event| runner.handler.is_for(event))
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

/// A serf event and its member.
type MemberEvent = (&'static str, Arc<MemberView>);

fn events(handler: &Handler, update: &Update) -> Vec<MemberEvent> {
    let filtered = update.roster_changes(|member| handler.accepts(member));
    // Unfiltered, because the change that makes a member match is an update as well.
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
        // A member that has restarted, or whose name lives on elsewhere, is still there.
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
