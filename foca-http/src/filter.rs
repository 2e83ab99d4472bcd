//! Tag filters for selecting members.

use std::fmt;
use std::str::FromStr;

use foca_runtime::MemberView;

/// Maximum size in bytes of the patterns in one filter, and in all filters of one HTTP request. It
/// bounds the time that matching takes.
pub(crate) const PATTERNS_BYTES_MAX: usize = 512;

/// A condition on one of a member's tags: `role=web`, `role!=web`, `role~web,db*` or `role!~db*`.
///
/// A missing tag has the empty value, like a Prometheus label, so `drain=` matches members without
/// a `drain` tag. Whitespace around the key and the value is ignored. Otherwise `=` and `!=`
/// compare literally.
///
/// `~` takes up to 512 bytes of comma-separated patterns, one of which must match the whole value.
/// In a pattern, `*` matches any text. No pattern matches a missing tag. `!~` is the negation. A
/// filter that contains `=` is always literal.
///
/// ```
/// use foca_http::Filter;
/// use foca_runtime::View;
///
/// fn web_servers(view: &View) -> Result<usize, foca_http::FilterError> {
///     let filters: [Filter; 2] = ["role=web".parse()?, "drain=".parse()?];
///     Ok(view.iter().filter(|member| Filter::all_accept(&filters, |key| member.tag(key))).count())
/// }
/// # assert_eq!(web_servers(&View::from_iter([])), Ok(0));
/// ```
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Filter {
    key: String,
    value: String,
    is_negated: bool,
    is_pattern: bool,
}

impl Filter {
    /// Returns the key of the tag to compare.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the value or the patterns that the tag is compared with.
    #[must_use]
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns whether the operator is `!=` or `!~`.
    #[must_use]
    pub const fn is_negated(&self) -> bool {
        self.is_negated
    }

    /// Returns whether the operator is `~` or `!~`.
    #[must_use]
    pub const fn is_pattern(&self) -> bool {
        self.is_pattern
    }

    /// Returns whether a set of tags matches this filter. `tag` looks up a key and returns the
    /// empty string if it is missing.
    pub fn accepts<'a>(&self, tag: impl FnOnce(&str) -> &'a str) -> bool {
        // Applications can publish tag values with surrounding whitespace.
        let value = trim(tag(&self.key));
        let is_match = if self.is_pattern {
            !value.is_empty() && patterns(&self.value).any(|glob| matches(glob, value))
        } else {
            value == self.value
        };
        is_match != self.is_negated
    }

    /// Returns whether the tags that `tag` looks up match all `filters`.
    pub fn all_accept<'a>(filters: &[Self], tag: impl Fn(&str) -> &'a str) -> bool {
        filters.iter().all(|filter| filter.accepts(&tag))
    }

    /// Returns whether `member` matches all `filters`. A [pending](MemberView::is_pending) member
    /// matches no filter, because its tags are unknown rather than missing.
    #[must_use]
    pub fn all_match<I>(filters: &[Self], member: &MemberView<I>) -> bool {
        filters
            .iter()
            .all(|filter| !member.is_pending() && filter.accepts(|key| member.tag(key)))
    }

    /// Parses a filter from user input.
    ///
    /// # Errors
    ///
    /// Returns a message that quotes `text` if it is not a valid filter.
    pub fn read(text: &str) -> Result<Self, String> {
        text.parse()
            .map_err(|error| format!("invalid filter {text:?}: {error}"))
    }

    /// Checks that the patterns of all `filters` of one request stay within 512 bytes, which bounds
    /// the time that matching takes.
    ///
    /// # Errors
    ///
    /// Returns a message that names the limit.
    pub fn check_total(filters: &[Self]) -> Result<(), String> {
        let patterns = filters.iter().filter(|filter| filter.is_pattern);
        if patterns.map(|filter| filter.value.len()).sum::<usize>() > PATTERNS_BYTES_MAX {
            Err(format!(
                "the patterns together exceed {PATTERNS_BYTES_MAX} bytes"
            ))
        } else {
            Ok(())
        }
    }
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        let is_pattern = !text.contains('=');
        let operator = if is_pattern { '~' } else { '=' };
        let (key, value) = text.split_once(operator).ok_or(FilterError)?;
        let value = trim(value);
        if is_pattern && (value.len() > PATTERNS_BYTES_MAX || patterns(value).any(str::is_empty)) {
            return Err(FilterError);
        }
        let key = trim(key);
        let is_negated = key.ends_with('!');
        let key = trim(key.strip_suffix('!').unwrap_or(key));
        if key.is_empty() {
            return Err(FilterError);
        }
        Ok(Self {
            key: key.to_owned(),
            value: value.to_owned(),
            is_negated,
            is_pattern,
        })
    }
}

fn patterns(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(trim)
}

/// Returns whether `glob` matches all of `value`, in linear time.
pub(crate) fn matches(glob: &str, value: &str) -> bool {
    let Some((prefix, rest)) = glob.split_once('*') else {
        return glob == value;
    };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = value
        .strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix));
    // The first occurrence of a part leaves the most room for the rest, so nothing is retried.
    let skip_past = |rest, part| Some(str::split_once(rest, part)?.1);
    inner
        .and_then(|inner| middle.split('*').try_fold(inner, skip_past))
        .is_some()
}

