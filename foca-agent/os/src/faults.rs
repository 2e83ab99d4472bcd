//! The agent's lasting faults, for `/metrics` and `foca-agent info`. Those of the node come from
//! `Handle::diagnostics`.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use crate::mutex::lock;

/// One entry for each [`RaisedFault`], oldest first.
static FAULTS: Mutex<Vec<Fault>> = Mutex::new(Vec::new());

/// A problem that lasts until an operator resolves it.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub struct Fault {
    /// The label of the metric.
    pub(crate) kind: String,
    /// A description for operators.
    pub message: String,
}

/// A fault that is reported until this value is dropped.
#[must_use]
pub struct RaisedFault(Fault);

impl Drop for RaisedFault {
    fn drop(&mut self) {
        let mut faults = lock(&FAULTS);
        if let Some(index) = faults.iter().position(|fault| *fault == self.0) {
            faults.remove(index);
        }
    }
}

/// Reports a fault until the result is dropped.
pub fn raise(kind: &str, message: String) -> RaisedFault {
    let kind = kind.to_owned();
    let fault = Fault { kind, message };
    lock(&FAULTS).push(fault.clone());
    RaisedFault(fault)
}

/// Returns the current faults, oldest first.
pub fn current() -> Vec<Fault> {
    lock(&FAULTS).clone()
}

/// Returns the kinds of the current faults.
pub fn kinds() -> BTreeSet<String> {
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
