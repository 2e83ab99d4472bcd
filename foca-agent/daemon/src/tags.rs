//! Parsing of `KEY=VALUE` tags from the command line and the tags file.

use std::collections::BTreeMap;
use std::path::Path;

use foca_agent_api::reserved_names::SECRET_VARIABLE;
use foca_agent_api::tag::validate;
use foca_agent_os::error::Failure;
use foca_agent_os::hung_files::watch;
use foca_runtime_tokio::limits::VALUE_BYTES_MAX;
use foca_runtime_tokio::read_text_file;
use foca_runtime_tokio::text::sanitize;

use crate::near_miss::{has_invisible, has_variable, second_tag};
use crate::unblock::unblock;

/// The tags that an agent publishes as its metadata. An application can read them by using the same
/// type for its own metadata.
pub(crate) type Tags = BTreeMap<String, String>;

/// Size limit of a tags file.
const TAGS_FILE_BYTES_MAX: u64 = 64 * 1_024;

/// Returns the tags from the tags file merged with the `given` tags, which take precedence. May
/// never complete, because the file can be a pipe, and warns if it takes long.
pub async fn read(
    given: &[(String, String)],
    file: Option<&Path>,
    warn: impl FnMut(String),
) -> Result<Tags, Failure> {
    let given = given.to_vec();
    let file = file.map(Path::to_owned);
    let watched = file.clone();
    let read = unblock(move || {
        let mut warnings = Vec::new();
        (collect(&given, file.as_deref(), &mut warnings), warnings)
    });
    let (tags, warnings) = watch(watched.as_ref(), read)
        .await
        .map_err(|error| Failure::Running(error.to_string()))?;
    warnings.into_iter().for_each(warn);
    tags
}

/// Formats tags as one sanitized line.
pub fn describe(tags: &Tags) -> String {
    let tags: Vec<String> = tags
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    match &tags[..] {
        [] => "no tags".to_owned(),
        tags => sanitize(&format!("tags {}", tags.join(" "))),
    }
}

/// Returns the tags from the tags file merged with the `given` tags, which take precedence. Fails
/// if their total size exceeds the limit. May block.
fn collect(
    given: &[(String, String)],
    file: Option<&Path>,
    warnings: &mut Vec<String>,
) -> Result<Tags, Failure> {
    let mut tags = Tags::new();
    if let Some(path) = file {
        let bad = |problem: &dyn std::fmt::Display| {
            Failure::Tags(format!("cannot use the tags in {path:?}: {problem}"))
        };
        let text = read_text_file(path, TAGS_FILE_BYTES_MAX).map_err(|error| bad(&error))?;
        let report = |warning| warnings.push(format!("the tags in {path:?}, {warning}"));
        tags = parse_file(&text, report).map_err(|problem| bad(&problem))?;
    }
    let mut from_args = Tags::new();
    for (key, value) in given {
        if from_args.insert(key.clone(), value.clone()).is_some() {
            return Err(Failure::Tags(format!("--tag {key} is there twice")));
        }
    }
    tags.extend(from_args);

    // Only the node knows the exact size, so reject only what cannot fit. Each length prefix takes
    // at least a byte.
    let sizes = tags.iter().map(|(key, value)| key.len() + value.len() + 2);
    if sizes.sum::<usize>() > VALUE_BYTES_MAX {
        return Err(Failure::Tags(
            "the tags exceed the total limit of 64 KiB".to_owned(),
        ));
    }
    Ok(tags)
}

/// Parses a line as shells, `.env` files and Kubernetes write it: `export KEY="VALUE" # comment`.
fn parse_line(line: &str, mut warn: impl FnMut(String)) -> Result<(String, String), String> {
    let Some((left, right)) = line.split_once('=') else {
        return Err(if starts_json_object(line) {
            "this is JSON, as in serf's tags file: write one KEY=VALUE per line".to_owned()
        } else {
            // Not quoted, because that is what a secret file passed by mistake looks like.
            "this is not KEY=VALUE".to_owned()
        });
    };
    let key = match left.trim().split_once(char::is_whitespace) {
        Some(("export", key)) => key.trim(),
        _ => left.trim(),
    };

    let value = right.trim();
    let quoted = unquote(value);
    let quote = value.chars().next().filter(|_| quoted.is_some());
    let value = match (quoted, comment_start(right)) {
        (Some(text), _) => text,
        (None, None) => value.to_owned(),
        (None, Some(start)) => {
            let (before, comment) = right.split_at(start);
            let is_spaced = left.ends_with(char::is_whitespace);
            strip_comment(key, before.trim(), comment, is_spaced, &mut warn)?.to_owned()
        }
    };

    let tag = validate(key, &value).map_err(|problem| format!("{line:?} {problem}"))?;
    if let Some(warning) = near_miss(key, &value, quote) {
        warn(warning);
    }
    Ok(tag)
}

