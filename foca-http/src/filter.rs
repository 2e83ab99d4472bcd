//! Chooses members by their tags.

use std::fmt;
use std::str::FromStr;

use foca_runtime::MemberView;

/// Chooses members by one of their tags: `role=web`, or `role!=web` for all others. A missing tag has the empty value,
/// as labels have in Prometheus. So `drain=` chooses members without a tag `drain`.
///
/// Whitespace around the key and the value is ignored. Otherwise values are compared literally.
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
}

impl Filter {
    /// The key of the tag.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The value that the tag is compared with.
    #[must_use]
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Whether the operator is `!=`.
    #[must_use]
    pub const fn is_negated(&self) -> bool {
        self.is_negated
    }

    /// Whether it chooses the member with these tags. `tag` returns the value of a key, or nothing.
    pub fn accepts<'a>(&self, tag: impl FnOnce(&str) -> &'a str) -> bool {
        // Libraries can publish values with whitespace around them.
        (trim(tag(&self.key)) == self.value) != self.is_negated
    }

    /// Whether all of them choose the member with these tags.
    pub fn all_accept<'a>(filters: &[Self], tag: impl Fn(&str) -> &'a str) -> bool {
        filters.iter().all(|filter| filter.accepts(&tag))
    }

    /// Whether all of them choose this member. No filter chooses a [pending](MemberView::is_pending) member, because its
    /// tags are unknown and not missing.
    #[must_use]
    pub fn all_match<I>(filters: &[Self], member: &MemberView<I>) -> bool {
        filters
            .iter()
            .all(|filter| !member.is_pending() && filter.accepts(|key| member.tag(key)))
    }

    /// Reads one that people wrote.
    ///
    /// # Errors
    ///
    /// A message that names the text.
    pub fn read(text: &str) -> Result<Self, String> {
        let refused = |error| format!("{text:?} cannot be used: {error}");
        text.parse().map_err(refused)
    }
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        let (key, value) = text.split_once('=').ok_or(FilterError)?;
        let key = trim(key);
        let is_negated = key.ends_with('!');
        let key = trim(key.strip_suffix('!').unwrap_or(key));
        if key.is_empty() {
            return Err(FilterError);
        }
        Ok(Self {
            key: key.to_owned(),
            value: trim(value).to_owned(),
            is_negated,
        })
    }
}

/// Also removes the byte order mark of a filter that was read from a file.
fn trim(text: &str) -> &str {
    text.trim_matches(|char: char| char.is_whitespace() || char == '\u{feff}')
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negated { "!=" } else { "=" };
        write!(f, "{}{sign}{}", self.key, self.value)
    }
}

/// A text is no [`Filter`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct FilterError;

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a filter is KEY=VALUE or KEY!=VALUE")
    }
}

impl std::error::Error for FilterError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_treat_missing_tags_as_empty() {
        let chosen = |filter: &str| {
            let filter: Filter = filter.parse().expect("valid");
            ["", "web", "db"]
                .map(|role| filter.accepts(|key| if key == "role" { role } else { "" }))
        };
        assert_eq!(chosen("role=web"), [false, true, false]);
        assert_eq!(chosen("role!=web"), [true, false, true]);
        assert_eq!(chosen("role = web"), [false, true, false]);
        assert_eq!(chosen("role != db\r"), [true, true, false]);
        assert_eq!(chosen("role="), [true, false, false]);
        assert_eq!(chosen("role!="), [false, true, true]);
        assert_eq!(chosen("drain="), [true; 3]);
        for text in ["role", "", "=web", "!=web", " =web", " != web"] {
            assert_eq!(text.parse::<Filter>(), Err(FilterError), "{text}");
        }
        for text in ["role=a=b", "role!=", "a b=c"] {
            assert_eq!(text.parse::<Filter>().expect(text).to_string(), text);
        }
    }

    /// Concatenates up to `count_max` random pieces. Xorshift (Marsaglia 2003).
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
            "=", "!", "!=", " ", "\r\n", "\0", "\u{feff}", "é", "role", "\"",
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
