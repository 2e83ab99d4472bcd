//! Detection of filters that select every member, or none, by mistake.
//!
//! A filter treats a missing tag as empty, so a misspelt `role!=db` or `drain=` excludes no member.
//! Such a filter is syntactically valid, so it is checked against the tags that the members have.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use foca_runtime::text::sanitize;
use foca_runtime::{Addressable, View};
use strsim::osa_distance;

use crate::filter::{Filter, PATTERNS_BYTES_MAX, matches};

/// Maximum length of a tag key or value that is checked for typos, because computing the edit
/// distance takes quadratic time.
const COMPARED_BYTES_MAX: usize = 128;

/// Characters that other tools use for quoting or patterns, but that filters take literally.
const PUNCTUATION: &str = "\"'“”‘’()[]{}^$=~ \u{fffd}";

/// Characters that have no special meaning in a filter's pattern, but suggest that the user meant a
/// regular expression or a second filter.
const FOREIGN_SYNTAX: [char; 9] = ['?', '[', ']', '^', '$', '|', '+', '\\', '~'];

/// Maximum number of items of a filter's comma-separated list that are checked for typos. Each is
/// compared with every value that the tag has in the cluster.
const COMPARED_ITEMS_MAX: usize = 8;

/// Maximum number of an HTTP request's filters that are checked, because each check reads the tags
/// of all members.
const CHECKED_FILTERS_MAX: usize = 8;

/// Key of the tag that marks a host as draining. Usually no member has it, so a filter on this key
/// is never reported as a typo.
const DRAIN_KEY: &str = "drain";

/// A filter that may be a mistake because it selects all members or none, with the probable cause.
#[derive(Debug)]
pub struct Finding {
    filter: Filter,
    cause: Cause,
}

#[derive(Debug, PartialEq)]
enum Cause {
    /// The filter's key is `state`, which is a column of `foca-agent members` and not a tag.
    State,
    /// The filter's key is probably a typo of this existing tag key.
    MisspeltKey(String),
    /// The filter's value was probably meant to match this existing tag value, but differs in
    /// letter case, or is quoted, part of a list or written as a pattern.
    DecoratedValue(String),
    /// No member has a tag with the filter's key. That can be intended, as in `drain!=kernel`.
    UnknownKey,
    /// The filter's value resembles this existing tag value. That can be intended, as in
    /// `name!=web3`.
    SimilarValue(String),
    /// The filter's key contains `~`, so the argument probably holds two filters.
    TwoFilters,
    /// This pattern matches no member, and uses the syntax of another tool.
    ForeignPattern(String),
    /// This pattern matches no member. That can be intended, as in `name!~web3`.
    UnusedPattern(String),
}

/// Whether to look for [`Cause::SimilarValue`], which takes an edit distance for every member.
#[derive(Clone, Copy)]
enum SimilarValues {
    Find,
    Skip,
}

impl Finding {
    /// Returns whether a query with this filter is rejected, rather than run with a warning.
    pub const fn is_error(&self) -> bool {
        !matches!(
            self.cause,
            Cause::UnknownKey | Cause::SimilarValue(_) | Cause::UnusedPattern(_)
        )
    }

    /// Returns whether the filter accepts members that lack the tag, so that a mistake in it
    /// selects too many members rather than too few.
    pub fn widens(&self) -> bool {
        self.filter.accepts(|_| "")
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.filter.key();
        let filter = self.filter.to_string();
        let verb = if self.widens() { "excludes" } else { "matches" };
        if self.filter.is_pattern() && self.filter.value().contains(',') {
            write!(f, "a part of ")?;
        }
        write!(f, "the filter {filter:?} {verb} no member: ")?;

        match &self.cause {
            Cause::State => f.write_str(
                "filters match tags, and the state is not a tag; use `foca-agent members --state`",
            ),
            Cause::MisspeltKey(known) => write!(
                f,
                "no member has the tag {key:?}; did you mean {known:?}? If not, remove the filter"
            ),
            Cause::DecoratedValue(known) => write!(
                f,
                "`=` takes one literal value, `~` a list such as web,db*, and case matters; did \
                 you mean {:?}? If not, remove the filter",
                suggest(&self.filter, known)
            ),
            Cause::UnknownKey => write!(f, "no member has the tag {key:?}"),
            Cause::SimilarValue(known) => write!(f, "did you mean the value {known:?}?"),
            Cause::TwoFilters => write!(
                f,
                "no member has the tag {key:?}; pass each filter as a separate argument"
            ),
            Cause::ForeignPattern(glob) => write!(
                f,
                "in {glob:?} only `*` is a wildcard; separate patterns with commas, and pass each \
                 filter as a separate argument"
            ),
            Cause::UnusedPattern(glob) => write!(f, "no value matches {glob:?}"),
        }
    }
}

