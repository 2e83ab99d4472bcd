//! The `run` command, which assembles and runs the agent.

use std::sync::Arc;

use foca_agent_daemon::background_tasks::Services;
use foca_agent_daemon::bind::{Addresses, log_startup};
use foca_agent_daemon::context::Context;
use foca_agent_daemon::election::Election;
use foca_agent_daemon::event_log::EventLog;
use foca_agent_daemon::keyring::encryption_policy::EncryptionPolicy;
use foca_agent_daemon::lifecycle::run_until_signal;
use foca_agent_daemon::listeners::Listeners;
use foca_agent_daemon::node::Member;
use foca_agent_daemon::options::run_args::AgentOptions;
use foca_agent_daemon::persist::files::Files;
use foca_agent_daemon::persist::local_tags::LocalTags;
use foca_agent_daemon::persist::snapshot_load::OnDamage;
use foca_agent_daemon::startup::Startup;
use foca_agent_daemon::systemd::Notifier;
use foca_agent_daemon::{election, http, tags};
use foca_agent_os::error::Failure;
use foca_agent_os::hung_files::watch_blocking;
use foca_agent_os::signals::Signals;
use foca_runtime_tokio::Transports;
use tracing::{info, warn};

/// Runs the agent until a signal makes it leave the cluster.
pub(crate) async fn run(options: &AgentOptions) -> Result<(), Failure> {
    // Catch signals before anything can block, because PID 1 of a container ignores unhandled ones.
    let mut signals = Signals::catch().map_err(Failure::catching_signals)?;
    let has_reloadable_files = options.input_paths().iter().any(Option::is_some);
    let hangups = signals
        .enable_reload(has_reloadable_files)
        .map_err(Failure::catching_signals)?;

    let locate = |failure| options.locate(failure);
    let mut addresses = Addresses::parse(options).map_err(locate)?;
    let socket = addresses.bind(options.transport)?;
    let bound = addresses.bind_addr();
    if let Some(text) = &options.http {
        http::parse_addr(text, bound).map_err(locate)?;
    }

    let policy = EncryptionPolicy::new(options, bound)?;
    let warn = |warning| warn!("{warning}");
    let read_tags = tags::read(&options.tag, options.tags.as_deref(), warn);
    let read_files = async { Ok((policy.read().await?, read_tags.await?)) };
    let (secret, configured_tags) = tokio::select! {
        result = read_files => result?,
        caught = signals.next() => return Err(Failure::Interrupted(caught.signal)),
    };
    let configured_tags = election::with_tag(configured_tags, options.election.as_deref())?;

    let outputs = options.output_paths();
    let load = || Startup::load(options, configured_tags, OnDamage::SetAside);
    let startup = watch_blocking(&outputs, load)?;
    let saved_peers = startup.state.seeds(bound);

    // Detect the address after the other checks, because detection can wait indefinitely for a
    // route.
    let addr = tokio::select! {
        biased;
        addr = addresses.advertised(&saved_peers) => addr?,
        never = Notifier::from_env().report_no_route() => match never {},
        caught = signals.next() => return Err(Failure::Interrupted(caught.signal)),
    };
    // Bind the listeners only now, so that clients fail instead of hanging during that wait.
    let listeners = Listeners::bind(options, bound).map_err(locate)?;
    let config = startup
        .configure(options, addresses.node_config(addr))
        .seeds(saved_peers.iter().copied());
    let create = || Files::create(options, addr, &startup.state, startup.owner);
    let files = watch_blocking(&outputs, create)?;

    let node = Member::start(policy.configure(config, secret), socket)?;
    startup.state.restore(&node.handle);
    log_startup(options, &addresses, addr, saved_peers.len());
    if options.transport != Transports::Udp {
        info!("transport {}", options.transport);
    }
    let merged_tags = startup.layers.merged();
    if !merged_tags.is_empty() {
        info!("{}", tags::describe(&merged_tags));
    }

    let rotation = policy.start(&node.handle);
    let context = Context {
        handle: node.handle.clone(),
        options: Arc::new(options.clone()),
        tags: LocalTags::new(&node.handle, startup.layers),
        election: Election::join(&node.handle, options),
        requests: Arc::default(),
        has_secret: rotation.is_some(),
    };
    let services = Services::start(context, files, listeners, hangups, rotation)?;
    run_until_signal(node, services, signals, EventLog::new(options.log)).await
}
