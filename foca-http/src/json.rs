//! JSON serialization that keeps untrusted strings from injecting terminal escapes or line breaks.

use std::io::{self, Write};

use foca_runtime::text::{escape_json, replace_controls};
use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::{CharEscape, Formatter};

/// Serializes `value` to one line of JSON like [`json`](crate::json), but without the trailing
/// newline.
#[must_use]
pub fn to_json(value: &(impl Serialize + ?Sized)) -> Vec<u8> {
    let mut text = Vec::new();
    // Cannot fail for this crate's types: map keys are strings, and the writer is a `Vec`.
    let _ = value.serialize(&mut Serializer::with_formatter(
        &mut text,
        SanitizingFormatter,
    ));
    text
}

/// A JSON formatter that replaces control characters except tab. Escaping them is not enough,
/// because tools such as `jq -r` unescape them.
struct SanitizingFormatter;

const REPLACEMENT: &[u8] = "\u{FFFD}".as_bytes();

/// The only ASCII control character that JSON allows unescaped.
const DELETE: u8 = 0x7F;

impl Formatter for SanitizingFormatter {
    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        // Fast path. Characters below U+0020 go through `write_char_escape` instead.
        if fragment.is_ascii() && !fragment.as_bytes().contains(&DELETE) {
            return writer.write_all(fragment.as_bytes());
        }
        writer.write_all(escape_json(&replace_controls(fragment, &[])).as_bytes())
    }

    fn write_char_escape<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        char: CharEscape,
    ) -> io::Result<()> {
        writer.write_all(match char {
            CharEscape::Quote => br#"\""#,
            CharEscape::ReverseSolidus => br"\\",
            CharEscape::Solidus => b"/",
            CharEscape::Tab => br"\t",
            CharEscape::Backspace
            | CharEscape::FormFeed
            | CharEscape::LineFeed
            | CharEscape::CarriageReturn
            | CharEscape::AsciiControl(_) => REPLACEMENT,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_replaced() {
        let text = "a\u{1b}[31m\u{9b}\u{7f}\n\r\0\tb \"\\/ ä";
        let expected = "\"a\u{FFFD}[31m\u{FFFD}\u{FFFD}\u{FFFD}\u{FFFD}\u{FFFD}\\tb \\\"\\\\/ ä\"";
        assert_eq!(String::from_utf8_lossy(&to_json(text)), expected);
    }

    #[test]
    fn bidi_characters_are_escaped_without_loss() {
        assert_eq!(to_json("a\u{202e}b"), br#""a\u202eb""#);
    }
}