/// Returns the corrected text of a filter whose value was probably meant to match the tag value
/// `known`.
fn suggest(filter: &Filter, known: &str) -> String {
    let key = filter.key();
    let not = if filter.is_negated() { "!" } else { "" };
    let globs = filter.value().split([',', '|']).map(to_glob).map(|glob| {
        if glob.eq_ignore_ascii_case(known) {
            known.to_owned()
        } else {
            glob
        }
    });
    let globs = globs.collect::<Vec<_>>().join(",");
    if globs.contains([',', '*']) && glob_matches(&globs, known) {
        format!("{key}{not}~{globs}")
    } else {
        format!("{key}{not}={known}")
    }
}

/// Converts one item of a filter's list into a glob, by stripping quotes and other tools' pattern
/// syntax.
fn to_glob(item: &str) -> String {
    item.trim_matches(|char| PUNCTUATION.contains(char))
        .replace(".*", "*")
}

fn glob_matches(globs: &str, value: &str) -> bool {
    let filter = format!("key~{globs}").parse::<Filter>();
    filter.is_ok_and(|filter| filter.is_pattern() && filter.accepts(|_| value))
}

/// Returns a warning if one filter requires a value that another rules out, such as `role=web` and
/// `role=db`. Two patterns are not compared.
pub fn find_conflict(filters: &[Filter]) -> Option<String> {
    let required = filters.iter().filter(|filter| !filter.is_negated());
    let literals = required.clone().filter(|filter| !filter.is_pattern());
    // One literal for each tag is enough, because any other either equals it or conflicts with it.
    let literals: BTreeMap<_, _> = literals.rev().map(|it| (it.key(), it)).collect();
    let (first, second) = filters.iter().find_map(|other| {
        let literal = *literals.get(other.key())?;
        (!other.accepts(|_| literal.value())).then_some((literal, other))
    })?;
    let mut warning = format!(
        "the filters {:?} and {:?} exclude each other, because a member must match all filters",
        first.to_string(),
        second.to_string()
    );

    // A pattern cannot stand for a missing tag, or for a value that has its special characters.
    let key = first.key();
    let rivals = required.filter(|filter| filter.key() == key);
    let fits = |it: &Filter| {
        it.is_pattern() || !it.value().is_empty() && !it.value().contains([',', '*', '='])
    };
    if !second.is_negated() && rivals.clone().all(fits) {
        let list = rivals.map(Filter::value).collect::<Vec<_>>().join(",");
        warning += &format!("; did you mean {:?}?", format!("{key}~{list}"));
    }
    Some(warning)
}

/// Returns the error text for filters that match no member: the corrected filter if two conflict or
/// one uses another tool's syntax, and otherwise `message`.
pub fn explain_no_match<'a>(
    message: &str,
    filters: &[Filter],
    members: impl Iterator<Item: Iterator<Item = (&'a str, &'a str)>> + Clone,
) -> String {
    if let Some(conflict) = find_conflict(filters) {
        return conflict;
    }
    let findings = check_handler_filters(filters, members);
    let is_syntax = |finding: &&Finding| {
        matches!(
            finding.cause,
            Cause::State | Cause::DecoratedValue(_) | Cause::TwoFilters | Cause::ForeignPattern(_)
        )
    };
    findings
        .iter()
        .find(is_syntax)
        .map_or_else(|| message.to_owned(), ToString::to_string)
}

/// Checks a command's filters against the tags of all members. Returns a finding for each filter
/// that seems to select too many members, or to miss some, by mistake.
pub fn check_filters<'a>(
    filters: &[Filter],
    members: impl Iterator<Item: Iterator<Item = (&'a str, &'a str)>> + Clone,
) -> Vec<Finding> {
    let mut findings = check_handler_filters(filters, members.clone());
    let has_match = |filter: &Filter| {
        let mut tags = members.clone().flatten();
        tags.any(|(key, value)| key == filter.key() && filter.accepts(|_| value))
    };
    // A command whose filter requires a tag fails by itself if no member has it.
    findings.retain(|finding| finding.widens() || has_match(&finding.filter));
    findings
}

