//! The rules for a tag.

use crate::member_names::parse_name;

/// Key of the tag that holds a member's name.
pub const NAME: &str = "name";

/// Parses `KEY=VALUE`.
pub fn parse_tag(text: &str) -> Result<(String, String), String> {
    let Some((key, value)) = text.split_once('=') else {
        return Err(format!("{text:?} is not KEY=VALUE"));
    };
    checked(key, value).map_err(|problem| format!("{text:?} {problem}"))
}

/// Trims and validates a tag's key and value, and returns them. An error is a phrase such as "has
/// no key", to which the caller adds the subject.
pub fn checked(key: &str, value: &str) -> Result<(String, String), String> {
    validate(key.trim(), value.trim())
}

/// Like [`checked`], without trimming.
pub fn validate(key: &str, value: &str) -> Result<(String, String), String> {
    if key.is_empty() {
        return Err("has no key".to_owned());
    }
    let is_bad = |char: char| char.is_control() && char != '\t';
    if key.contains(is_bad) || value.contains(is_bad) {
        return Err("has a control character".to_owned());
    }
    let value = if key == NAME && !value.is_empty() {
        parse_name(value).map_err(|problem| format!("sets the member's name: {problem}"))?
    } else {
        value.to_owned()
    };
    Ok((key.to_owned(), value))
}
