//! Detection of panics in tasks. Tokio catches them, and only its unstable API reports those of a
//! detached task.

use std::cell::Cell;
use std::panic;
use std::sync::{Arc, Once, OnceLock};

thread_local! {
    /// The record of the host whose code this thread is running.
    static CURRENT: Cell<Option<FirstPanic>> = const { Cell::new(None) };
}

/// The location and message of a host's first panic.
#[derive(Clone, Debug, Default)]
pub(super) struct FirstPanic(Arc<OnceLock<String>>);

impl FirstPanic {
    /// Records this thread's panics, until it calls [`finish`](Self::finish).
    pub(super) fn watch_thread(&self) {
        static HOOK: Once = Once::new();
        HOOK.call_once(install_hook);
        CURRENT.set(Some(self.clone()));
    }

    /// Stops watching this thread, and returns the first panic of any watched thread.
    pub(super) fn finish(&self) -> Option<&String> {
        CURRENT.set(None);
        self.0.get()
    }
}

fn install_hook() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if let Ok(Some(first)) = CURRENT.try_with(Cell::take) {
            first.0.get_or_init(|| info.to_string());
        }
        previous(info);
    }));
}
