//! Numbers and tags for people.

use std::collections::BTreeMap;

/// Such as `6 times`.
pub(crate) fn times(number: u64) -> String {
    match number {
        1 => "once".to_owned(),
        number => format!("{number} times"),
    }
}

/// Tags in one line, without the name.
pub(crate) fn tags(tags: &BTreeMap<String, String>) -> String {
    let others = tags.iter().filter(|(key, _)| *key != "name");
    let others: Vec<String> = others
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    others.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_words() {
        assert_eq!([times(1), times(2)], ["once", "2 times"]);
    }
}
