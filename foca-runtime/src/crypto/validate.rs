//! Detection of common mistakes in secrets, such as a file path, an unexpanded variable or a
//! truncated key.
//!
//! Such a line would work as a passphrase, but would be guessable or lock the node out of its
//! cluster.

use crate::crypto::error::SecretError;

/// Number of hexadecimal digits in a key.
const KEY_DIGITS: usize = 64;

/// The line lengths at which `openssl` and `base64` wrap their output.
const BASE64_WIDTHS: [usize; 2] = [64, 76];

/// Returns an error if `line` looks like a mistake rather than a passphrase.
pub(crate) fn detect_mistake(line: &str) -> Option<SecretError> {
    if let Some(error) = decorated_key(line) {
        return Some(error);
    }
    let bare = line.trim_matches(['"', '\'']);
    if is_variable(bare) || is_setting(bare) || is_path_or_url(bare) {
        return Some(SecretError::Reference);
    }
    if !is_damaged_key(line) {
        return None;
    }
    let mut chars = (1..).zip(line.chars());
    let wrong = chars.find(|(_, char)| !char.is_ascii_hexdigit());
    Some(match wrong {
        Some((place, char)) if line.chars().count() == KEY_DIGITS => {
            SecretError::NoDigit { char, place }
        }
        _ => SecretError::Damaged(line.len()),
    })
}

/// Recognises an intact key in quotes or followed by a comment.
fn decorated_key(line: &str) -> Option<SecretError> {
    let unquoted = line.trim_start_matches(['"', '\'', '`', '“', '„', '‘']);
    let (digits, rest) = unquoted.split_at_checked(KEY_DIGITS)?;
    if !is_hex(digits) || rest.starts_with(|char: char| char.is_ascii_hexdigit()) {
        return None;
    }
    if unquoted.len() < line.len() {
        return Some(SecretError::Quoted);
    }
    let is_comment = |mark: &&str| rest.trim_start().starts_with(*mark);
    ["#", ";", "//"]
        .iter()
        .any(is_comment)
        .then_some(SecretError::TrailingComment)
}

/// Returns whether consecutive lines add up to one hexadecimal key that was split by line breaks.
pub(crate) fn has_wrapped_key<'a>(lines: impl Iterator<Item = &'a str>) -> bool {
    // Running digit counts, one for each line at which the key could start.
    let mut digits: Vec<usize> = Vec::new();
    for line in lines.filter(|line| !line.is_empty()) {
        if line.len() >= KEY_DIGITS || !is_hex(line) {
            digits.clear();
            continue;
        }
        digits.push(0);
        digits.iter_mut().for_each(|sum| *sum += line.len());
        if digits.contains(&KEY_DIGITS) {
            return true;
        }
        digits.retain(|sum| *sum < KEY_DIGITS);
    }
    false
}

/// Returns whether `next` looks like the continuation of a base64 value that fills `line`.
pub(crate) fn is_wrapped_base64(line: &str, next: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(&byte);
    let is_base64 = |text: &str| text.bytes().all(is_digit) && !is_hex(text);
    BASE64_WIDTHS.contains(&line.len())
        && next.len() <= line.len()
        && is_base64(line)
        && is_base64(next.trim_end_matches('='))
}

/// Returns whether `line` is the first or last line of a PEM file, which is the same in all of them.
pub(crate) fn is_pem_header(line: &str) -> bool {
    let label = line.trim_matches(['-', ' ']);
    // A whole file on one line has the key between its headers.
    line.starts_with("----")
        && (label.starts_with("BEGIN ") || label.starts_with("END "))
        && !label.contains("--")
}

