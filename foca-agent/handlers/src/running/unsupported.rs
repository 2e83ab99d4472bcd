//! Stands in for the handlers on Windows, whose command line rejects `--handler`.

use std::path::Path;

use crate::context::Context;
use crate::peer_api::dispatcher::Dispatcher;
use crate::util::tasks::Tasks;

#[derive(Clone, Default)]
pub(crate) struct Handlers;

impl Handlers {
    /// Serves the built-in queries and events, and drops the others.
    pub(crate) fn spawn(
        _: &Context,
        _: Option<&Path>,
        dispatcher: Dispatcher,
        tasks: &mut Tasks,
        _: &mut Tasks,
    ) -> Self {
        tasks.spawn(dispatcher.run(drop, |_, _, _| {}));
        Self
    }

    pub(crate) async fn finish(&self, _: &mut Tasks) {}

    pub(crate) const fn metrics(&self) -> String {
        String::new()
    }
}
