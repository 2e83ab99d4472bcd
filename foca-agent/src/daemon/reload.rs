//! Reloading of the config file, the secret and the tags on SIGHUP.

use tokio::join;
use tokio::task::spawn_blocking;
use tracing::{error, info, warn};

use crate::Failure;
use crate::cli::args::{Action, AgentOptions, Arguments};
use crate::cli::config_file::clap_error_line;
use crate::daemon::context::Context;
use crate::daemon::signals::Hangups;
use crate::daemon::systemd::Notifier;
use crate::keyring::rotation::Rotation;
use crate::keyring::source::Source;
use crate::tags::overrides::LocalTags;
use crate::tags::parse::{self as tags, Tags, describe};

/// Options that a reload applies. All others need a restart.
const RELOADABLE: [&str; 3] = ["secret-file", "tag", "tags"];

/// The task that reloads the config file, the secret and the tags.
pub(crate) struct Reloader {
    context: Context,
    /// The options as last loaded.
    options: AgentOptions,
    hangups: Hangups,
    notifier: Notifier,
    /// `None` without a secret.
    rotation: Option<Rotation>,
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
            context,
            hangups,
            notifier,
            rotation,
        }
    }

    /// Reloads on every SIGHUP. Never returns.
    pub(crate) async fn run(mut self) {
        loop {
            self.hangups.next().await;
            self.notifier.reloading(&self.context.handle);
            if self.options.config.is_some() {
                self.read_options().await;
                self.warn_if_restart_needed();
            }
            // Concurrently, because either file can be a pipe that blocks forever.
            join!(
                read_secret(&mut self.rotation, &self.options, &self.hangups),
                read_tags(&self.context.tags, &self.options)
            );
            self.notifier.reloaded(&self.context.handle);
        }
    }

    fn warn_if_restart_needed(&self) {
        let mut changed = self
            .options
            .settings
            .changed(&self.context.options.settings);
        changed.retain(|key| !RELOADABLE.contains(key));
        if !changed.is_empty() {
            warn!("SIGHUP: only a restart changes {}", changed.join(", "));
        }
    }

    async fn read_options(&mut self) {
        // The file can be a pipe, which must not block the thread that drives the node.
        let read = spawn_blocking(|| Arguments::parse_with_config(std::env::args_os().collect()));
        match read.await {
            Ok(Ok(Arguments { action })) => {
                if let Action::Run(options) = action {
                    for warning in options.warnings() {
                        warn!("SIGHUP: {warning}");
                    }
                    self.options = *options;
                }
            }
            Ok(Err(error)) => {
                error!(
                    "SIGHUP: keeping the current settings: {}",
                    clap_error_line(&error)
                );
            }
            Err(error) => error!("SIGHUP: keeping the current settings: {error}"),
        }
    }
}

async fn read_secret(rotation: &mut Option<Rotation>, options: &AgentOptions, hangups: &Hangups) {
    // Under `nohup`, only files named on the command line are reloaded.
    if hangups.is_nohup() && options.secret_file.is_none() {
        return;
    }
    let source = Source::find(options.secret_file.as_deref());
    match (rotation, source) {
        (Some(rotation), Some(source)) => rotation.reload(source).await,
        (None, None) => info!("SIGHUP: no secret to reload"),
        (Some(_), None) | (None, Some(_)) => {
            warn!("SIGHUP: enabling or disabling encryption requires a restart");
        }
    }
}

async fn read_tags(local: &LocalTags, options: &AgentOptions) {
    if options.tags.is_none() && options.config.is_none() {
        return;
    }
    let read = tags::read(&options.tag, options.tags.as_deref()).await;
    let set = |tags: Tags| match local.set_configured(tags.clone()) {
        Ok(merged) => Ok((merged, tags)),
        Err(error) => Err(Failure::Tags(error.to_string())),
    };
    match read.and_then(set) {
        Ok((merged, tags)) => {
            info!("SIGHUP: {}", describe(&merged));
            for (key, value) in &tags {
                if merged.get(key) != Some(value) {
                    info!("SIGHUP: {key}={value} is overridden by a tag set at runtime");
                }
            }
        }
        Err(failure) => error!("SIGHUP: keeping the current tags: {failure}"),
    }
}