/// Checks a handler's filters against the tags of all members, and returns a finding for each that
/// looks mistaken. That includes filters that select no member, because the handler would never
/// run.
pub fn check_handler_filters<'a>(
    filters: &[Filter],
    members: impl Iterator<Item: Iterator<Item = (&'a str, &'a str)>> + Clone,
) -> Vec<Finding> {
    filters
        .iter()
        .filter_map(|filter| check_filter(filter, members.clone(), SimilarValues::Find))
        .collect()
}

/// Returns a warning for an HTTP request if a filter has a mistake that a command would reject.
pub(crate) fn typo_warning<I: Addressable>(filters: &[Filter], view: &View<I>) -> Option<String> {
    if filters.is_empty() {
        return None;
    }
    // The check also tries literal values as patterns, so they get the same size limit.
    let mut bytes = 0;
    let fits = |filter: &&Filter| {
        bytes += filter.value().len();
        bytes <= PATTERNS_BYTES_MAX
    };
    let checked = filters.iter().take(CHECKED_FILTERS_MAX).take_while(fits);
    let members: Vec<_> = view.roster().collect();
    let tags = members.iter().map(|member| member.iter_tags());
    checked
        .filter_map(|filter| check_filter(filter, tags.clone(), SimilarValues::Skip))
        .find(Finding::is_error)
        .map(|finding| finding.to_string())
        .or_else(|| find_conflict(filters))
}

fn check_filter<'a>(
    filter: &Filter,
    members: impl Iterator<Item: Iterator<Item = (&'a str, &'a str)>> + Clone,
    similar: SimilarValues,
) -> Option<Finding> {
    let cause = diagnose(filter, members, similar)?;
    let filter = filter.clone();
    Some(Finding { filter, cause })
}

/// Returns the probable mistake in a filter, given the tags of each member.
fn diagnose<'a>(
    filter: &Filter,
    members: impl Iterator<Item: Iterator<Item = (&'a str, &'a str)>> + Clone,
    similar: SimilarValues,
) -> Option<Cause> {
    let key = filter.key();
    let values: BTreeSet<&str> = members
        .clone()
        .flatten()
        .filter(|(other, _)| *other == key)
        .map(|(_, value)| value.trim())
        .collect();

    if values.is_empty() {
        diagnose_key(filter, members.flatten().map(|(key, _)| key))
    } else {
        diagnose_value(filter, &values, similar)
    }
}

/// Diagnoses a filter on a tag that no member has. `keys` are those of all members' tags.
fn diagnose_key<'a>(filter: &Filter, keys: impl Iterator<Item = &'a str>) -> Option<Cause> {
    let key = filter.key();
    if key.eq_ignore_ascii_case("state") {
        return Some(Cause::State);
    }
    if key.contains('~') {
        return Some(Cause::TwoFilters);
    }

    let keys: BTreeSet<&str> = keys.collect();
    let is_meant = |known: &&str| key != DRAIN_KEY && is_near_miss(key, known);
    match keys.into_iter().find(is_meant) {
        Some(known) => Some(Cause::MisspeltKey(known.to_owned())),
        None => filter.is_negated().then_some(Cause::UnknownKey),
    }
}

/// Diagnoses a filter on a tag that has these `values`. The most specific cause wins.
fn diagnose_value(
    filter: &Filter,
    values: &BTreeSet<&str>,
    similar: SimilarValues,
) -> Option<Cause> {
    if filter.value().is_empty() || values.contains(filter.value()) {
        return None;
    }
    let unused = if filter.is_pattern() {
        unused_patterns(filter.value(), values)
    } else {
        vec![filter.value()]
    };
    let compared = &unused[..unused.len().min(COMPARED_ITEMS_MAX)];

    // An existing value, but in another case, quoted, in a list or written as a pattern.
    if let Some(known) = find_decorated(compared, values) {
        return Some(Cause::DecoratedValue(known.to_owned()));
    }
    if filter.is_pattern()
        && let Some(&glob) = unused.iter().find(|glob| glob.contains(FOREIGN_SYNTAX))
    {
        return Some(Cause::ForeignPattern(glob.to_owned()));
    }

    let is_similar = |known: &str| compared.iter().any(|typed| is_near_miss(typed, known));
    if matches!(similar, SimilarValues::Find)
        && let Some(&known) = values.iter().find(|known| is_similar(known))
    {
        return Some(Cause::SimilarValue(known.to_owned()));
    }

    let glob = *unused.first().filter(|_| filter.is_pattern())?;
    Some(Cause::UnusedPattern(glob.to_owned()))
}

