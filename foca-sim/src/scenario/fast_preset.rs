//! The `fast` preset in scenarios.
//!
//! [`Preset`](super::Preset) is public and exhaustive, so it cannot gain a variant. `preset =
//! "fast"` is therefore stored as the `lan` preset plus the entry `preset = "fast"` in `settings`.

use serde::Deserialize;
use toml::{Spanned, Table, Value};

pub(super) const PRESET: &str = "preset";
const FAST: &str = "fast";

/// Returns whether a scenario's `settings` select the preset.
pub(super) fn is_selected(settings: &Table) -> bool {
    settings.get(PRESET).and_then(Value::as_str) == Some(FAST)
}

pub(super) fn select(settings: &mut Table) {
    settings.insert(PRESET.to_owned(), FAST.into());
}

/// Returns the text of a scenario with `lan` in place of `fast`, or `None` if it has another
/// preset. Editing the text keeps the line numbers in error messages.
pub(super) fn replace_in(text: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Head {
        preset: Spanned<String>,
    }

    let Head { preset } = toml::from_str(text).ok()?;
    let mut text = text.to_owned();
    text.replace_range(preset.span(), "'lan'");
    (preset.get_ref() == FAST).then_some(text)
}

/// Applies a new `preset` to a serialized scenario's `settings`, and returns the value to store.
pub(super) fn on_change(settings: &mut Table, preset: Value) -> Value {
    if preset.as_str() == Some(FAST) {
        select(settings);
        return "lan".into();
    }
    settings.remove(PRESET);
    preset
}