/// Returns an unquoted value, given what looks like a `comment` and the text `before` it.
/// `is_spaced` is whether a space precedes the `=`, which no shell allows.
fn strip_comment<'a>(
    key: &str,
    before: &'a str,
    comment: &'a str,
    is_spaced: bool,
    mut warn: impl FnMut(String),
) -> Result<&'a str, String> {
    let is_word = comment[1..].starts_with(|char: char| !char.is_whitespace() && char != '#');
    let may_be_value = is_word && before.is_empty();

    // `color = #fff`
    if may_be_value && is_spaced {
        let end = comment_start(comment).unwrap_or(comment.len());
        return Ok(comment[..end].trim());
    }
    if may_be_value || before.starts_with(['"', '\'']) {
        return Err(format!(
            "{comment:?} may be a comment or part of {key}: put the whole value in quotes"
        ));
    }

    if is_word {
        warn(format!(
            "{comment:?} is read as a comment: quote the value of {key} to keep it"
        ));
    }
    Ok(before)
}

/// Returns a warning if a tag looks like the syntax of another file format. `quote` is the character
/// that its value was quoted with.
fn near_miss(key: &str, value: &str, quote: Option<char>) -> Option<String> {
    let is_word = key.starts_with(|char: char| char.is_alphanumeric() || char == '_')
        && !key.contains(char::is_whitespace);
    Some(if has_invisible(key) || has_invisible(value) {
        format!("{key:?} or its value {value:?} has an invisible character: type it again")
    } else if !is_word {
        format!("{key:?} is read as a key: write KEY=VALUE, or start a comment with #")
    } else if quote != Some('\'') && has_variable(value) {
        format!(
            "{value:?} is taken literally, because the agent expands no variables: let a shell \
             expand it in --tag, or put it in single quotes to keep it"
        )
    } else if quote.is_some() {
        return None;
    } else if let Some(word) = second_tag(value) {
        format!(
            "{word:?} is read as part of {key}: put each tag on its own line, or quote the value"
        )
    } else if value.starts_with(['"', '\'', '“', '„', '‘']) || value.ends_with([',', ';']) {
        format!("{value:?} is read with its punctuation: remove that, or quote the whole value")
    } else {
        return None;
    })
}

fn starts_json_object(line: &str) -> bool {
    let rest = line.strip_prefix('{').map(str::trim_start);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['"', '}']))
}

/// Returns the offset of the first `#` that follows whitespace.
fn comment_start(text: &str) -> Option<usize> {
    let mut offsets = text.match_indices('#').map(|(offset, _)| offset);
    offsets.find(|offset| text[..*offset].ends_with(char::is_whitespace))
}

/// Returns the text inside a quoted value. Returns `None` if the value is not quoted, or if text
/// other than a comment follows the closing quote.
fn unquote(value: &str) -> Option<String> {
    let mut chars = value.chars();
    let quote = chars.next().filter(|first| matches!(first, '"' | '\''))?;
    let mut text = String::new();
    while let Some(char) = chars.next() {
        if char == quote {
            let rest = chars.as_str();
            let is_comment =
                rest.starts_with(char::is_whitespace) && rest.trim_start().starts_with('#');
            return (rest.is_empty() || is_comment).then_some(text);
        }
        let is_escape = char == '\\' && quote == '"' && chars.as_str().starts_with(['"', '\\']);
        text.extend(if is_escape { chars.next() } else { Some(char) });
    }
    None
}

/// Returns the text that a line assigns to the secret's variable, in the syntax of any file format.
fn assigned_secret(line: &str) -> Option<&str> {
    let code = &line[..comment_start(line).unwrap_or(line.len())];
    // Pasted text can have no-break spaces, zero-width characters and typographic quotes.
    let is_filler = |char: char| matches!(char, ' ' | '\t' | '"' | '\'') || !char.is_ascii();
    code.match_indices(SECRET_VARIABLE).find_map(|(offset, _)| {
        let rest = line[offset + SECRET_VARIABLE.len()..].trim_start_matches(is_filler);
        rest.strip_prefix(['=', ':']).map(str::trim_start)
    })
}

