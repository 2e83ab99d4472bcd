//! The line format in which serf passes members to handlers on stdin.

use foca_agent_api::member_names::name_or_addr;
use foca_runtime_tokio::MemberView;
use foca_runtime_tokio::text::sanitize;

/// Formats a member as a tab-separated line: name, IP address, role and tags.
pub(crate) fn line(member: &MemberView) -> String {
    // The name is in the first column.
    let tags = member.iter_tags().filter(|(key, _)| *key != "name");
    let tags: Vec<String> = tags.map(|(key, value)| tag(key, value)).collect();
    let name = name_or_addr(member);
    let ip = member.id.socket_addr().ip();
    let role = column(member.tag("role"));
    format!("{name}\t{ip}\t{role}\t{}\n", column(&tags.join(",")))
}

/// Formats a tag as `KEY=VALUE`, escaped so that no part of it can be mistaken for another tag in a
/// comma-separated list.
///
/// A comma in a value is escaped only if a `=` comes later in that value, so that lists such as
/// `ports=80,443` look as they do in serf.
fn tag(key: &str, value: &str) -> String {
    let key = key.replace(',', r"\x2c").replace('=', r"\x3d");
    let (ambiguous, rest) = value.split_at(value.rfind('=').unwrap_or(0));
    format!("{key}={}{rest}", ambiguous.replace(',', r"\x2c"))
}

/// Escapes tabs and line breaks as serf does, and replaces other control characters.
fn column(text: &str) -> String {
    sanitize(&text.replace('\t', r"\t").replace('\n', r"\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_stay_in_their_column() {
        assert_eq!(column("a\tb\nc\u{1b}[2J\r"), "a\\tb\\nc\u{fffd}[2J\u{fffd}");
        assert_eq!(column("a\u{202e}b"), "a\u{fffd}b");
    }

    #[test]
    fn one_tag_never_reads_as_two() {
        assert_eq!(tag("note", "x,role=db"), r"note=x\x2crole=db");
        assert_eq!(tag("note", "x,y,role=db,z"), r"note=x\x2cy\x2crole=db,z");
        assert_eq!(tag("a,role=db", "x"), r"a\x2crole\x3ddb=x");
        assert_eq!(tag("ports", "80,443"), "ports=80,443");
        assert_eq!(tag("url", "/?a=b"), "url=/?a=b");
    }
}