/// Returns whether `text` looks like a JSON list of strings.
pub(crate) fn is_json_list(text: &str) -> bool {
    let text = text.trim_start_matches('\u{feff}').trim();
    let items = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    items
        .map(str::trim)
        .is_some_and(|items| items.starts_with('"') && items.ends_with('"'))
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns whether `line` is almost all hexadecimal digits, ignoring separators, or contains a key.
fn is_damaged_key(line: &str) -> bool {
    let is_between = |char: &char| char.is_whitespace() || *char == ':';
    let chars = line.chars().filter(|char| !is_between(char));
    let digits = chars.clone().filter(char::is_ascii_hexdigit).count();
    let count = chars.count();
    let mut parts = line.as_bytes().windows(KEY_DIGITS);
    count >= 40 && digits * 10 >= count * 9
        || parts.any(|part| part.iter().all(u8::is_ascii_hexdigit))
}

/// Returns whether `text` is an unexpanded `${NAME}`, `$NAME`, `$(COMMAND)`, `{{ NAME }}` or
/// `<NAME>`.
fn is_variable(text: &str) -> bool {
    let is_name = |name: &str| {
        name.bytes()
            .all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
    };
    let brackets = [("${", "}"), ("$(", ")"), ("{{", "}}"), ("<", ">")];
    text.strip_prefix('$').is_some_and(is_name)
        || brackets
            .iter()
            .any(|(open, close)| text.starts_with(open) && text.ends_with(close))
}

/// Returns whether `text` is `NAME=VALUE` or `NAME: VALUE`, where the name contains "secret".
fn is_setting(text: &str) -> bool {
    let text = text.strip_prefix("export ").unwrap_or(text);
    let Some((name, value)) = text.split_once(['=', ':']) else {
        return false;
    };
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let mut words = name.as_bytes().windows(6);
    name.trim_end().bytes().all(is_name)
        && words.any(|word| word.eq_ignore_ascii_case(b"secret"))
        && !value.trim().is_empty()
}

/// Returns whether `text` looks like a file path or URL.
fn is_path_or_url(text: &str) -> bool {
    let is_scheme =
        |name: &str| name.len() == 1 || name.bytes().all(|byte| byte.is_ascii_lowercase());
    let is_address = text
        .split_once(':')
        .is_some_and(|(scheme, rest)| is_scheme(scheme) && rest.starts_with(['/', '\\']));
    let is_relative = ["./", "../", "~/", ".\\", "..\\", "\\\\"]
        .iter()
        .any(|begin| text.starts_with(begin));
    let is_file_name = [".txt", ".key", ".env", ".pem", ".secret"]
        .iter()
        .any(|end| text.ends_with(end) && !text.contains(char::is_whitespace));
    let is_in_paths = |char: char| char.is_alphanumeric() || "/._-@ ".contains(char);
    is_address
        || is_relative
        || is_file_name
        || text.starts_with('/') && text.chars().all(is_in_paths) && !is_base64(text)
}

/// Returns whether `text` looks like random bytes in Base64, which can start with a slash.
fn is_base64(text: &str) -> bool {
    let has = |is_kind: fn(&u8) -> bool| text.as_bytes().iter().any(is_kind);
    text.len().is_multiple_of(4)
        && !has(|byte| !byte.is_ascii_alphanumeric() && *byte != b'/')
        && has(u8::is_ascii_uppercase)
        && has(u8::is_ascii_lowercase)
        && has(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

    #[test]
    fn references_to_a_secret_are_rejected() {
        for text in [
            "/run/secrets/foca-secret",
            "/etc/foca/secret",
            "/run/credentials/foca-agent@a.service/foca-secret",
            "file:/run/secrets/foca",
            "file:///run/secrets/foca",
            "https://vault.example/v1/secret",
            "C:\\foca\\secret.txt",
            "C:/foca/secret.txt",
            "C:\\foca\\secret",
            // Each lacks one trait of Base64.
            "/run/secrets/v12",
            "/RUN/SECRETS/V12",
            "/Vault/Key/Alpha",
            "/Vault/Key/Key.1",
            "/Vault/Key/Alpha1",
            "./secrets/foca",
            "secrets/foca.txt",
            "~/foca/secret.txt",
            "${FOCA_SECRET}",
            "${FOCA_SECRET:-none}",
            "$FOCA_SECRET",
            "$(cat secret.txt)",
            "{{ foca_secret }}",
            "<the secret of the cluster>",
            "FOCA_SECRET=correct horse battery staple",
            "export FOCA_SECRET='correct horse battery staple'",
            "foca-secret: correct horse battery staple",
            "\"/run/secrets/foca-secret\"",
        ] {
            assert_eq!(detect_mistake(text), Some(SecretError::Reference), "{text}");
        }
        for setting in [format!("FOCA_SECRET=\"{KEY}\""), format!("secret = {KEY}")] {
            assert_eq!(
                detect_mistake(&setting),
                Some(SecretError::Reference),
                "{setting}"
            );
        }
    }

    #[test]
    fn passphrases_may_look_strange() {
        for text in [
            "correct horse battery staple",
            "correct horse: battery/staple",
            "correct:horse battery staple",
            "Correct:/horse battery staple",
            "<3 correct horse battery staple",
            "correct horse battery staple ->",
            "'Twas a correct horse, and a battery, and a staple, and then many more words",
            // Typical output of password generators.
            "/3fjQ8mzT1xW5vKc9LrB2nYpH7sDgEa4",
            "/3fjQ8mzT1xW5vKc9LrB2nYpH7sDgEa4u6oZi0Xtq1k=",
            "/x7&Kq!m2$Vp",
            "$ecretPassw0rd",
            "550e8400-e29b-41d4-a716-446655440000",
            &KEY[..32],
            // Just too short, and with just too few digits, to be a damaged key.
            &KEY[..39],
            &format!("{}vwxyz", &KEY[..35]),
        ] {
            assert_eq!(detect_mistake(text), None, "{text}");
        }
    }

    #[test]
    fn damaged_keys_are_rejected() {
        let grouped: Vec<&str> = (0..32).map(|place| &KEY[place * 2..][..2]).collect();
        for damaged in [
            format!("{KEY}{KEY}"),
            KEY[1..].to_owned(),
            KEY[..40].to_owned(),
            format!("{}wxyz", &KEY[..36]),
            format!("'{KEY}0'"),
            format!("0x{KEY}"),
            format!("the key is {KEY}, they say"),
            grouped.join(" "),
            grouped.join(":"),
        ] {
            let expected = Some(SecretError::Damaged(damaged.len()));
            assert_eq!(detect_mistake(&damaged), expected, "{damaged}");
        }
        let expected = SecretError::NoDigit {
            char: 'O',
            place: 3,
        };
        assert_eq!(detect_mistake(&KEY.replacen("01", "O1", 1)), Some(expected));
    }

    #[test]
    fn key_in_several_lines_is_recognised() {
        let is_wrapped = |text: &str| has_wrapped_key(text.lines());
        for width in [16, 20, 32, 39, 60, 63] {
            let lines: Vec<&str> = (0..KEY_DIGITS)
                .step_by(width)
                .map(|start| &KEY[start..KEY_DIGITS.min(start + width)])
                .collect();
            assert!(is_wrapped(&lines.join("\n")), "{width}");
            let among_others = format!("correct horse\nabc\n{}\n{KEY}", lines.join("\n\n"));
            assert!(is_wrapped(&among_others), "{width}");
        }
        let (one, other) = KEY.split_at(32);
        assert!(!is_wrapped(&format!("{one}\n# the old one\n{other}")));
        assert!(!is_wrapped(&format!("{KEY}\n{KEY}\n{one}")));
    }

    #[test]
    fn quotes_and_comments_are_named_as_the_cause() {
        for (line, expected) in [
            (format!("\"{KEY}\""), SecretError::Quoted),
            (format!("'{KEY}' # prod"), SecretError::Quoted),
            (format!("“{KEY}”"), SecretError::Quoted),
            (format!("{KEY} # prod"), SecretError::TrailingComment),
            (format!("{KEY}#prod.key"), SecretError::TrailingComment),
            (format!("{KEY}\t; prod"), SecretError::TrailingComment),
        ] {
            assert_eq!(detect_mistake(&line), Some(expected), "{line}");
        }
    }
}
