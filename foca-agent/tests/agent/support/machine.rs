//! Lets a test run without the others, which can starve it on a slow machine.

use std::cell::RefCell;
use std::sync::{LockResult, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread;

static MACHINE: RwLock<()> = RwLock::new(());

/// A test's hold on [`MACHINE`]. A failed test poisons the lock, which then works as before.
#[expect(dead_code, reason = "the guards are only dropped")]
enum Hold {
    Shared(LockResult<RwLockReadGuard<'static, ()>>),
    Exclusive(LockResult<RwLockWriteGuard<'static, ()>>),
}

thread_local! {
    /// Each test has its own thread, so this is released when the test ends.
    static HOLD: RefCell<Option<Hold>> = const { RefCell::new(None) };
}

/// Waits until no other test runs alone.
pub(super) fn share() {
    // A thread that a test has started must not wait, because that test already holds the lock.
    let is_test = thread::current().name().is_some_and(|it| it.contains("::"));
    if is_test && HOLD.with_borrow(Option::is_none) {
        HOLD.set(Some(Hold::Shared(MACHINE.read())));
    }
}

/// Waits until the running tests have ended, and holds back the rest until this one has.
pub(crate) fn run_alone() {
    HOLD.set(None);
    HOLD.set(Some(Hold::Exclusive(MACHINE.write())));
}