/// Returns the patterns of a comma-separated list that match none of the `values`.
fn unused_patterns<'a>(list: &'a str, values: &BTreeSet<&str>) -> Vec<&'a str> {
    let is_unused = |glob: &&str| {
        let filter = format!("key~{glob}").parse::<Filter>();
        !filter.is_ok_and(|filter| values.iter().any(|known| filter.accepts(|_| known)))
    };
    list.split(',').map(str::trim).filter(is_unused).collect()
}

/// Returns the first value that one of the `typed` items matches after [`undecorate`].
fn find_decorated<'a>(typed: &[&str], values: &BTreeSet<&'a str>) -> Option<&'a str> {
    let globs: Vec<_> = typed.iter().flat_map(|item| undecorate(item)).collect();
    values.iter().copied().find(|known| {
        let known = known.to_lowercase();
        !known.is_empty() && globs.iter().any(|glob| matches(glob, &known))
    })
}

/// Returns whether `typed` is probably a typo of `known`: ignoring case and punctuation, they
/// differ by at most one edit, or two in long words.
fn is_near_miss(typed: &str, known: &str) -> bool {
    if typed.len().max(known.len()) > COMPARED_BYTES_MAX {
        return false;
    }
    let normalize = |word: &str| {
        word.to_lowercase()
            .replace(|c: char| !c.is_alphanumeric(), "")
    };
    let typed = normalize(typed);
    let known = normalize(known);
    match typed.chars().count().max(known.chars().count()) {
        // Edit distance is useless here, because any two words this short are close.
        0..=2 => typed == known || typed.chars().rev().eq(known.chars()),
        3..=7 => osa_distance(&typed, &known) <= 1,
        _ => osa_distance(&typed, &known) <= 2,
    }
}

