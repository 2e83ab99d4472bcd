//! A global allocator that tracks heap usage per thread.
#![allow(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

pub struct Counting;

thread_local! {
    /// Whether a measurement is running. Allocations outside of one are not tracked.
    static COUNTS: Cell<bool> = const { Cell::new(false) };
    static LIVE_BYTES: Cell<isize> = const { Cell::new(0) };
    static PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// Heap usage of the current thread during a call to [`measure`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Heap {
    /// Net growth of the heap, in bytes.
    pub kept_bytes: isize,
    /// Peak growth of the heap, in bytes.
    pub peak_bytes: isize,
    pub allocations: u64,
}

/// Runs `work` and returns its result and its heap usage.
pub fn measure<R>(work: impl FnOnce() -> R) -> (R, Heap) {
    // Reading the salt allocates once, which must not count as part of the work.
    crate::salt::salt();

    let live = LIVE_BYTES.get();
    let allocations = ALLOCATIONS.get();
    PEAK_BYTES.set(live);
    let counted = COUNTS.replace(true);
    let result = work();
    COUNTS.set(counted);
    let heap = Heap {
        kept_bytes: LIVE_BYTES.get() - live,
        peak_bytes: PEAK_BYTES.get() - live,
        allocations: ALLOCATIONS.get() - allocations,
    };
    (result, heap)
}

fn count(bytes: isize) {
    // An exiting thread frees memory after its thread-locals have been destroyed.
    if !COUNTS.try_with(Cell::get).unwrap_or(false) {
        return;
    }
    LIVE_BYTES.set(LIVE_BYTES.get() + bytes);
    PEAK_BYTES.set(PEAK_BYTES.get().max(LIVE_BYTES.get()));
    if bytes > 0 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
    }
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller upholds the contract of `GlobalAlloc::dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(new_size as isize);
        count(-(layout.size() as isize));
        // SAFETY: the caller upholds the contract of `GlobalAlloc::realloc`.
        unsafe { System.realloc(pointer, layout, new_size) }
    }
}