/// Parses a tags file, which has one tag per line. Lines may end in LF, CR LF or CR. Blank lines
/// and comments are skipped.
fn parse_file(text: &str, mut warn: impl FnMut(String)) -> Result<Tags, String> {
    let is_blank = |char: char| char.is_whitespace() || char == '\u{feff}';
    let lines = text
        .lines()
        .flat_map(|line| line.split('\r'))
        .map(|line| line.trim_matches(is_blank));

    let mut tags = Tags::new();
    for (number, line) in (1..).zip(lines) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let locate = |problem| format!("line {number}: {problem}");

        // Checked first, because the messages about other lines quote them.
        if let Some(secret) = assigned_secret(line) {
            if secret.starts_with(['"', '\'']) && !secret[1..].contains(&secret[..1]) {
                return Err(locate(format!(
                    "{SECRET_VARIABLE} has no closing quote on this line: move it to another file"
                )));
            }
            warn(locate(format!(
                "this line is omitted because it sets {SECRET_VARIABLE}, but every other line \
                 is public: move the secret to another file"
            )));
            continue;
        }

        let (key, value) = parse_line(line, |warning| warn(locate(warning))).map_err(locate)?;
        if tags.insert(key.clone(), value).is_some() {
            return Err(format!("line {number}: {key} is there twice"));
        }
    }
    Ok(tags)
}

#[cfg(test)]
mod tests {
    use foca_agent_api::tag::{checked, parse_tag};
    use foca_agent_support::test_input::Generator;

    use super::*;

    fn parse(text: &str) -> Result<Tags, String> {
        parse_file(text, drop)
    }

    fn tags(tags: &[(&str, &str)]) -> Tags {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        tags.iter().map(owned).collect()
    }

    #[test]
    fn blank_lines_comments_and_line_endings_are_accepted() {
        let text = "\u{feff}# where we are\r\nzone = a\r\n\r\n  url=http://x/?a=b\nempty=\n";
        let expected = tags(&[("zone", "a"), ("url", "http://x/?a=b"), ("empty", "")]);
        assert_eq!(parse(text), Ok(expected));
        assert_eq!(parse(""), Ok(Tags::new()));
        let error = parse("zone=a\nrack").expect_err("no value");
        assert_eq!(error, "line 2: this is not KEY=VALUE");
        let expected = tags(&[("zone", "a"), ("rack", "7")]);
        assert_eq!(parse("# host\rzone\t=a\rrack=7\r"), Ok(expected));
        let error = parse("zone=a\u{c}rack=7").expect_err("a form feed");
        assert!(error.ends_with("has a control character"), "{error}");
        assert!(parse("a=1\na=2").is_err() && parse("=1").is_err());
    }

    #[test]
    fn shell_and_container_syntax_is_accepted() {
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
        assert_eq!(parse(text), Ok(tags(&expected)));
        let plain = [
            ("export", "1"),
            ("exported", "2"),
            ("disk", "3.5\""),
            ("both", "\"a\" or \"b\""),
            ("open", "\"a"),
        ];
        let lines = plain.map(|(key, value)| format!("{key}={value}\n"));
        assert_eq!(parse(&lines.concat()), Ok(tags(&plain)));
        assert!(parse("zone=a\nexport zone=b").is_err());
    }

