//! The agent's lasting faults, for `/metrics` and `foca-agent info`. Those of the node come from
//! `Handle::faults`.

use std::sync::{Arc, Mutex, Weak};

use serde::{Deserialize, Serialize};

use crate::util::mutex::lock;

static FAULTS: Mutex<Vec<Weak<Fault>>> = Mutex::new(Vec::new());

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Fault {
    /// The label of the metric.
    pub(crate) kind: String,
    pub(crate) message: String,
}

/// A fault that is reported until this value is dropped.
#[must_use]
pub(crate) struct RaisedFault {
    _fault: Arc<Fault>,
}

pub(crate) fn raise(kind: &str, message: String) -> RaisedFault {
    let kind = kind.to_owned();
    let fault = Arc::new(Fault { kind, message });
    let mut faults = lock(&FAULTS);
    faults.retain(|fault| fault.strong_count() > 0);
    faults.push(Arc::downgrade(&fault));
    RaisedFault { _fault: fault }
}

pub(crate) fn current() -> Vec<Fault> {
    let faults = lock(&FAULTS);
    let raised = faults.iter().filter_map(Weak::upgrade);
    raised.map(|fault| Fault::clone(&fault)).collect()
}
