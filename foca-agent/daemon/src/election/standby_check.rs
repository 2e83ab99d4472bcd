//! The query that makes plain agents yield to a `standby` host, so that its service runs.

use std::env;
use std::time::Duration;

use foca_agent_api::reserved_names::WRAPPED_VAR;
use foca_runtime_tokio::{Election, Handle, MemberView};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Name of the built-in query that asks a candidate whether it runs under `standby`. One that does
/// not moves to the back of the line.
pub(crate) const STANDBY: &str = "_standby";

/// The timeout of a query, and the time between two queries to one leader.
const INTERVAL: Duration = Duration::from_secs(30);

pub(crate) fn is_wrapped() -> bool {
    env::var_os(WRAPPED_VAR).is_some()
}

/// Sends [`STANDBY`] to all candidates once, and then to each leader. Returns when the node stops.
pub(crate) async fn check_candidates(
    mut election: Election,
    handle: Handle,
    is_candidate: impl Fn(&MemberView) -> bool,
) {
    // A host that has withdrawn from the election offers no service.
    let has_service = || handle.view().me().is_some_and(&is_candidate);

    // A plain agent that stayed ahead of this host would delay the next move.
    let mut queries = JoinSet::new();
    if handle.ready().await.is_ok() && has_service() {
        for peer in handle
            .view()
            .iter()
            .filter(|it| !it.is_me && is_candidate(it))
        {
            let (handle, id) = (handle.clone(), peer.id);
            queries.spawn(async move { handle.query(&id, STANDBY, &[], INTERVAL).await });
        }
    }

    let mut confirmed = None;
    while !matches!(timeout(INTERVAL, election.changed()).await, Ok(Err(_))) {
        let leader = election.leader().filter(|_| has_service());
        if let Some(leader) = leader.filter(|it| !it.is_me && confirmed != Some(it.id))
            && let Ok(response) = handle.query(&leader.id, STANDBY, &[], INTERVAL).await
            && response == b"true"
        {
            confirmed = Some(leader.id);
        }
    }
}
