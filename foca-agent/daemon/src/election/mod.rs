//! The leader election of `--election`.

#[cfg(unix)]
pub mod lease_exchange;
pub(crate) mod standby_check;

#[cfg(unix)]
use std::time::Duration;

use foca_agent_api::election::{ElectionStatus, TAG};
#[cfg(unix)]
use foca_agent_api::member_names::name_or_addr;
use foca_agent_api::member_ref::MemberRef;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::{Handle, MemberView, Query};
use tracing::info;

#[cfg(unix)]
use crate::election::lease_exchange::LeaseExchange;
use crate::options::run_args::{AgentOptions, Quorum};
use crate::tags::Tags;

/// Adds the tag of the election `name`, if there is one, to the configured `tags`.
pub fn with_tag(mut tags: Tags, name: Option<&str>) -> Result<Tags, Failure> {
    if let Some(name) = name
        && let Some(other) = tags.insert(TAG.to_owned(), name.to_owned())
        && other != name
    {
        return Err(Failure::Tags(format!(
            "the tag {TAG}={other} conflicts with --election {name}: remove the tag"
        )));
    }
    Ok(tags)
}

/// The election that the agent has joined. Clones share it.
#[derive(Clone)]
pub struct Election {
    pub(crate) name: String,
    inner: foca_runtime_tokio::Election,
    /// The leases that this agent passes on and receives for `standby`.
    #[cfg(unix)]
    pub leases: LeaseExchange,
}

impl Election {
    /// Joins the election that `--election` names, if any.
    pub fn join(handle: &Handle, options: &AgentOptions) -> Option<Self> {
        let name = options.election.clone()?;
        let quorum = options.quorum?;
        let wanted = name.clone();
        let builder = handle.election(move |member| member.tag(TAG) == wanted);
        Some(Self {
            name,
            inner: match quorum {
                Quorum::Fixed(quorum) => builder.quorum(quorum.get()),
                Quorum::Majority => builder.majority(),
            },
            #[cfg(unix)]
            leases: LeaseExchange::new(foca_agent_os::time::uptime),
        })
    }

    /// Reads the election at each change, until the node stops. Only then does the runtime apply the
    /// filter to new members, and log a new leader.
    pub async fn run(mut self) {
        while self.inner.changed().await.is_ok() {}
    }

    /// Makes the candidates without `standby` yield to this host.
    pub(crate) async fn require_standby(self, handle: Handle) {
        let is_candidate = |member: &MemberView| member.tag(TAG) == self.name;
        standby_check::check_candidates(self.inner, handle, is_candidate).await;
    }

    /// Handles the query of a `standby` host. An agent without a service moves behind it.
    pub(crate) fn on_standby(&self, query: Query) {
        let is_wrapped = standby_check::is_wrapped();
        if !is_wrapped {
            info!(
                "yielding to {}, which runs `standby`",
                query.from.socket_addr()
            );
            self.inner.step_down();
        }
        let _ = query.respond(is_wrapped.to_string());
    }

    /// Passes the leadership to the next candidate. Returns whether this agent was the leader.
    pub fn step_down(&self) -> bool {
        let is_leading = self.inner.leadership().is_some();
        if is_leading {
            info!("stepping down, as requested through the control socket");
            self.inner.step_down();
        }
        is_leading
    }

    /// Gives the lease of `standby` to one peer, and returns its name.
    #[cfg(unix)]
    pub async fn pass_lease(
        &self,
        handle: &Handle,
        confirmed_at: Duration,
    ) -> Result<String, String> {
        let heir = self.heir(handle).ok_or("the other hosts are no quorum")?;
        let name = name_or_addr(&heir);
        match self.leases.send(handle, &heir.id, confirmed_at).await {
            Ok(()) => Ok(name),
            Err(error) => Err(format!("{name} did not confirm it: {error}")),
        }
    }

    /// Returns the peer that leads, or would without this agent. A wrong guess costs one restart.
    fn heir(&self, handle: &Handle) -> Option<MemberView> {
        if let Some(leader) = self.inner.leader().filter(|it| !it.is_me) {
            return Some(leader);
        }

        let (name, view) = (self.name.clone(), handle.view());
        let is_rival = move |member: &MemberView| member.tag(TAG) == name && !member.is_me;
        let rivals: Vec<_> = view.iter().filter(|it| is_rival(it)).cloned().collect();
        let quorum = self.inner.quorum();
        if rivals.len() < quorum {
            return None;
        }

        // In a quick rollout, the handover delay hides the first in line. That is usually the
        // oldest.
        let first = handle.election(is_rival).quorum(quorum).leader();
        first.or_else(|| rivals.into_iter().min_by_key(|it| it.id.generation()))
    }

    /// Returns the state of the election, as the control socket reports it.
    pub fn status(&self) -> ElectionStatus {
        let leader = self.inner.leader();
        ElectionStatus {
            name: self.name.clone(),
            quorum: self.inner.quorum(),
            waiting_for: self.inner.waiting_for(),
            leader: leader.as_ref().map(MemberRef::new),
            leading: leader.is_some_and(|leader| leader.is_me),
        }
    }
}
