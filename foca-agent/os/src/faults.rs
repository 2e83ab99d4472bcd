//! The agent's lasting faults, for `/metrics` and `foca-agent info`. Those of the node come from
//! `Handle::diagnostics`.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use crate::util::mutex::lock;

/// One entry for each [`RaisedFault`], oldest first.
static FAULTS: Mutex<Vec<Fault>> = Mutex::new(Vec::new());

#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub(crate) struct Fault {
    /// The label of the metric.
    pub(crate) kind: String,
    pub(crate) message: String,
}

/// A fault that is reported until this value is dropped.
#[must_use]
pub(crate) struct RaisedFault(Fault);

impl Drop for RaisedFault {
    fn drop(&mut self) {
        let mut faults = lock(&FAULTS);
        if let Some(index) = faults.iter().position(|fault| *fault == self.0) {
            faults.remove(index);
        }
    }
}

pub(crate) fn raise(kind: &str, message: String) -> RaisedFault {
    let kind = kind.to_owned();
    let fault = Fault { kind, message };
    lock(&FAULTS).push(fault.clone());
    RaisedFault(fault)
}

pub(crate) fn current() -> Vec<Fault> {
    lock(&FAULTS).clone()
}

pub(crate) fn kinds() -> BTreeSet<String> {
    current().into_iter().map(|fault| fault.kind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_faults_end_separately() {
        let count = || {
            current()
                .iter()
                .filter(|fault| fault.kind == "twice")
                .count()
        };
        let [first, second] = [(); 2].map(|()| raise("twice", String::new()));
        drop(first);
        assert_eq!(count(), 1);
        drop(second);
        assert_eq!(count(), 0);
    }
}