    #[test]
    fn command_line_replaces_tags_of_the_file() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("tags");
        std::fs::write(&path, "zone=a\nrack=7\n").expect("a file");
        let given = [("zone".to_owned(), "b".to_owned())];
        let collected = collect(&given, Some(&path), &mut Vec::new());
        assert_eq!(
            collected.expect("valid"),
            tags(&[("rack", "7"), ("zone", "b")])
        );
        let twice = [given[0].clone(), given[0].clone()];
        assert!(collect(&twice, None, &mut Vec::new()).is_err());
        std::fs::remove_file(&path).expect("the file");
        assert!(collect(&[], Some(&path), &mut Vec::new()).is_err());
    }

    #[test]
    fn secret_is_neither_a_tag_nor_shown() {
        for line in [
            "FOCA_SECRET=hunter2",
            "export FOCA_SECRET = 'hunter2 # x' # ours",
            "declare -x FOCA_SECRET=\"hunter2\"",
            "FOCA_SECRET= #hunter2",
            "FOCA_SECRET=hunter2\u{200b},",
            "FOCA_SECRET: hunter2",
            "FOCA_SECRET\u{a0}= hunter2",
            "FOCA_SECRET\u{200b}\u{202f}=hunter2",
            "“FOCA_SECRET”=hunter2",
            "Environment=FOCA_SECRET=hunter2",
        ] {
            let mut warnings = String::new();
            let parsed = parse_file(&format!("{line}\nzone=a"), |text| warnings += &text);
            assert_eq!(parsed, Ok(tags(&[("zone", "a")])), "{line}");
            assert!(
                warnings.ends_with("to another file") && !warnings.contains("hunter2"),
                "{warnings}"
            );
        }
        let error = parse("FOCA_SECRET=\"hunter2\nhunter3\"").expect_err("two lines");
        assert!(
            error.contains("FOCA_SECRET") && !error.contains("hunter"),
            "{error}"
        );
        let public = "FOCA_SECRET_FILE=/run/key\nzone=a # no FOCA_SECRET= here";
        let parsed = parse_file(public, |warning| panic!("{warning}"));
        assert_eq!(
            parsed,
            Ok(tags(&[("FOCA_SECRET_FILE", "/run/key"), ("zone", "a")]))
        );
    }

    #[test]
    fn comments_follow_whitespace() {
        for (line, value, warns) in [
            ("a=web # front", "web", false),
            ("a=web\t## it's \"front\"", "web", false),
            ("a=build #5", "build", true),
            ("a= # unset", "", false),
            ("a=#fff", "#fff", false),
            ("a=#fff # white", "#fff", false),
            ("a = #fff # white", "#fff", false),
            ("a=http://x/#top", "http://x/#top", false),
            ("a=\"x # y\" # z", "x # y", false),
        ] {
            let mut warned = false;
            let parsed = parse_file(line, |_| warned = true);
            assert_eq!(
                (parsed, warned),
                (Ok(tags(&[("a", value)])), warns),
                "{line}"
            );
        }
        for line in ["a= #fff", "a=\"x # y"] {
            let error = parse(line).expect_err(line);
            assert!(
                error.ends_with("part of a: put the whole value in quotes"),
                "{error}"
            );
        }
    }

    #[test]
    fn two_tags_on_one_line_cause_a_warning() {
        for (line, warns) in [
            ("role=db zone=a", true),
            ("role='db zone=a'", false),
            ("role=db # zone=a", false),
            ("url=http://x/?a=b", false),
        ] {
            let mut warned = false;
            parse_file(line, |_| warned = true).expect(line);
            assert_eq!(warned, warns, "{line}");
        }
    }

    #[test]
    fn name_tag_obeys_the_rules_of_names() {
        for line in [
            "name=a b",
            " name = a=b",
            "export name=\"a b\"",
            "name=a\u{202e}",
        ] {
            assert!(parse(line).expect_err(line).contains("name: "), "{line}");
        }
        assert!(parse_tag("name=a b").is_err() && checked(" name", "a b").is_err());
        assert_eq!(parse("name='db1' # ours"), Ok(tags(&[("name", "db1")])));
        assert_eq!(parse("name=' db1'"), Ok(tags(&[("name", "db1")])));
        assert_eq!(parse("name="), Ok(tags(&[("name", "")])));
    }

    #[test]
    fn generated_files_round_trip_and_corrupt_ones_do_not_panic() {
        for seed in 0..300 {
            let mut random = Generator::new(seed);
            let expected: Tags = (0..3).map(|n| (format!("k{n}"), random.value())).collect();
            let mut text = "# tags\n".to_owned();
            for (key, value) in &expected {
                let export = random.pick(&["", "export "]);
                let equals = random.pick(&["=", " = "]);
                let comment = random.pick(&["", " # it's \"x\""]);
                text += &if value.contains(['#', '"', '\'']) {
                    format!("{export}{key}{equals}{value:?}{comment}\n")
                } else {
                    format!("{export}{key}{equals}{value}{comment}\n")
                };
            }
            let saved = random.save_and_read(&text);
            assert_eq!(parse(&saved), Ok(expected), "seed {seed}: {saved:?}");
            if let Err(error) = parse(&random.corrupt(&text)) {
                assert!(error.starts_with("line "), "seed {seed}: {error}");
            }
        }
    }

    #[test]
    fn syntax_of_other_formats_causes_a_warning() {
        for (line, expected) in [
            ("; zone=a", "is read as a key"),
            ("//zone=a", "is read as a key"),
            ("declare -x role=\"db\"", "is read as a key"),
            ("\"role\"=\"db\"", "is read as a key"),
            ("role=\"db\",", "with its punctuation"),
            ("role=“db”", "with its punctuation"),
            ("role=db;", "with its punctuation"),
            ("role=db,zone=a", "on its own line"),
            ("role=db;zone=a", "on its own line"),
            ("zone=${ZONE}", "expands no variables"),
            ("zone=\"$ZONE\"", "expands no variables"),
            ("zone=a\u{200b}", "invisible character"),
        ] {
            let mut warnings = String::new();
            parse_file(line, |warning| warnings += &warning).expect(line);
            assert!(warnings.contains(expected), "{line}: {warnings}");
        }
        let clean = "ports=80,443\ndn=\"cn=a,dc=b\"\nshell='$HOME'\nprice=$5\nk8s.io/größe=3.5\"";
        parse_file(clean, |warning| panic!("{warning}")).expect("valid");
    }
}
