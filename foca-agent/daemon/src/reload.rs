//! Reloading of the config file, the secret and the tags on SIGHUP or on request.

use std::sync::Mutex;

use foca_agent_api::responses::ReloadReport;
use foca_agent_api::secret_source::Source;
use foca_agent_api::tag::NAME;
use foca_agent_os::error::Failure;
use foca_agent_os::faults::{RaisedFault, raise};
use foca_agent_os::hung_files::watch_blocking;
use foca_agent_os::mutex::lock;
use foca_agent_os::signals::Hangups;
use foca_runtime_tokio::Secret;
use tokio::{join, select};
use tracing::{error, info, warn};

use crate::bind::Addresses;
use crate::context::Context;
use crate::keyring::encryption_policy::EncryptionPolicy;
use crate::keyring::rotation::Rotation;
use crate::options::config_file::clap_error_line;
use crate::options::parse::command_line;
use crate::options::run_args::AgentOptions;
use crate::persist::files::check_distinct_paths;
use crate::systemd::Notifier;
use crate::tags::{Tags, describe};
use crate::unblock::unblock;
use crate::{election, http, tags};

/// The options whose changes take effect on a reload. Changing any other option requires a restart.
const RELOADABLE: [&str; 3] = ["secret-file", "tag", "tags"];

/// The task that reloads the config file, the secret and the tags.
pub(crate) struct Reloader {
    context: Context,
    /// The most recently loaded options.
    options: AgentOptions,
    default_name: Option<String>,
    hangups: Hangups,
    notifier: Notifier,
    /// The key rotation state, or `None` if the agent has no secret.
    rotation: Option<Rotation>,
    /// Set while the most recent reload has failed.
    fault: Option<RaisedFault>,
}

impl Reloader {
    pub(crate) fn new(
        context: Context,
        hangups: Hangups,
        notifier: Notifier,
        rotation: Option<Rotation>,
    ) -> Self {
        Self {
            options: AgentOptions::clone(&context.options),
            default_name: default_name(&context),
            context,
            hangups,
            notifier,
            rotation,
            fault: None,
        }
    }

    /// Performs a reload for every SIGHUP and every reload request on the control socket. Never
    /// returns.
    pub(crate) async fn run(mut self) {
        loop {
            let (cause, clients) = select! {
                () = self.hangups.next() => ("SIGHUP", Vec::new()),
                clients = self.context.requests.next_reload() => ("reload", clients),
            };
            let log = ReloadLog {
                cause,
                report: Mutex::default(),
            };
            self.notifier.reloading(&self.context.handle);
            if clients.is_empty() {
                self.reload_valid_files(&log).await;
            } else {
                self.reload_all_or_nothing(&log).await;
            }
            self.check_name(&log);

            let report = lock(&log.report).clone();
            if let Some(message) = report.restart_message() {
                error!("{cause}: {message}");
            }
            self.fault = report
                .failure()
                .map(|failure| raise("reload", format!("the last reload failed, {failure}")));
            self.notifier.reloaded(&self.context.handle);
            for client in clients {
                // The client may have timed out.
                let _ = client.send(report.clone());
            }
        }
    }

    /// Reloads each file that is valid, even if another is not. SIGHUP uses this mode, because the
    /// sender of a signal could not be told that the whole reload was rejected.
    async fn reload_valid_files(&mut self, log: &ReloadLog) {
        self.reload_options(log).await;
        // Under `nohup`, SIGHUP reloads only files named on the command line.
        let skips_secret = self.hangups.is_nohup() && self.options.secret_file.is_none();
        let secret = async {
            if !skips_secret {
                let secret = read_secret(self.rotation.as_ref(), &self.options, log).await;
                apply_secret(self.rotation.as_mut(), secret, log);
            }
        };
        // Concurrently, because either file can be a pipe that blocks forever.
        join!(secret, read_tags(&self.context, &self.options, log));
    }

    /// Reloads the config file, the secret and the tags if all are valid, and otherwise changes
    /// nothing. An option that needs a restart holds up neither a tag nor a key rotation.
    async fn reload_all_or_nothing(&mut self, log: &ReloadLog) {
        let previous = self.options.clone();
        self.reload_options(log).await;
        let secret = read_secret(self.rotation.as_ref(), &self.options, log).await;
        if !log.has_errors() {
            read_tags(&self.context, &self.options, log).await;
        }
        if log.has_errors() {
            self.options = previous;
        } else {
            apply_secret(self.rotation.as_mut(), secret, log);
        }
    }

