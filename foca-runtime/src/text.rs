//! Sanitising of untrusted text: names, tags, payloads and responses that peers choose.
//!
//! Views and events hold such text exactly as it arrived. Pass it through [`sanitize`] before it
//! reaches a terminal or a log.
//!
//! ```
//! use foca_runtime::text::sanitize;
//!
//! assert_eq!(sanitize("db\u{202e}1\n"), "db\u{fffd}1\u{fffd}");
//! ```

use std::borrow::Cow;
use std::char::REPLACEMENT_CHARACTER;

/// Replaces control, bidirectional and zero-width characters with U+FFFD. The result is one line.
///
/// Joiners and variation selectors are kept after a non-ASCII character, because emoji and scripts
/// such as Persian are spelt with them.
#[must_use]
pub fn sanitize(text: &str) -> String {
    replace_invisible(&replace_controls(text, &[]))
}

/// Like [`sanitize`], but keeps tabs and line breaks. CR LF becomes LF.
#[must_use]
pub fn sanitize_lines(text: &str) -> String {
    let text = text.replace("\r\n", "\n");
    replace_invisible(&replace_controls(&text, &['\n', '\t']))
}

/// Replaces only control characters, except those in `keep`. Meant for machine-read output.
#[must_use]
pub fn replace_controls<'a>(text: &'a str, keep: &[char]) -> Cow<'a, str> {
    let is_replaced = |char: char| char.is_control() && !keep.contains(&char);
    if text.contains(is_replaced) {
        text.replace(is_replaced, "\u{fffd}").into()
    } else {
        text.into()
    }
}

/// Rewrites bidirectional and zero-width characters in serialised JSON as `\u` escapes, so that it
/// is safe to print and still decodes to the same value.
#[must_use]
pub fn escape_json(json: &str) -> Cow<'_, str> {
    if !json.contains(is_invisible) {
        return json.into();
    }
    let mut escaped = String::with_capacity(json.len());
    for char in json.chars() {
        if is_invisible(char) {
            let mut units = [0; 2];
            let units = char.encode_utf16(&mut units).iter();
            escaped.extend(units.map(|unit| format!("\\u{unit:04x}")));
        } else {
            escaped.push(char);
        }
    }
    escaped.into()
}

fn replace_invisible(text: &str) -> String {
    let mut previous = ' ';
    text.chars()
        .map(|char| {
            let is_joiner = matches!(char, '\u{200c}' | '\u{200d}' | '\u{fe0e}' | '\u{fe0f}');
            let is_spelling =
                is_joiner && !previous.is_ascii() && previous != REPLACEMENT_CHARACTER;
            previous = if is_invisible(char) && !is_spelling {
                REPLACEMENT_CHARACTER
            } else {
                char
            };
            previous
        })
        .collect()
}

/// Matches Unicode's `Default_Ignorable_Code_Point`, which includes all bidirectional controls, and
/// the line and paragraph separators. The dashboard of `foca-http` applies the same rule in
/// JavaScript.
const fn is_invisible(char: char) -> bool {
    matches!(
        char,
        '\u{ad}'
            | '\u{34f}'
            | '\u{61c}'
            | '\u{115f}'..='\u{1160}'
            | '\u{17b4}'..='\u{17b5}'
            | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{3164}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
            | '\u{ffa0}'
            | '\u{fff0}'..='\u{fff8}'
            | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}'
            | '\u{e0000}'..='\u{e0fff}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HIDDEN: &str = "\u{202e}\u{2066}\u{200f}\u{61c}\u{200b}\u{200d}\u{feff}\u{2028}\u{e0041}";

    #[test]
    fn control_bidi_and_zero_width_characters_are_replaced() {
        for char in HIDDEN.chars().chain("\u{1b}\u{9b}\u{7f}\r\0".chars()) {
            let text = format!("a{char}b");
            assert_eq!(sanitize(&text), "a\u{fffd}b", "{char:?}");
            assert_eq!(sanitize_lines(&text), "a\u{fffd}b", "{char:?}");
        }
        assert_eq!(sanitize("a\tb\n"), "a\u{fffd}b\u{fffd}");
        assert_eq!(sanitize("\u{202e}\u{200d}"), "\u{fffd}\u{fffd}");
        assert_eq!(sanitize_lines("a\tb\r\nc\n"), "a\tb\nc\n");
    }

    #[test]
    fn scripts_and_emoji_are_kept() {
        for text in [
            "zürich",
            "東京",
            "שלום",
            "می\u{200c}رود",
            "❤\u{fe0f}\u{200d}🔥",
        ] {
            assert_eq!(sanitize(text), text);
        }
    }

    #[test]
    fn json_is_escaped_as_utf16() {
        let escaped = escape_json("\"é\u{202e}\u{e0041}\"");
        assert_eq!(escaped, r#""é\u202e\udb40\udc41""#);
    }
}
