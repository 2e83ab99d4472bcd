//! What this agent tells others about itself: tags like `zone=a`.

use std::collections::BTreeMap;
use std::path::Path;

use foca_runtime_tokio::VALUE_BYTES_MAX;
use foca_runtime_tokio::text::sanitize;
use tokio::task::spawn_blocking;

use crate::Failure;
use crate::names::check_name_tag;
use crate::text_file;

/// The metadata of all agents. Programs that use the same type understand them.
pub(crate) type Tags = BTreeMap<String, String>;

/// The most that the lengths of a key and a value take.
const LENGTHS_BYTES: usize = 6;

/// Parses `KEY=VALUE`.
pub(crate) fn parse_tag(text: &str) -> Result<(String, String), String> {
    let Some((key, value)) = text.split_once('=') else {
        return Err(format!("{text:?} is not KEY=VALUE"));
    };
    checked(key, value).map_err(|problem| format!("{text:?} {problem}"))
}

/// A tag that fits into a line, or what is wrong with it.
pub(crate) fn checked(key: &str, value: &str) -> Result<(String, String), &'static str> {
    let (key, value) = (key.trim(), value.trim());
    if key.is_empty() {
        return Err("has no key");
    }
    // Otherwise lines that end in another way become one tag.
    let is_bad = |char: char| char.is_control() && char != '\t';
    if key.contains(is_bad) || value.contains(is_bad) {
        return Err("has a control character");
    }
    Ok((key.to_owned(), value.to_owned()))
}

/// Reads the tags of this agent: those `given` in place of those in the file. It may take for ever, because the file can
/// be a pipe.
pub(crate) async fn read(given: &[(String, String)], file: Option<&Path>) -> Result<Tags, Failure> {
    let (given, file) = (given.to_vec(), file.map(Path::to_owned));
    let read = spawn_blocking(move || collect(&given, file.as_deref())).await;
    read.map_err(|error| Failure::Running(error.to_string()))?
}

/// The tags as one line.
pub(crate) fn describe(tags: &Tags) -> String {
    let tags: Vec<String> = tags
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    match &tags[..] {
        [] => "no tags".to_owned(),
        tags => sanitize(&format!("tags {}", tags.join(" "))),
    }
}

/// Those of the file, and those of the command line in their place.
fn collect(given: &[(String, String)], file: Option<&Path>) -> Result<Tags, Failure> {
    let mut tags = Tags::new();
    if let Some(path) = file {
        let bad = |problem: &dyn std::fmt::Display| {
            Failure::Tags(format!("cannot use the tags in {path:?}: {problem}"))
        };
        let text = text_file::read(path).map_err(|error| bad(&error))?;
        tags = of_lines(&text).map_err(|problem| bad(&problem))?;
    }
    let mut from_line = Tags::new();
    for (key, value) in given {
        if from_line.insert(key.clone(), value.clone()).is_some() {
            return Err(Failure::Tags(format!("--tag {key} is there twice")));
        }
    }
    tags.extend(from_line);
    check_name_tag(&tags).map_err(Failure::Tags)?;
    let lengths = tags
        .iter()
        .map(|(key, value)| key.len() + value.len() + LENGTHS_BYTES);
    if lengths.sum::<usize>() + LENGTHS_BYTES > VALUE_BYTES_MAX {
        return Err(Failure::Tags(
            "all tags together may have 64 KiB".to_owned(),
        ));
    }
    Ok(tags)
}

/// A tag in a file, as shells, containers and Kubernetes have them: `export KEY="VALUE"`.
fn of_line(line: &str) -> Result<(String, String), String> {
    let (key, value) = parse_tag(line)?;
    let exported = key.strip_prefix("export").map(|rest| (rest, rest.trim()));
    let exported = exported.filter(|(rest, name)| rest.len() > name.len());
    let name = exported.map_or(&*key, |(_, name)| name);
    Ok((name.to_owned(), unquoted(&value).unwrap_or(value)))
}