    async fn reload_options(&mut self, log: &ReloadLog) {
        if self.options.config.is_none() {
            return;
        }
        // The file can be a pipe, which must not block the thread that drives the node.
        let read = unblock(read_options).await;
        match read.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(options) => {
                for warning in options.warnings() {
                    log.warn(warning);
                }
                self.options = *options;
            }
            Err(problem) => log.error(format!("keeping the current settings: {problem}")),
        }
        let at_start = &self.context.options.settings;
        for key in self.options.settings.changed(at_start) {
            if !RELOADABLE.contains(&key) {
                log.needs_restart(key);
            }
        }
    }

    /// Reports a `name` tag that would replace the agent's default name at the next start.
    fn check_name(&self, log: &ReloadLog) {
        if let Some(current) = &self.default_name
            && configured_name(&self.context).is_some_and(|name| name != *current)
        {
            log.needs_restart("the tag name");
        }
    }
}

fn configured_name(context: &Context) -> Option<String> {
    let name = context.tags.layers().configured.remove(NAME);
    name.filter(|name| !name.is_empty())
}

/// Returns the name of a starting agent if neither `--name` nor a tag has set it.
fn default_name(context: &Context) -> Option<String> {
    if context.options.name.is_some() || configured_name(context).is_some() {
        return None;
    }
    let name = context.handle.view().me()?.name().to_owned();
    (!name.is_empty()).then_some(name)
}

/// A logger for one reload, which also collects the messages for the clients that requested the
/// reload.
struct ReloadLog {
    cause: &'static str,
    report: Mutex<ReloadReport>,
}

impl ReloadLog {
    fn has_errors(&self) -> bool {
        !lock(&self.report).errors.is_empty()
    }

    fn info(&self, message: String) {
        info!("{}: {message}", self.cause);
        lock(&self.report).messages.push(message);
    }

    fn warn(&self, message: String) {
        warn!("{}: {message}", self.cause);
        lock(&self.report).warnings.push(message);
    }

    fn needs_restart(&self, option: &str) {
        lock(&self.report).restart.push(option.to_owned());
    }

    fn error(&self, message: String) {
        error!("{}: {message}", self.cause);
        lock(&self.report).errors.push(message);
    }
}

/// Parses the command line and the config file again. May block.
fn read_options() -> Result<Box<AgentOptions>, String> {
    let options = AgentOptions::parse(command_line());
    let options = options.map_err(|error| clap_error_line(&error))?;
    validate(&options).map_err(|failure| options.locate(failure).to_string())?;
    Ok(options)
}

/// Validates the options that take effect only after a restart. Fails if one of them would keep the
/// agent from starting again.
fn validate(options: &AgentOptions) -> Result<(), Failure> {
    let addresses = Addresses::parse(options)?;
    if let Some(text) = &options.http {
        http::parse_addr(text, addresses.bind_addr())?;
    }
    EncryptionPolicy::new(options, addresses.bind_addr())?;
    let tags = options.tag.iter().cloned().collect();
    election::with_tag(tags, options.election.as_deref())?;

    // Resolving a path can hang, too.
    let paths = [options.input_paths(), options.output_paths()].concat();
    watch_blocking(&paths, || check_distinct_paths(options))
}

async fn read_secret(
    rotation: Option<&Rotation>,
    options: &AgentOptions,
    log: &ReloadLog,
) -> Option<(Source, Secret)> {
    let source = Source::find(options.secret_file.as_deref());
    match (rotation, source) {
        (Some(rotation), Some(source)) => match source.load(rotation.cluster).await {
            Ok(secret) => return Some((source, secret)),
            Err(failure) => log.error(format!("keeping the current secret: {failure}")),
        },
        (None, None) => log.info("no secret to reload".to_owned()),
        (Some(_), None) | (None, Some(_)) => log.needs_restart("whether traffic is encrypted"),
    }
    None
}

fn apply_secret(
    rotation: Option<&mut Rotation>,
    secret: Option<(Source, Secret)>,
    log: &ReloadLog,
) {
    if let Some((rotation, (source, secret))) = rotation.zip(secret) {
        match rotation.apply(source, secret) {
            Ok(keys) => log.info(keys),
            Err(failure) => log.error(format!("keeping the current secret: {failure}")),
        }
    }
}

async fn read_tags(context: &Context, options: &AgentOptions, log: &ReloadLog) {
    if options.tags.is_none() && options.config.is_none() {
        return;
    }
    let warn = |warning| log.warn(warning);
    let read = tags::read(&options.tag, options.tags.as_deref(), warn).await;
    // The agent stays in the election that it joined at startup.
    let read = read.and_then(|tags| election::with_tag(tags, context.options.election.as_deref()));
    let set = |tags: Tags| match context.tags.set_configured(tags.clone()) {
        Ok(merged) => Ok((merged, tags)),
        Err(error) => Err(Failure::Tags(error.to_string())),
    };
    match read.and_then(set) {
        Ok((merged, tags)) => {
            log.info(describe(&merged));
            for (key, value) in &tags {
                if merged.get(key) != Some(value) {
                    log.info(format!(
                        "{key}={value} is overridden by a tag set at runtime"
                    ));
                }
            }
        }
        Err(failure) => log.error(format!("keeping the current tags: {failure}")),
    }
}
