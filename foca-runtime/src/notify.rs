//! An executor-independent watch cell: a locked value that wakes waiting tasks when it changes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// Locks a mutex, ignoring poisoning.
///
/// The protected data is consistent between any two statements. Only application callbacks can
/// panic under these locks, and that should not stop the node.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A value that tasks can wait on. Wakers are foreign code, so they are woken and dropped outside
/// the lock.
pub(crate) struct Watched<T>(Mutex<Inner<T>>);

struct Inner<T> {
    value: T,
    /// One entry per waiting [`Watch`].
    waiting: BTreeMap<u64, Waker>,
    last_id: u64,
}

impl<T> Inner<T> {
    /// Registers a waker. Returns the one that it replaces, to be dropped outside the lock.
    fn register(&mut self, id: u64, waker: &Waker) -> Option<Waker> {
        match self.waiting.get(&id) {
            Some(known) if known.will_wake(waker) => None,
            _ => self.waiting.insert(id, waker.clone()),
        }
    }
}

impl<T> Watched<T> {
    pub(crate) fn new(value: T) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Inner {
            value,
            waiting: BTreeMap::new(),
            last_id: 0,
        })))
    }

    /// Accesses the value without waking any task.
    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut T) -> R) -> R {
        access(&mut lock(&self.0).value)
    }

    /// Changes the value, then wakes all waiting tasks.
    pub(crate) fn change(&self, change: impl FnOnce(&mut T)) {
        self.change_deferred(change).wake();
    }

    /// Changes the value, and returns the waiting tasks for the caller to wake.
    pub(crate) fn change_deferred(&self, change: impl FnOnce(&mut T)) -> Wakers {
        let mut inner = lock(&self.0);
        change(&mut inner.value);
        Wakers(std::mem::take(&mut inner.waiting).into_values().collect())
    }

    pub(crate) fn watch(self: &Arc<Self>) -> Watch<T> {
        let mut inner = lock(&self.0);
        inner.last_id += 1;
        Watch {
            watched: Arc::clone(self),
            id: inner.last_id,
        }
    }
}

/// The wakers of tasks that waited for a change. Wake them without holding a lock.
#[derive(Default)]
#[must_use]
pub(crate) struct Wakers(Vec<Waker>);

impl Wakers {
    pub(crate) fn wake(self) {
        for waker in self.0 {
            waker.wake();
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// One task's subscription to a [`Watched`] value.
pub(crate) struct Watch<T> {
    watched: Arc<Watched<T>>,
    id: u64,
}

impl<T> Watch<T> {
    /// Runs `check`, and registers for the next change if it returns `Pending`.
    pub(crate) fn poll<R>(
        &self,
        cx: &mut Context<'_>,
        check: impl FnOnce(&mut T) -> Poll<R>,
    ) -> Poll<R> {
        let mut inner = lock(&self.watched.0);
        let outcome = check(&mut inner.value);
        if outcome.is_pending() {
            let replaced = inner.register(self.id, cx.waker());
            drop(inner);
            drop(replaced);
        }
        outcome
    }

    /// Is ready if `condition` holds, and registers for the next change otherwise.
    pub(crate) fn poll_until(&self, cx: &mut Context<'_>, condition: fn(&T) -> bool) -> Poll<()> {
        self.poll(cx, |value| {
            if condition(value) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
    }

    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut T) -> R) -> R {
        self.watched.with(access)
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut T)) {
        self.watched.change(change);
    }
}

/// The clone is an independent subscription.
impl<T> Clone for Watch<T> {
    fn clone(&self) -> Self {
        self.watched.watch()
    }
}

impl<T> Drop for Watch<T> {
    fn drop(&mut self) {
        let mut inner = lock(&self.watched.0);
        let left = inner.waiting.remove(&self.id);
        drop(inner);
        drop(left);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn change_wakes_each_waiting_task_once() {
        let watched = Watched::new(0);
        let count = Arc::new(Count(AtomicUsize::new(0)));
        let waker = Waker::from(Arc::clone(&count));
        let mut cx = Context::from_waker(&waker);
        let positive = |value: &mut i32| {
            if *value > 0 {
                Poll::Ready(*value)
            } else {
                Poll::Pending
            }
        };

        let (first, second) = (watched.watch(), watched.watch());
        assert!(first.poll(&mut cx, positive).is_pending());
        assert!(first.poll(&mut cx, positive).is_pending());
        assert!(second.poll(&mut cx, positive).is_pending());
        watched.change(|value| *value = 5);
        watched.change(|value| *value = 6);
        assert_eq!(count.0.load(Ordering::Relaxed), 2);
        assert_eq!(first.poll(&mut cx, positive), Poll::Ready(6));
    }

    #[test]
    fn dropped_watch_leaves_no_waker() {
        let watched = Watched::new(());
        let mut cx = Context::from_waker(Waker::noop());
        for _ in 0..100 {
            assert!(
                watched
                    .watch()
                    .poll(&mut cx, |()| Poll::<()>::Pending)
                    .is_pending()
            );
        }
        assert!(lock(&watched.0).waiting.is_empty());
    }

    #[test]
    fn panic_under_the_lock_does_not_poison_it() {
        let watched = Watched::new(1);
        let shared = Arc::clone(&watched);
        let panicked = std::thread::spawn(move || shared.with(|_| panic!("on purpose"))).join();
        assert!(panicked.is_err());
        assert_eq!(watched.with(|value| *value), 1);
    }
}
