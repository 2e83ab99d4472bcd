//! Validation, matching and display of member names.

use std::fmt::Display;

use foca_runtime_tokio::text::sanitize;
use foca_runtime_tokio::{MemberView, NodeId};

/// Maximum number of characters of a member name that are displayed. Names come from peers and can
/// be of any length.
const CHARS_MAX: usize = 64;

/// Parses and validates the value of `--name`.
pub fn parse_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    if name.is_empty() {
        return Err("a name cannot be empty".to_owned());
    }
    // `=` would make the name look like a filter, and whitespace would break table columns.
    let is_bad = |char: char| char.is_whitespace() || char == '=';
    if name.contains(is_bad) {
        return Err("a name cannot contain spaces or `=`".to_owned());
    }
    if sanitize(name) != name {
        return Err("a name cannot contain control or invisible characters".to_owned());
    }
    Ok(name.to_owned())
}

/// Truncates untrusted text and replaces its control characters, so that it is safe to display.
pub fn printable(text: &str) -> String {
    sanitize(&truncated(text))
}

pub(crate) fn truncated(text: &str) -> String {
    text.chars().take(CHARS_MAX).collect()
}

/// Returns whether `word` is the member's name, its address, or its IP address without the port.
pub fn matches_member(word: &str, member: &MemberView<NodeId>) -> bool {
    let addr = member.id.socket_addr().to_string();
    is_name_of(word, member.name(), &addr)
}

/// Returns whether `word` is a member's name, its address, or its IP address.
pub fn is_name_of(word: &str, name: &str, addr: &str) -> bool {
    let ip = addr.rsplit_once(':').map_or(addr, |(ip, _)| ip);
    [name, addr, ip, ip.trim_matches(['[', ']'])].contains(&word)
}

/// Returns the error message for a name or address that matches no member.
pub fn unknown_name(word: &str) -> String {
    format!("no member is called {word}")
}

/// Returns the error message for a name that matches no current member, with a hint on how to list
/// the members that have left.
pub fn unknown_current_member(word: &str) -> String {
    unknown_name(word) + LEFT_MEMBERS_HINT
}

/// Hint on how to list members that have left. It is appended to the errors of commands that ignore
/// such members.
pub const LEFT_MEMBERS_HINT: &str = "; `foca-agent members --all` also lists those that left";

/// Error message for filters that match no member.
pub const NO_FILTER_MATCH: &str = "no member has such tags";

/// Returns a member's name, or its address if it has no name.
pub fn called<'a>(name: &'a str, addr: &'a str) -> &'a str {
    match name {
        "" => addr,
        name => name,
    }
}

/// Returns the printable name of a member, or its address if it has none.
pub fn name_or_addr(member: &MemberView<NodeId>) -> String {
    called(&name(member), &member.id.socket_addr().to_string()).to_owned()
}

/// Formats an address with the member's name, if any: `10.0.0.3:7946 (db3)`.
pub fn with_name(addr: impl Display, name: &str) -> String {
    match name {
        "" => addr.to_string(),
        name => format!("{addr} ({name})"),
    }
}

/// Formats a member count, such as `4 members`.
pub fn members(number: usize) -> String {
    match number {
        1 => "1 member".to_owned(),
        number => format!("{number} members"),
    }
}

/// Joins the first five items, and appends `...` if there are more.
pub fn few(items: impl IntoIterator<Item = impl Into<String>>, separator: &str) -> String {
    const MAX: usize = 5;
    let first = items.into_iter().take(MAX + 1).map(Into::into);
    let mut first: Vec<String> = first.collect();
    if let Some(more) = first.get_mut(MAX) {
        "...".clone_into(more);
    }
    first.join(separator)
}

/// Returns the printable name of a member, which may be empty.
pub fn name(member: &MemberView<NodeId>) -> String {
    printable(member.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_single_words() {
        assert_eq!(parse_name(" db-1.example "), Ok("db-1.example".to_owned()));
        for bad in [
            "",
            " ",
            "db 1",
            "db=1",
            "db\n1",
            "db\u{1b}",
            "db\u{202e}1",
            "db\u{200b}",
        ] {
            assert!(parse_name(bad).is_err(), "{bad:?}");
        }
        assert_eq!(printable("a\u{1b}[2J\n"), "a\u{fffd}[2J\u{fffd}");
        assert_eq!(printable("a\u{202e}b"), "a\u{fffd}b");
    }

    #[test]
    fn long_lists_are_truncated() {
        let list = |len: u8| (1..=len).map(|n| n.to_string());
        assert_eq!(
            [few(list(0), ", "), few(list(5), ", ")],
            ["", "1, 2, 3, 4, 5"]
        );
        assert_eq!(few(list(9), "; "), "1; 2; 3; 4; 5; ...");
    }
}
