//! Query string parsing.

use std::collections::BTreeMap;

use http::Uri;

use crate::{Filter, Problem};

pub(crate) struct Params {
    /// Filters from the `tag` parameters. A member must match all of them.
    pub(crate) filters: Vec<Filter>,
    others: BTreeMap<String, String>,
}

impl Params {
    pub(crate) fn from_uri(uri: &Uri) -> Result<Self, Problem> {
        let mut query = Self {
            filters: Vec::new(),
            others: BTreeMap::new(),
        };
        for (key, value) in form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
            if key == "tag" {
                let filter = Filter::read(&value).map_err(Problem::bad_filter)?;
                query.filters.push(filter);
            } else {
                query.others.insert(key.into_owned(), value.into_owned());
            }
        }
        Ok(query)
    }

    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        self.others.remove(key)
    }

    /// Returns the tag filters, or an error if a parameter was not consumed. Ignoring a misspelled
    /// filter would select every member.
    pub(crate) fn finish(self) -> Result<Vec<Filter>, Problem> {
        match self.others.keys().next() {
            Some(key) => Err(Problem::bad_filter(format!("unknown parameter {key:?}"))),
            None => Ok(self.filters),
        }
    }
}