/// Trims whitespace, and the byte order mark of a filter that was read from a file.
fn trim(text: &str) -> &str {
    text.trim_matches(|char: char| char.is_whitespace() || char == '\u{feff}')
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let not = if self.is_negated { "!" } else { "" };
        let operator = if self.is_pattern { '~' } else { '=' };
        write!(f, "{}{not}{operator}{}", self.key, self.value)
    }
}

/// The error returned when a string is not a valid [`Filter`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct FilterError;

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "expected KEY=VALUE or KEY!=VALUE, or KEY~PATTERNS or KEY!~PATTERNS with up to \
             {PATTERNS_BYTES_MAX} bytes of patterns such as web,db*"
        )
    }
}

impl std::error::Error for FilterError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_treat_missing_tags_as_empty() {
        let matches = |filter: &str| {
            let filter: Filter = filter.parse().expect("valid");
            ["", "web", "db"]
                .map(|role| filter.accepts(|key| if key == "role" { role } else { "" }))
        };
        assert_eq!(matches("role=web"), [false, true, false]);
        assert_eq!(matches("role!=web"), [true, false, true]);
        assert_eq!(matches("role = web"), [false, true, false]);
        assert_eq!(matches("role != db\r"), [true, true, false]);
        assert_eq!(matches("role="), [true, false, false]);
        assert_eq!(matches("role!="), [false, true, true]);
        assert_eq!(matches("drain="), [true; 3]);
        for text in ["role", "", "=web", "!=web", " =web", " != web"] {
            assert_eq!(text.parse::<Filter>(), Err(FilterError), "{text}");
        }
        for text in ["role=a=b", "role!=", "a b=c"] {
            assert_eq!(text.parse::<Filter>().expect(text).to_string(), text);
        }
    }

    #[test]
    fn patterns_are_alternatives_with_wildcards() {
        let matches = |filter: &str| {
            let filter: Filter = filter.parse().expect(filter);
            ["", "web", "db", "db2"]
                .map(|role| filter.accepts(|key| if key == "role" { role } else { "" }))
        };
        assert_eq!(matches("role~web,db"), [false, true, true, false]);
        assert_eq!(matches("role ~ web , *2"), [false, true, false, true]);
        assert_eq!(matches("role!~db*"), [true, true, false, false]);
        assert_eq!(matches("role~*"), [false, true, true, true]);
        for literal in ["role=web,db", "role=db*", "role=~web", "role~=web"] {
            assert_eq!(matches(literal), [false; 4], "{literal}");
        }
        let long = format!("role~{}", "a".repeat(PATTERNS_BYTES_MAX + 1));
        for text in ["role~", "role~web,", "role!~,", "~web", "!~web", &long] {
            assert_eq!(text.parse::<Filter>(), Err(FilterError), "{text}");
        }
    }

    #[test]
    fn matching_agrees_with_backtracking() {
        fn backtrack(glob: &[u8], value: &[u8]) -> bool {
            match glob {
                [] => value.is_empty(),
                [b'*', rest @ ..] => (0..=value.len()).any(|skip| backtrack(rest, &value[skip..])),
                [first, rest @ ..] => value.first() == Some(first) && backtrack(rest, &value[1..]),
            }
        }
        let mut seed = 0xF117_E200_0000_0003;
        for _ in 0..20_000 {
            let glob = random_text(&mut seed, &["a", "é", "*"], 6);
            let value = random_text(&mut seed, &["a", "é", "a"], 6);
            let expected = backtrack(glob.as_bytes(), value.as_bytes());
            assert_eq!(matches(&glob, &value), expected, "{glob} {value}");
        }
        // Backtracking would never finish this.
        assert!(!matches(&("*a".repeat(250) + "*b*"), &"a".repeat(1_000)));
    }

    /// Concatenates up to `count_max` pieces, chosen with an xorshift generator (Marsaglia 2003).
    fn random_text(seed: &mut u64, pieces: &[&str], count_max: usize) -> String {
        let mut next = || {
            *seed ^= *seed << 13;
            *seed ^= *seed >> 7;
            *seed ^= *seed << 17;
            *seed as usize
        };
        (0..next() % (count_max + 1))
            .map(|_| pieces[next() % pieces.len()])
            .collect()
    }

    #[test]
    fn any_text_is_rejected_or_round_trips() {
        let pieces = [
            "=", "!", "!=", " ", "\r\n", "\0", "\u{feff}", "é", "role", "\"", "~", ",", "*",
        ];
        let mut seed = 0xF117_E200_0000_0001;
        let mut accepted = 0;
        for _ in 0..2_000 {
            let text = random_text(&mut seed, &pieces, 8);
            if let Ok(filter) = text.parse::<Filter>() {
                assert_eq!(filter.to_string().parse(), Ok(filter), "{text:?}");
                accepted += 1;
            }
        }
        assert!(accepted > 200, "{accepted}");
    }

    #[test]
    fn stray_whitespace_does_not_change_a_filter() {
        let blanks = [" ", "\t", "\r\n", "\r", "\u{a0}", "\u{feff}"];
        let mut seed = 0xF117_E200_0000_0002;
        for parts in [["role", "!", "=", "a b"], ["drain", "", "=", ""]].repeat(200) {
            let mut text = random_text(&mut seed, &blanks, 2);
            for part in parts {
                text += part;
                text += &random_text(&mut seed, &blanks, 2);
            }
            assert_eq!(text.parse::<Filter>(), parts.concat().parse(), "{text:?}");
        }
        let filter: Filter = "role!= db".parse().expect("valid");
        assert!(!filter.accepts(|_| " db"));
    }
}
