//! The command `run`: one member of a cluster, from its start to its goodbye.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime_tokio::{
    Event, Handle, MetaSettings, NodeConfig, NodeId, PostcardCodec, Status, Updates,
};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::cli::args::{MemberOptions, RETENTION_DEFAULT};
use crate::daemon::bind::{Addresses, introduce};
use crate::daemon::event_log::Report;
use crate::daemon::listeners::Doors;
use crate::daemon::node::Member;
use crate::daemon::reload::Reload;
use crate::daemon::services::Company;
use crate::daemon::signals::Signals;
use crate::daemon::startup::Startup;
use crate::daemon::systemd::Notify;
use crate::keyring::policy::Sealing;
use crate::persist::files::Files;
use crate::persist::snapshot_load::OnDamage;
use crate::tags::overrides::OwnTags;
use crate::tags::parse as tags;
use crate::{Failure, RunOptions};

/// Timeout of a graceful leave, including the flush of events and tags.
pub const LEAVE_TIME_MAX: Duration = Duration::from_secs(3);

/// How long handlers may take for this agent's own `member-leave`.
const LEAVE_HANDLERS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long an event waits for earlier ones. Handlers get `deploy v2` before `deploy v3`, though each spreads by chance.
const EVENTS_WAIT: Duration = Duration::from_millis(500);

const DEFUNCT: &str = "declared down for good: somebody else uses our address, or pretends to";

/// Takes part in a cluster until a signal asks to leave it. A secret comes from the environment
/// variable `FOCA_SECRET` or the systemd credential `foca-secret`, if there is one.
///
/// # Errors
///
/// If the agent did not start, or ended otherwise than by leaving.
pub async fn run(options: &RunOptions) -> Result<(), Failure> {
    take_part(&options.clone().into()).await
}

/// As [`run`], with all options.
pub(crate) async fn take_part(all: &MemberOptions) -> Result<(), Failure> {
    // Before anything that can block: the first process of a container ignores signals without a
    // handler.
    let mut signals = Signals::catch().map_err(|error| running("cannot catch signals", &error))?;
    let names_files = [&all.secret_file, &all.tags, &all.config]
        .iter()
        .any(|it| it.is_some());
    let hang_ups = signals
        .separate_hang_ups(names_files)
        .map_err(|error| running("cannot catch signals", &error))?;
    let locate = |failure| all.locate(failure);
    let place = Addresses::parse(&all.run).map_err(locate)?.take()?;
    let doors = Doors::bind(all, place.bound).map_err(locate)?;
    let sealing = Sealing::choose(all)?;
    let read_tags = tags::read(&all.tag, all.tags.as_deref());
    let files = async { Ok((sealing.read().await?, read_tags.await?)) };
    let (secret, tags) = tokio::select! {
        files = files => files?,
        caught = signals.next() => return Err(Failure::Interrupted(caught.signal)),
    };
    let startup = Startup::load(all, tags, OnDamage::SetAside)?;
    let known = startup.state.seeds(place.bound);
    let config = node_config(all, &startup, place.addr)
        .join_through(place.seeds.iter().cloned())
        .seeds(known.iter().copied());
    let Startup {
        owner,
        state,
        layers,
    } = startup;
    let files = Files::begin(all, place.addr, &state, owner)?;

    let tags = layers.merged();
    let config = sealing.configure(config, secret);
    let member = Member::start(config, place.socket)?;
    state.restore(&member.handle);
    introduce(&all.run, place.bound, place.addr, &place.seeds, known.len());
    if !tags.is_empty() {
        info!("{}", tags::describe(&tags));
    }
    let reload = Reload {
        hang_ups,
        options: all.clone(),
        rotation: sealing.begin(&all.run, place.bound, &member.handle),
        tags: OwnTags::new(&member.handle, layers),
        notify: Notify::find(),
        handle: member.handle.clone(),
    };
    let company = Company::begin(files, doors, reload)?;
    let report = Report::new(all.log);
    attend_until_signal(member, company, signals, report).await
}

/// The configuration of the member at `addr`, without seeds and secret.
pub(crate) fn node_config(
    all: &MemberOptions,
    startup: &Startup,
    addr: SocketAddr,
) -> NodeConfig<NodeId, PostcardCodec> {
    let mut config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
        .config(all.run.profile.config())
        .meta_settings(meta_settings())
        .tags(startup.layers.merged())
        // Even without a name and tags there is a value, so that peers do not wait for one.
        .meta(&())
        .retain_failed(all.retain_failed.unwrap_or(RETENTION_DEFAULT))
        .retain_left(all.retain_left.unwrap_or(RETENTION_DEFAULT));
    if let Some(name) = &all.run.cluster {
        config = config.cluster(name);
    }
    match &startup.owner.name {
        Some(name) => config.name(name),
        None => config,
    }
}

