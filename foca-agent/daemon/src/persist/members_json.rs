//! The `--members-json` file, which lists all active members with their tags.

use std::fs;
use std::io::{BufReader, Read};
use std::path::Path;
use std::time::Duration;

use foca_http::to_json;
use foca_runtime_tokio::Handle;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// Minimum interval between writes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// The contents of the `--members-json` file before the node has started.
pub(crate) const EMPTY: &str = "{\"members\":[]}\n";

// A state file has `members` too, beside other fields.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct File<M> {
    members: M,
}

/// The fields that every version writes for a member.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only their presence matters")]
struct AnyMember {
    addr: IgnoredAny,
    generation: IgnoredAny,
}

/// Returns whether `source` is a `--members-json` file of any version.
pub(crate) fn is_member_list(source: impl Read) -> bool {
    serde_json::from_reader::<_, File<Vec<AnyMember>>>(BufReader::new(source)).is_ok()
}

/// Returns the contents of the file if it is a `--members-json` file.
pub(crate) fn read(path: &Path) -> Option<String> {
    // Parse it first, because a foreign file can have any size.
    let is_list = fs::File::open(path).is_ok_and(is_member_list);
    is_list.then(|| fs::read_to_string(path).ok())?
}

/// Returns the contents of the `--members-json` file for the node's current view.
pub(crate) fn contents(handle: &Handle) -> String {
    let file = File {
        members: handle.view(),
    };
    // JSON is always valid UTF-8.
    String::from_utf8(to_json(&file)).unwrap_or_default() + "\n"
}

#[cfg(test)]
mod tests {
    use foca_agent_support::{alone, with_timeout};

    use super::*;

    #[tokio::test]
    async fn control_characters_in_tags_are_replaced() {
        let handle = alone();
        let set = handle.set_tags([("zone", "a\u{1b}[2J\u{9b}")]);
        set.expect("within the size limit");
        let mut updates = handle.watch();
        while handle.view().me().is_none_or(|me| me.tags().is_empty()) {
            with_timeout(updates.next())
                .await
                .expect("the node is running");
        }
        let text = contents(&handle);
        assert!(text.contains("\"zone\":\"a\u{fffd}[2J\u{fffd}\""), "{text}");
    }
}
