//! Human-readable formatting of counts and tags.

use std::collections::BTreeMap;

/// Formats a count as `once` or, for example, `6 times`.
pub(crate) fn times(number: u64) -> String {
    match number {
        1 => "once".to_owned(),
        number => format!("{number} times"),
    }
}

/// Formats tags as space-separated `key=value` pairs, omitting the `name` tag.
pub(crate) fn tags(tags: &BTreeMap<String, String>) -> String {
    let pairs = tags.iter().filter(|(key, _)| *key != "name");
    let pairs: Vec<String> = pairs.map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_counts() {
        assert_eq!([times(1), times(2)], ["once", "2 times"]);
    }
}
