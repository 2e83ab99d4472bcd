//! What a request asks for behind the question mark.

use std::collections::BTreeMap;

use http::Uri;

use crate::{Filter, Problem};

pub(crate) struct Query {
    /// All of them must accept a member.
    pub(crate) filters: Vec<Filter>,
    others: BTreeMap<String, String>,
}

impl Query {
    pub(crate) fn of(uri: &Uri) -> Result<Self, Problem> {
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

    /// Refuses what nobody took: a misspelt filter must not choose everybody.
    pub(crate) fn end(self) -> Result<Vec<Filter>, Problem> {
        match self.others.keys().next() {
            Some(key) => Err(Problem::bad_filter(format!(
                "there is no parameter {key:?} here"
            ))),
            None => Ok(self.filters),
        }
    }
}
