//! Background tasks of a running agent.

use std::sync::Arc;

use foca_agent_api::status::ActiveTuning;
use foca_agent_handlers::running::Handlers;
use foca_agent_os::error::Failure;
use foca_agent_os::signals::Hangups;
use foca_agent_os::tasks::Tasks;
use foca_http::StatusService;

use crate::context::Context;
use crate::context::lifecycle_requests::Requests;
use crate::election::standby_check::is_wrapped;
use crate::http_extension::{Audience, Extension};
use crate::keyring::rotation::{Rotation, watch};
use crate::listeners::Listeners;
use crate::peer_api::dispatcher::Dispatcher;
use crate::persist::files::Files;
use crate::persist::writer::{WriterTask, write_when_ready};
use crate::reload::Reloader;
use crate::systemd::Notifier;

/// The tasks that run beside the node. Dropping this value aborts them.
pub struct Services {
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
    pub fn start(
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
        let Context {
            options, handle, ..
        } = &context;
        let is_unauthenticated = !context.has_secret && options.plaintext.is_none();
        let (handlers, inbox) = Handlers::spawn(
            handle,
            &options.handler,
            is_unauthenticated,
            socket,
            &mut tasks,
            &mut queues,
        );
        // The dispatcher returns when the node stops, which drops the inbox.
        tasks.spawn(async move {
            let on_event = |from, time, event| inbox.on_event(from, time, &event);
            dispatcher
                .run(|query| inbox.on_query(query), on_event)
                .await;
        });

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