/// The text in quotes, if there is nothing behind them but a comment.
fn unquoted(value: &str) -> Option<String> {
    let mut chars = value.chars();
    let quote = chars.next().filter(|first| matches!(first, '"' | '\''))?;
    let mut text = String::new();
    while let Some(char) = chars.next() {
        if char == quote {
            let rest = chars.as_str();
            let is_comment = rest.starts_with([' ', '\t']) && rest.trim_start().starts_with('#');
            return (rest.is_empty() || is_comment).then_some(text);
        }
        let is_escape = char == '\\' && quote == '"' && chars.as_str().starts_with(['"', '\\']);
        text.extend(if is_escape { chars.next() } else { Some(char) });
    }
    None
}

/// One tag a line. Blank lines and comments are skipped.
fn of_lines(text: &str) -> Result<Tags, String> {
    let is_blank = |char: char| char.is_whitespace() || char == '\u{feff}';
    let lines = text.lines().map(|line| line.trim_matches(is_blank));
    let mut tags = Tags::new();
    for (number, line) in (1..).zip(lines) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (key, value) = of_line(line).map_err(|error| format!("line {number}: {error}"))?;
        if tags.insert(key.clone(), value).is_some() {
            return Err(format!("line {number}: {key} is there twice"));
        }
    }
    Ok(tags)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(tags: &[(&str, &str)]) -> Tags {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        tags.iter().map(owned).collect()
    }

    #[test]
    fn tags_are_read_as_people_write_them() {
        let text = "\u{feff}# where we are\r\nzone = a\r\n\r\n  url=http://x/?a=b\nempty=\n";
        let expected = tags(&[("zone", "a"), ("url", "http://x/?a=b"), ("empty", "")]);
        assert_eq!(of_lines(text), Ok(expected));
        assert_eq!(of_lines(""), Ok(Tags::new()));
        let fault = of_lines("zone=a\nrack").expect_err("no value");
        assert_eq!(fault, "line 2: \"rack\" is not KEY=VALUE");
        let fault = of_lines("zone\t=a\rrack=7").expect_err("lines of an old system");
        assert_eq!(
            fault,
            "line 1: \"zone\\t=a\\rrack=7\" has a control character"
        );
        assert!(of_lines("a=1\na=2").is_err() && of_lines("=1").is_err());
    }

    #[test]
    fn tags_of_shells_and_containers_mean_the_same() {
        let text = r#"
            export zone="a"
            export	rack = '7 b'
            app.kubernetes.io/name="cache"
            note="he said \"no\" to C:\\temp\new" # yes
            empty=""
        "#;
        let expected = [
            ("zone", "a"),
            ("rack", "7 b"),
            ("app.kubernetes.io/name", "cache"),
            ("note", r#"he said "no" to C:\temp\new"#),
            ("empty", ""),
        ];
        assert_eq!(of_lines(text), Ok(tags(&expected)));
        let plain = [
            ("export", "1"),
            ("exported", "2"),
            ("disk", "3.5\""),
            ("both", "\"a\" or \"b\""),
            ("open", "\"a"),
        ];
        let lines = plain.map(|(key, value)| format!("{key}={value}\n"));
        assert_eq!(of_lines(&lines.concat()), Ok(tags(&plain)));
        assert!(of_lines("zone=a\nexport zone=b").is_err());
    }

    #[test]
    fn command_line_replaces_tags_of_the_file() {
        let path = std::env::temp_dir().join(format!("foca-agent-tags-{}", std::process::id()));
        std::fs::write(&path, "zone=a\nrack=7\n").expect("a file");
        let given = [("zone".to_owned(), "b".to_owned())];
        let collected = collect(&given, Some(&path));
        assert_eq!(
            collected.expect("valid"),
            tags(&[("rack", "7"), ("zone", "b")])
        );
        let twice = [given[0].clone(), given[0].clone()];
        assert!(collect(&twice, None).is_err());
        std::fs::remove_file(&path).expect("the file");
        assert!(collect(&[], Some(&path)).is_err());
    }
}
