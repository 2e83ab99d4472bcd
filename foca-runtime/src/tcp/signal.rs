//! A waker per socket, so that a wake-up costs system calls only for the sockets that caused it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

use crate::notify::lock;

/// The task that polls the transport.
#[derive(Clone, Default)]
pub(super) struct Task(Arc<Mutex<Option<Waker>>>);

impl Task {
    /// Stores the waker of the polling task. Call this before checking any [`Signal`], or a wake-up
    /// can be lost.
    pub(super) fn register(&self, cx: &Context<'_>) {
        match &mut *lock(&self.0) {
            Some(waker) => waker.clone_from(cx.waker()),
            empty => *empty = Some(cx.waker().clone()),
        }
    }

    pub(super) fn wake(&self) {
        let waker = lock(&self.0).clone();
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Creates a signal for a new socket. It is set, because the socket was never polled.
    pub(super) fn signal(&self) -> Signal {
        let flag = Arc::new(Flag {
            is_set: AtomicBool::new(true),
            task: self.clone(),
        });
        Signal {
            waker: Waker::from(Arc::clone(&flag)),
            flag,
        }
    }
}

/// A flag that says whether a socket needs to be polled, and the waker that sets it.
pub(super) struct Signal {
    flag: Arc<Flag>,
    waker: Waker,
}

impl Signal {
    /// Returns a context whose waker sets this signal and wakes the task.
    #[inline]
    pub(super) const fn context(&self) -> Context<'_> {
        Context::from_waker(&self.waker)
    }

    /// Sets the signal without waking the task.
    #[inline]
    pub(super) fn set(&self) {
        self.flag.is_set.store(true, Ordering::Release);
    }

    /// Clears the signal, and returns whether it was set.
    #[inline]
    pub(super) fn take(&self) -> bool {
        let is_set = &self.flag.is_set;
        is_set.load(Ordering::Acquire) && is_set.swap(false, Ordering::AcqRel)
    }
}

struct Flag {
    is_set: AtomicBool,
    task: Task,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        self.task.wake();
    }
}
