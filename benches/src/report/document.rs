//! In-place replacement of marked sections in a Markdown document.

use super::{Section, name};

/// Returns `document` with the content between the section's markers replaced by `text`.
///
/// # Errors
///
/// Fails with a message that names the marker if one is missing.
pub fn insert(document: &str, section: Section, text: &str) -> Result<String, String> {
    let name = name(section);
    let [begin, end] = ["begin", "end"].map(|what| format!("<!-- {name} {what} -->"));
    let missing = |marker: &str| format!("missing marker {marker}");
    let (before, rest) = document.split_once(&begin).ok_or_else(|| missing(&begin))?;
    let (_, after) = rest.split_once(&end).ok_or_else(|| missing(&end))?;
    Ok(format!("{before}{begin}\n\n{text}\n\n{end}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCUMENT: &str = "a\n<!-- times begin -->\nold\n<!-- times end -->\nb\n";

    #[test]
    fn only_text_between_markers_is_replaced() {
        let once = insert(DOCUMENT, Section::Times, "new").expect("both markers");
        assert_eq!(
            once,
            "a\n<!-- times begin -->\n\nnew\n\n<!-- times end -->\nb\n"
        );
        assert_eq!(insert(&once, Section::Times, "new"), Ok(once.clone()));
    }

    #[test]
    fn missing_marker_is_named() {
        let error = insert(DOCUMENT, Section::Memory, "new");
        assert_eq!(
            error,
            Err("missing marker <!-- memory begin -->".to_owned())
        );
    }
}
