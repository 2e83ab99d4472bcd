//! A global allocator that tracks the heap usage of the measured member.

use core::alloc::{GlobalAlloc, Layout};
use core::ptr::addr_of_mut;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use embedded_alloc::TlsfHeap;

/// Size of the heap that all members share.
const HEAP_BYTES: usize = 15 << 20;

struct Heap {
    heap: TlsfHeap,
    /// Whether allocations are currently attributed to the measured member.
    enabled: AtomicBool,
    used_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
}

#[global_allocator]
static HEAP: Heap = Heap {
    heap: TlsfHeap::empty(),
    enabled: AtomicBool::new(false),
    used_bytes: AtomicUsize::new(0),
    peak_bytes: AtomicUsize::new(0),
};

// SAFETY: every call is forwarded to the inner allocator.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if self.enabled.load(Relaxed) {
            let used = self.used_bytes.fetch_add(rounded(layout), Relaxed) + rounded(layout);
            self.peak_bytes.fetch_max(used, Relaxed);
        }
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        unsafe { self.heap.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        if self.enabled.load(Relaxed) {
            self.used_bytes.fetch_sub(rounded(layout), Relaxed);
        }
        // SAFETY: the caller upholds the contract of `GlobalAlloc::dealloc`.
        unsafe { self.heap.dealloc(memory, layout) }
    }
}

/// Returns the block size that the firmware's allocator would use for `layout`.
fn rounded(layout: Layout) -> usize {
    layout.size().next_multiple_of(8)
}

/// Initialises the allocator. Call it once, before the first allocation.
pub fn init() {
    static mut MEMORY: [u8; HEAP_BYTES] = [0; HEAP_BYTES];
    // SAFETY: nothing else refers to this memory, and the allocator panics if initialised twice.
    unsafe { HEAP.heap.init(addr_of_mut!(MEMORY) as usize, HEAP_BYTES) }
}

/// Calls `run` with allocation tracking set to `enabled`, then restores the previous setting.
pub fn with_tracking<R>(enabled: bool, run: impl FnOnce() -> R) -> R {
    let before = HEAP.enabled.swap(enabled, Relaxed);
    let result = run();
    HEAP.enabled.store(before, Relaxed);
    result
}

/// Returns the peak tracked heap usage in bytes and resets the counters.
pub fn take_peak_bytes() -> usize {
    HEAP.used_bytes.store(0, Relaxed);
    HEAP.peak_bytes.swap(0, Relaxed)
}
