//! Names of members, for people.

use std::fmt::Display;

use foca_runtime_tokio::{MemberView, NodeId};

/// Longest name that is shown. Others choose it.
const CHARS_MAX: usize = 64;

/// Parses the name of this agent.
pub(crate) fn parse_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    if name.is_empty() {
        return Err("a name needs a letter".to_owned());
    }
    // Filters have `=`, and lists have a column for names.
    let is_bad = |char: char| char.is_whitespace() || char.is_control() || char == '=';
    if name.contains(is_bad) {
        return Err("a name has no spaces and no `=`".to_owned());
    }
    Ok(name.to_owned())
}

/// The beginning of a text of others, which neither steers a terminal nor adds a line.
pub(crate) fn printable(text: &str) -> String {
    text.chars().take(CHARS_MAX).map(harmless).collect()
}

/// A text of others with its lines, which steers no terminal.
#[cfg(unix)]
pub(crate) fn visible(text: &str) -> String {
    let chars = text.chars().map(|char| match char {
        '\n' | '\t' => char,
        char => harmless(char),
    });
    chars.collect()
}

fn harmless(char: char) -> char {
    match char.is_control() {
        true => char::REPLACEMENT_CHARACTER,
        false => char,
    }
}

/// Whether people mean this member: by its name, its address, or its address without the port.
#[cfg(unix)]
pub(crate) fn is_called(word: &str, member: &MemberView<NodeId>) -> bool {
    let addr = member.id.socket_addr().to_string();
    is_name_of(word, member.name(), &addr)
}

#[cfg(unix)]
pub(crate) fn is_name_of(word: &str, name: &str, addr: &str) -> bool {
    let ip = addr.rsplit_once(':').map_or(addr, |(ip, _)| ip);
    [name, addr, ip, ip.trim_matches(['[', ']'])].contains(&word)
}

/// Says that nobody is called like this.
#[cfg(unix)]
pub(crate) fn nobody(word: &str) -> String {
    format!("no member is called {word}")
}

/// The same where members that left do not count.
#[cfg(unix)]
pub(crate) fn nobody_here(word: &str) -> String {
    nobody(word) + ALSO_LEFT
}

/// What to add there.
#[cfg(unix)]
pub(crate) const ALSO_LEFT: &str = "; `foca-agent members --all` also lists those that left";

/// Says that filters choose nobody.
#[cfg(unix)]
pub(crate) const NOBODY_CHOSEN: &str = "no member has such tags";

/// What people call a member: its name, or its address if it has none.
pub(crate) fn called<'a>(name: &'a str, addr: &'a str) -> &'a str {
    match name {
        "" => addr,
        name => name,
    }
}

pub(crate) fn name_or_addr(member: &MemberView<NodeId>) -> String {
    called(&name(member), &member.id.socket_addr().to_string()).to_owned()
}

/// An address, and the name of its member if that has one: `10.0.0.3:7946 (db3)`.
pub(crate) fn with_name(addr: impl Display, name: &str) -> String {
    match name {
        "" => addr.to_string(),
        name => format!("{addr} ({name})"),
    }
}

/// Such as `4 members`.
pub(crate) fn members(number: usize) -> String {
    match number {
        1 => "1 member".to_owned(),
        number => format!("{number} members"),
    }
}

/// The first items of a list, and whether there are more.
pub(crate) fn few(items: impl IntoIterator<Item = impl Into<String>>, between: &str) -> String {
    const MAX: usize = 5;
    let first = items.into_iter().take(MAX + 1).map(Into::into);
    let mut first: Vec<String> = first.collect();
    if let Some(more) = first.get_mut(MAX) {
        "...".clone_into(more);
    }
    first.join(between)
}

pub(crate) fn name(member: &MemberView<NodeId>) -> String {
    printable(member.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_single_words() {
        assert_eq!(parse_name(" db-1.example "), Ok("db-1.example".to_owned()));
        for bad in ["", " ", "db 1", "db=1", "db\n1"] {
            assert!(parse_name(bad).is_err(), "{bad:?}");
        }
        assert_eq!(printable("a\u{1b}[2J\n"), "a\u{fffd}[2J\u{fffd}");
        assert_eq!(visible("a\u{1b}[2J\n"), "a\u{fffd}[2J\n");
    }

    #[test]
    fn long_lists_are_cut() {
        let list = |len: u8| (1..=len).map(|n| n.to_string());
        assert_eq!(
            [few(list(0), ", "), few(list(5), ", ")],
            ["", "1, 2, 3, 4, 5"]
        );
        assert_eq!(few(list(9), "; "), "1; 2; 3; 4; 5; ...");
    }
}
