//! Background tasks of a running agent.

use std::sync::Arc;

use foca_http::StatusService;

use crate::Failure;
use crate::context::Context;
use crate::context::lifecycle_requests::Requests;
use crate::daemon::http_extension::{Audience, Extension};
use crate::daemon::listeners::Listeners;
use crate::daemon::reload::Reloader;
use crate::daemon::systemd::Notifier;
use crate::election::standby_check::is_wrapped;
use crate::handlers::Handlers;
use crate::keyring::rotation::{Rotation, watch};
use crate::peer_api::dispatcher::Dispatcher;
use crate::peer_api::status::ActiveTuning;
use crate::persist::files::Files;
use crate::persist::writer::{WriterTask, write_when_ready};
use crate::signals::Hangups;
use crate::util::tasks::Tasks;

/// The tasks that run beside the node. Dropping this value aborts them.
pub(crate) struct Services {
    pub(crate) notifier: Notifier,
    pub(crate) requests: Arc<Requests>,
    /// The tasks that write the member files and the state file. Each writes once more after the
    /// node has stopped.
    pub(crate) writers: Vec<WriterTask>,
    pub(crate) handlers: Handlers,
    /// The tasks of the handlers' queues. Shutdown waits for them.
    pub(crate) queues: Tasks,
    /// All other tasks, including those of `writers`.
    pub(crate) tasks: Tasks,
}

impl Services {
    /// Starts the background tasks: systemd notifications, the election, handlers, file writers,
    /// listeners and the reloader.
    pub(crate) fn start(
        mut context: Context,
        files: Files,
        listeners: Listeners,
        hangups: Hangups,
        rotation: Option<Rotation>,
    ) -> Result<Self, Failure> {
        let mut tasks = Tasks::default();
        if let Some(rotation) = &rotation {
            tasks.spawn(watch(context.handle.clone(), rotation.allowed_plaintext));
        }
        if let Some(election) = &context.election {
            tasks.spawn(election.clone().run());
            if is_wrapped() {
                tasks.spawn(election.clone().require_standby(context.handle.clone()));
            }
        }

        let keys = rotation.as_ref().map(|rotation| rotation.reporter.clone());
        let tuning = ActiveTuning::new(&context.handle.config(), context.options.transport);
        let dispatcher = Dispatcher::new(
            &context.handle,
            keys.unwrap_or_default(),
            tuning.clone(),
            context.election.clone(),
        );
        let (service, history) = StatusService::without_thread(&context.handle);
        tasks.spawn(history);

        let mut queues = Tasks::default();
        let socket = listeners.control_path();
        let handlers = Handlers::spawn(&context, socket, dispatcher, &mut tasks, &mut queues);

        let extension = Extension {
            handlers: handlers.clone(),
            tuning,
            election: context.election.clone(),
        };
        let public = extension.extend(&service, Audience::Public);
        let private = extension.extend(&service, Audience::Private);

        // Start the writers before the listeners, because the control socket needs the state file's
        // writer, which this stores in `context.tags`.
        let writers = files.spawn_writers(&context.handle, &mut context.tags, &mut tasks);
        let ready = write_when_ready(&writers, &context.handle, &mut tasks);
        let notifier = Notifier::from_env();
        tasks.spawn(notifier.clone().run(ready.clone()));
        listeners.serve(&context, ready, public, private, &mut tasks)?;

        let requests = Arc::clone(&context.requests);
        tasks.spawn(Reloader::new(context, hangups, notifier.clone(), rotation).run());
        Ok(Self {
            notifier,
            requests,
            writers,
            handlers,
            queues,
            tasks,
        })
    }
}
