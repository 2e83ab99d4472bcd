//! Member selection on the command line: tag filters, names and addresses.

use std::collections::BTreeSet;

use foca_http::Filter;
use form_urlencoded::Serializer;

use crate::Failure;
use crate::commands::members::Member;
use crate::control::filter_check::{Finding, check_filters};
use crate::util::names::is_name_of;

pub(crate) struct Words<'a> {
    pub(crate) filters: Vec<Filter>,
    pub(crate) names: BTreeSet<&'a str>,
}

impl<'a> Words<'a> {
    pub(crate) fn parse(words: &'a [String]) -> Result<Self, Failure> {
        let words = words.iter().map(String::as_str);
        let (filters, names): (Vec<&str>, Vec<&str>) = words.partition(|word| word.contains('='));
        let filters: Result<_, _> = filters.into_iter().map(Filter::read).collect();
        Ok(Self {
            filters: filters.map_err(Failure::Running)?,
            names: names.into_iter().collect(),
        })
    }

    /// Returns the filters without stray whitespace, which a 0.1.0 agent would take literally.
    pub(crate) fn filter_texts(&self) -> Vec<String> {
        self.filters.iter().map(Filter::to_string).collect()
    }

    pub(crate) fn check_filters(&self, members: &[Member]) -> Vec<Finding> {
        check_filters(&self.filters, members.iter().map(|member| &member.tags))
    }

    /// Builds a `GET` request for `path`, with `parameters` and the filters as its query string.
    pub(crate) fn route(&self, path: &str, parameters: &[(&str, &str)]) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(parameters);
        query.extend_pairs(self.filter_texts().iter().map(|filter| ("tag", filter)));
        format!("GET {path}?{}", query.finish())
    }

    pub(crate) fn has_names(&self) -> bool {
        !self.names.is_empty()
    }

    /// Returns whether a member matches one of the names or addresses, or none were given.
    pub(crate) fn choose(&self, name: &str, addr: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|word| is_name_of(word, name, addr))
    }

    /// Returns the first name or address that matches none of `members`.
    pub(crate) fn unknown<'m>(
        &self,
        members: impl Iterator<Item = (&'m str, &'m str)> + Clone,
    ) -> Option<&'a str> {
        let is_known = |word: &str| {
            let mut members = members.clone();
            members.any(|(name, addr)| is_name_of(word, name, addr))
        };
        self.names.iter().copied().find(|word| !is_known(word))
    }
}

/// Rejects an unquoted `role!= db`, which would select the member `db` instead of excluding it.
pub(crate) fn reject_split_filter(words: &[String], members: &[Member]) -> Result<(), Failure> {
    for (word, next) in words.iter().zip(words.iter().skip(1)) {
        if let Some(key) = word.strip_suffix("!=")
            && members
                .iter()
                .any(|member| member.tags.get(key) == Some(next))
        {
            return Err(Failure::Running(format!(
                "`{word} {next}` is ambiguous: write `{word}{next}` to exclude that value, or \
                 `{next} {word}` to select that member"
            )));
        }
    }
    Ok(())
}
