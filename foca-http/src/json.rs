//! JSON in which no text of other members steers a terminal or begins a line.

use std::io::{self, Write};

use foca_runtime::text::{escape_json, replace_controls};
use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::{CharEscape, Formatter};

/// A value as [`json`](crate::json) answers with it: in one line, here without its end.
#[must_use]
pub fn to_json(value: &(impl Serialize + ?Sized)) -> Vec<u8> {
    let mut text = Vec::new();
    // What this crate writes has text as keys, and writing to memory cannot fail.
    let _ = value.serialize(&mut Serializer::with_formatter(&mut text, Visible));
    text
}

/// Programs such as `jq -r` undo escapes. So control characters are replaced, all but the tab.
struct Visible;

const REPLACEMENT: &[u8] = "\u{FFFD}".as_bytes();

/// The only control character of ASCII that JSON can have as it is.
const DELETE: u8 = 0x7F;

impl Formatter for Visible {
    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        // Those below the space come as escapes, and most text has no others.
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
