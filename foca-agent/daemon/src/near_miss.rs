//! Detection of values that are valid, but probably not what the operator meant.

use foca_runtime_tokio::text::sanitize_lines;

/// Returns whether `text` looks as if it had a variable of a shell, a service manager or a template.
pub(crate) fn has_variable(text: &str) -> bool {
    let is_name = |rest: &str| rest.starts_with(|char: char| char.is_ascii_uppercase());
    ["${", "$(", "{{"].iter().any(|open| text.contains(open))
        || text.split('$').skip(1).any(is_name)
        || text.strip_prefix('%').is_some_and(is_name)
}

/// Returns whether `text` has a zero-width character or an unusual space, as pasted text may.
pub(crate) fn has_invisible(text: &str) -> bool {
    text.contains(|char: char| char.is_whitespace() && !char.is_ascii())
        || !text.is_ascii() && sanitize_lines(text) != text
}

/// Returns the first part of a tag's value that looks like another tag.
pub(crate) fn second_tag(value: &str) -> Option<&str> {
    let words = value.split(|char: char| char.is_whitespace() || ",;".contains(char));
    let is_tag = |word: &&str| word.find('=').is_some_and(|offset| offset > 0);
    words.skip(1).find(is_tag)
}
