//! A global allocator that tracks peak heap usage.

use core::alloc::{GlobalAlloc, Layout};
use core::ptr::addr_of_mut;
use core::sync::atomic::{AtomicUsize, Ordering};

use embedded_alloc::LlffHeap;

use crate::heap::HEAP_BYTES;

struct Heap {
    heap: LlffHeap,
    peak_bytes: AtomicUsize,
}

#[global_allocator]
static HEAP: Heap = Heap {
    heap: LlffHeap::empty(),
    peak_bytes: AtomicUsize::new(0),
};

// SAFETY: every call is forwarded to the inner allocator.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        let memory = unsafe { self.heap.alloc(layout) };
        self.peak_bytes
            .fetch_max(self.heap.used(), Ordering::Relaxed);
        memory
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the contract of `GlobalAlloc::dealloc`.
        unsafe { self.heap.dealloc(memory, layout) }
    }
}

/// Initialises the allocator. Call it once, before the first allocation.
pub fn init() {
    static mut MEMORY: [u8; HEAP_BYTES] = [0; HEAP_BYTES];
    // SAFETY: nothing else refers to this memory, and the allocator panics if initialised twice.
    unsafe { HEAP.heap.init(addr_of_mut!(MEMORY) as usize, HEAP_BYTES) }
}

/// Returns the peak heap usage in bytes.
pub fn peak_bytes() -> usize {
    HEAP.peak_bytes.load(Ordering::Relaxed)
}
