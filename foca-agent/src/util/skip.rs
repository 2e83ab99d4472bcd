//! Skips unit tests that need a kernel feature which this machine lacks.

use std::io::{self, Write as _};
use std::{env, thread};

/// Returns `is_present`. If it is false, reports the test as skipped, or in the gate panics.
pub(crate) fn require(what: &str, is_present: bool) -> bool {
    if !is_present {
        assert!(env::var_os("FOCA_TEST_NO_SKIP").is_none(), "needs {what}");
        let thread = thread::current();
        let test = thread.name().unwrap_or("a test");
        // Written directly, because the macros' output is captured.
        let _ = writeln!(io::stderr(), "skipped: {test} needs {what}");
    }
    is_present
}
