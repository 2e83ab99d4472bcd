//! Chooses members by their tags.

use std::fmt;
use std::str::FromStr;

use foca_runtime::MemberView;

/// Chooses members by one of their tags: `role=web`, or `role!=web` for all others. A missing tag has the empty value,
/// as labels have in Prometheus. So `drain=` chooses members without a tag `drain`.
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
    /// Whether it chooses the member with these tags. `tag` returns the value of a key, or nothing.
    pub fn accepts<'a>(&self, tag: impl FnOnce(&str) -> &'a str) -> bool {
        (tag(&self.key) == self.value) != self.is_negated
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
        let positive = key.strip_suffix('!');
        let (key, is_negated) = (positive.unwrap_or(key), positive.is_some());
        if key.is_empty() {
            return Err(FilterError);
        }
        Ok(Self {
            key: key.to_owned(),
            value: value.to_owned(),
            is_negated,
        })
    }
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
        assert_eq!(chosen("role="), [true, false, false]);
        assert_eq!(chosen("role!="), [false, true, true]);
        assert_eq!(chosen("drain="), [true; 3]);
        for text in ["role", "", "=web", "!=web"] {
            assert_eq!(text.parse::<Filter>(), Err(FilterError), "{text}");
        }
        for text in ["role=a=b", "role!=", "a b=c"] {
            assert_eq!(text.parse::<Filter>().expect(text).to_string(), text);
        }
    }
}