/// Returns the lowercase globs that `typed` may stand for: each of its items, and the whole text.
fn undecorate(typed: &str) -> Vec<String> {
    let typed = sanitize(typed).to_lowercase();
    // Spaces are legal in a value, so they separate items only if another filter follows.
    let has_second_filter = typed.contains(['=', '~']);
    let items = typed.split(|char| matches!(char, ',' | '|') || char == ' ' && has_second_filter);
    items.chain([&*typed]).map(to_glob).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(filter: &str) -> Option<Finding> {
        let members = ["db", "web"].map(|role| {
            [
                ("role", role),
                ("dc", "a"),
                ("domain", "example"),
                ("data-center", "east"),
            ]
            .into_iter()
        });
        check_filters(&[filter.parse().expect(filter)], members.into_iter()).pop()
    }

    #[test]
    fn misspelt_keys_are_errors() {
        for (filter, key) in [
            ("rol!=db", "role"),
            ("roles!=db", "role"),
            ("rloe!=db", "role"),
            ("ROLE!=db", "role"),
            ("\"role\"!=db", "role"),
            ("ro\u{200b}le!=db", "role"),
            ("rol=", "role"),
            ("cd!=a", "dc"),
            ("datacentre!=east", "data-center"),
        ] {
            let finding = check(filter).expect(filter);
            assert!(finding.is_error(), "{filter}");
            assert_eq!(finding.cause, Cause::MisspeltKey(key.to_owned()));
        }
    }

    #[test]
    fn state_is_an_error_unless_it_is_a_tag() {
        let finding = check("state!=alive").expect("a finding");
        assert!(finding.is_error() && finding.cause == Cause::State);
        let tags = [("state", "ohio")].into_iter();
        let filter = "state!=texas".parse().expect("valid");
        assert!(check_filters(&[filter], [tags].into_iter()).is_empty());
    }

    #[test]
    fn syntax_of_other_tools_is_an_error() {
        for value in [
            "DB",
            "\"db\"",
            "=db",
            "db,cache",
            "(cache|db)",
            "d*",
            "db.*",
            "db dc=a",
            "db\u{200b}",
        ] {
            let finding = check(&format!("role!={value}")).expect(value);
            assert!(finding.is_error(), "{value}");
            assert_eq!(finding.cause, Cause::DecoratedValue("db".to_owned()));
        }
    }

    #[test]
    fn errors_suggest_a_filter_that_passes_the_check() {
        for (typed, meant) in [
            ("role!=db,cache", "role!~db,cache"),
            ("role!=(cache|DB)", "role!~cache,db"),
            ("role!=~d.*", "role!~d*"),
            ("role!=*eb", "role!~*eb"),
            ("role!=db dc=a", "role!=db"),
            ("role!~db|web", "role!~db,web"),
            ("role!~web,DB", "role!~web,db"),
            ("role!~D*", "role!=db"),
        ] {
            let finding = check(typed).expect(typed);
            assert!(finding.is_error(), "{typed}");
            assert!(
                finding.to_string().contains(&format!("mean {meant:?}?")),
                "{finding}"
            );
            let unused = meant
                .contains("cache")
                .then(|| Cause::UnusedPattern("cache".to_owned()));
            assert_eq!(check(meant).map(|finding| finding.cause), unused, "{meant}");
        }
        assert!(check("rol!~db*").expect("a misspelt key").is_error());
        assert!(!check("role!~db,wbe").expect("a near miss").is_error());
    }

    #[test]
    fn mistyped_filter_that_matches_nothing_is_reported_for_handlers_only() {
        let tags = [("role", "web")].into_iter();
        for (text, is_mistake) in [
            ("rol=web", true),
            ("role=web,db", true),
            ("role=db", false),
            ("zone=a", false),
        ] {
            let filters = [text.parse().expect(text)];
            let findings = check_handler_filters(&filters, [tags.clone()].into_iter());
            assert_eq!(findings.iter().any(Finding::is_error), is_mistake, "{text}");
            assert!(
                check_filters(&filters, [tags.clone()].into_iter()).is_empty(),
                "{text}"
            );
        }
    }

    #[test]
    fn two_filters_in_one_argument_and_foreign_patterns_are_errors() {
        for filter in [
            "role~web drain=",
            "role~web,drain=",
            "role~web dc!=a",
            "role!~db dc~a",
            "role!~cache dc~a",
            "role!~w[a-z]*",
            "role!~w??",
            "role!~^w",
        ] {
            assert!(check(filter).expect(filter).is_error(), "{filter}");
        }
    }

    #[test]
    fn conflicting_filters_are_reported() {
        let conflict = |line: &str| {
            let filters: Vec<_> = line.split(' ').map(|it| it.parse().expect(it)).collect();
            find_conflict(&filters)
        };
        for (line, meant) in [
            ("role=web role=batch", Some("role~web,batch")),
            ("role=a dc=b role=c role!=d role=e", Some("role~a,c,e")),
            ("role~db* role=web", Some("role~db*,web")),
            ("drain= drain=kernel", None),
            ("role=web role!=web", None),
            ("role=web role=a,b", None),
            ("role=web role=w*", None),
            ("role=web role=a=b", None),
        ] {
            let warning = conflict(line).expect(line);
            let hint = warning.split_once("; did you mean ").map(|it| it.1);
            assert_eq!(
                hint,
                meant.map(|it| format!("{it:?}?")).as_deref(),
                "{line}"
            );
            assert!(!warning.contains("no member"), "{warning}");
        }
        for line in [
            "role=web role=web",
            "role=web dc=db",
            "role=web role!=db",
            "role!=web role!=db",
            "role=web role~w*,db",
            "role~w* role~*b",
        ] {
            assert_eq!(conflict(line), None, "{line}");
        }
    }

    #[test]
    fn similar_values_can_be_skipped() {
        let filter = "role!=bd".parse().expect("valid");
        let members = [[("role", "db")].into_iter()].into_iter();
        let cause = |similar| diagnose(&filter, members.clone(), similar);
        let expected = Cause::SimilarValue("db".to_owned());
        assert_eq!(cause(SimilarValues::Find), Some(expected));
        assert_eq!(cause(SimilarValues::Skip), None);
    }

    #[test]
    fn unused_patterns_warn() {
        for filter in ["role!~cache*", "role~web,bd", "role~web,cache"] {
            assert!(!check(filter).expect(filter).is_error(), "{filter}");
        }
        assert!(check("role~web,d*").is_none() && check("role~cache").is_none());
    }

    #[test]
    fn drain_is_never_a_misspelt_key() {
        let tags = [("train", "yes")].into_iter();
        for text in ["drain=", "drain!=kernel"] {
            let filter = text.parse().expect(text);
            let findings = check_filters(&[filter], [tags.clone()].into_iter());
            assert!(!findings.iter().any(Finding::is_error), "{findings:?}");
        }
    }

    #[test]
    fn plausible_filters_at_most_warn() {
        for filter in ["drain!=kernel", "os!=bsd", "role!=bd"] {
            assert!(!check(filter).expect(filter).is_error(), "{filter}");
        }
        for filter in [
            "drain=",
            "role!=db",
            "role!=cache",
            "dc!=b",
            "rol=db",
            "rol!=",
        ] {
            assert!(check(filter).is_none(), "{filter}");
        }
    }
}
