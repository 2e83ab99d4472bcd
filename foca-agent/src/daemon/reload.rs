//! What SIGHUP does: everything that can be read is read again.

use foca_runtime_tokio::Handle;
use tokio::join;
use tokio::task::spawn_blocking;
use tracing::{error, info, warn};

use crate::Failure;
use crate::cli::args::{Action, Arguments, MemberOptions};
use crate::cli::config_file::in_one_line;
use crate::daemon::signals::HangUps;
use crate::daemon::systemd::Notify;
use crate::keyring::rotation::Rotation;
use crate::keyring::source::Source;
use crate::tags::overrides::OwnTags;
use crate::tags::parse::{self as tags, Tags, describe};

/// Options that take effect while the agent runs.
const READ_AGAIN: [&str; 3] = ["secret-file", "tag", "tags"];

pub(crate) struct Reload {
    pub(crate) hang_ups: HangUps,
    /// Those of the last reading.
    pub(crate) options: MemberOptions,
    pub(crate) handle: Handle,
    pub(crate) tags: OwnTags,
    pub(crate) notify: Notify,
    /// `None` without a secret.
    pub(crate) rotation: Option<Rotation>,
}

impl Reload {
    /// Serves every SIGHUP.
    pub(crate) async fn follow(mut self) {
        let started_with = self.options.settings.clone();
        loop {
            self.hang_ups.next().await;
            self.notify.reloading(&self.handle);
            if self.options.config.is_some() {
                self.read_options().await;
                let changed = self.options.settings.changed(&started_with);
                let is_fixed = |key: &&str| !READ_AGAIN.contains(key);
                let fixed: Vec<&str> = changed.into_iter().filter(is_fixed).collect();
                if !fixed.is_empty() {
                    warn!("SIGHUP: only a restart changes {}", fixed.join(", "));
                }
            }
            // Either can be a pipe that nobody writes to.
            join!(
                read_secret(&mut self.rotation, &self.options, &self.hang_ups),
                read_tags(&self.tags, &self.options)
            );
            self.notify.reloaded(&self.handle);
        }
    }

    async fn read_options(&mut self) {
        // The file can be a pipe, and the member runs on this thread.
        let read = spawn_blocking(|| Arguments::of(std::env::args_os().collect()));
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
                error!("SIGHUP: the present settings stay: {}", in_one_line(&error));
            }
            Err(error) => error!("SIGHUP: the present settings stay: {error}"),
        }
    }
}

async fn read_secret(rotation: &mut Option<Rotation>, options: &MemberOptions, hang_ups: &HangUps) {
    // Under `nohup`, only what the command line names.
    if hang_ups.is_unasked() && options.secret_file.is_none() {
        return;
    }
    let source = Source::find(options.secret_file.as_deref());
    match (rotation, source) {
        (Some(rotation), Some(source)) => rotation.reload(source).await,
        (None, None) => info!("SIGHUP: there is no secret to read again"),
        (Some(_), None) | (None, Some(_)) => {
            warn!("SIGHUP: only a restart begins or ends the use of a secret");
        }
    }
}

async fn read_tags(own: &OwnTags, options: &MemberOptions) {
    if options.tags.is_none() && options.config.is_none() {
        return;
    }
    let read = tags::read(&options.tag, options.tags.as_deref()).await;
    let set = |tags: Tags| match own.set(tags.clone()) {
        Ok(all) => Ok((all, tags)),
        Err(error) => Err(Failure::Tags(error.to_string())),
    };
    match read.and_then(set) {
        Ok((all, tags)) => {
            info!("SIGHUP: {}", describe(&all));
            for (key, value) in &tags {
                if all.get(key) != Some(value) {
                    info!("SIGHUP: {key}={value} is not used, because {key} was set by hand");
                }
            }
        }
        Err(failure) => error!("SIGHUP: the present tags stay: {failure}"),
    }
}
