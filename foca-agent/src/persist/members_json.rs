//! The file of `--members-json`: all active members with their tags.

use std::time::Duration;

use foca_http::to_json;
use foca_runtime_tokio::{Handle, NodeId, View};
use serde::Serialize;

/// Shortest time between two writes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// The contents before the member has started.
pub(crate) const NOBODY: &str = "{\"members\":[]}\n";

#[derive(Serialize)]
struct File {
    members: View<NodeId>,
}

/// The contents of the file.
pub(crate) fn contents(handle: &Handle) -> String {
    let file = File {
        members: handle.view(),
    };
    // JSON is always text.
    String::from_utf8(to_json(&file)).unwrap_or_default() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::daemon::node::alone;
    use crate::daemon::tasks::in_time;

    #[tokio::test]
    async fn texts_of_others_steer_no_terminal() {
        let handle = alone();
        let set = handle.set_tags([("zone", "a\u{1b}[2J\u{9b}")]);
        set.expect("short");
        let mut updates = handle.watch();
        while handle.view().me().is_none_or(|it| it.tags().is_empty()) {
            in_time(updates.next()).await.expect("it runs");
        }
        let text = contents(&handle);
        assert!(text.contains("\"zone\":\"a\u{fffd}[2J\u{fffd}\""), "{text}");
    }
}