fn meta_settings() -> MetaSettings {
    let mut settings = MetaSettings::default();
    settings.events_wait = EVENTS_WAIT;
    settings
}

async fn attend_until_signal(
    member: Member,
    mut company: Company,
    mut signals: Signals,
    mut report: Report,
) -> Result<(), Failure> {
    let handle = member.handle.clone();
    let mut updates = handle.watch();
    let outcome = tokio::select! {
        outcome = attend(&handle, &mut updates, &mut report) => outcome,
        caught = signals.next() => {
            company.notify.stopping();
            leave(&handle, caught.name, &mut signals).await
        }
    };
    if matches!(outcome, Err(Failure::Interrupted(_))) {
        return outcome;
    }
    handle.stop();
    let ended = member.ended().await;
    if let Some(update) = updates.try_next() {
        report.log_update(&update);
    }
    while let Some(event) = handle.try_event() {
        if event != Event::Left || handle.told_goodbye() > 0 {
            report.log(&event);
        }
    }
    report.conclude();
    for keeper in company.keepers {
        keeper.finish().await;
    }
    tokio::select! {
        finished = timeout(LEAVE_HANDLERS_TIMEOUT, company.leave_handlers.join()) => if finished.is_err() {
            warn!("handlers for member-leave did not finish within {LEAVE_HANDLERS_TIMEOUT:?}");
        },
        caught = signals.next() => return Err(Failure::Interrupted(caught.signal)),
    }
    outcome.and(ended)
}

/// Logs events until the member ends or is declared down for good.
async fn attend(
    handle: &Handle,
    updates: &mut Updates,
    report: &mut Report,
) -> Result<(), Failure> {
    loop {
        let event = tokio::select! {
            event = handle.next_event() => event,
            Some(update) = updates.next() => {
                report.log_update(&update);
                continue;
            }
            () = report.until_due() => {
                report.conclude();
                continue;
            }
        };
        let Some(event) = event else {
            return Ok(());
        };
        report.log(&event);
        // The event that says so may have been lost.
        if handle.status() == Status::Defunct {
            return Err(Failure::Running(DEFUNCT.to_owned()));
        }
    }
}

/// Flushes events and tags and leaves the cluster, within [`LEAVE_TIME_MAX`].
async fn leave(handle: &Handle, signal: &str, signals: &mut Signals) -> Result<(), Failure> {
    info!("{signal}: leaving the cluster");
    tokio::select! {
        // The runtime logs a failed flush, and an unsent leave is logged below. Neither changes the exit code, because a
        // service manager would take that for a crash.
        _ = handle.leave_gracefully(LEAVE_TIME_MAX) => {}
        caught = signals.next() => return Err(Failure::Interrupted(caught.signal)),
    }
    let others = handle.members_count();
    match handle.told_goodbye() {
        _ if others == 0 => info!("nobody to say goodbye to"),
        0 => warn!("nobody was told goodbye: nothing could be sent to any of {others} members"),
        told => info!("told goodbye to {told} of {others} members, who tell the others"),
    }
    Ok(())
}

fn running(what: &str, error: &io::Error) -> Failure {
    Failure::Running(format!("{what}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::LogFormat;
    use crate::daemon::node::started;
    use tokio::time::sleep;

    /// Time-out of each condition in the test.
    const PATIENCE: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn defunct_member_ends_the_agent() {
        let victim = started(|config| config.cluster("defunct").events_max(1));
        let addr = victim.identity().socket_addr();
        // No generation is higher than this one.
        let last = foca_runtime_tokio::Member::alive(NodeId::new(addr, u64::MAX));
        let _liar = started(|config| config.cluster("defunct").seeds([addr]).saved([last]));
        let defunct = async {
            while victim.status() != Status::Defunct {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, defunct).await.expect("the lie works");

        let outcome = timeout(
            PATIENCE,
            attend(
                &victim,
                &mut victim.watch(),
                &mut Report::new(LogFormat::Text),
            ),
        )
        .await;
        assert!(
            matches!(outcome, Ok(Err(Failure::Running(_)))),
            "{outcome:?}"
        );
        assert!(victim.driver_stats().events_lost > 0);
    }
}
