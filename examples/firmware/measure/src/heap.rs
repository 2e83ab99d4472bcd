//! A global allocator that gives the measured member a heap of its own, and tracks its usage.

use core::alloc::{GlobalAlloc, Layout};
use core::ptr::addr_of_mut;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use embedded_alloc::{LlffHeap, TlsfHeap};

const SHARED_BYTES: usize = 13 << 20;
const MEASURED_BYTES: usize = 2 << 20;

static mut SHARED: [u8; SHARED_BYTES] = [0; SHARED_BYTES];
static mut MEASURED: [u8; MEASURED_BYTES] = [0; MEASURED_BYTES];

struct Heap {
    /// For the peers and the network.
    shared: TlsfHeap,
    /// The same allocator as in the firmware, so that it fragments in the same way.
    measured: LlffHeap,
    /// Whether allocations are currently attributed to the measured member.
    enabled: AtomicBool,
    used_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
    extent_bytes: AtomicUsize,
}

#[global_allocator]
static HEAP: Heap = Heap {
    shared: TlsfHeap::empty(),
    measured: LlffHeap::empty(),
    enabled: AtomicBool::new(false),
    used_bytes: AtomicUsize::new(0),
    peak_bytes: AtomicUsize::new(0),
    extent_bytes: AtomicUsize::new(0),
};

// SAFETY: every call is forwarded to an inner allocator, and memory returns to the one it is from.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if !self.enabled.load(Relaxed) {
            // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
            return unsafe { self.shared.alloc(layout) };
        }
        // SAFETY: as above.
        let memory = unsafe { self.measured.alloc(layout) };
        if let Some(offset) = measured_offset(memory) {
            let size = rounded(layout);
            let used = self.used_bytes.fetch_add(size, Relaxed) + size;
            self.peak_bytes.fetch_max(used, Relaxed);
            self.extent_bytes.fetch_max(offset + size, Relaxed);
        }
        memory
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        if measured_offset(memory).is_none() {
            // SAFETY: the caller upholds the contract of `GlobalAlloc::dealloc`.
            return unsafe { self.shared.dealloc(memory, layout) };
        }
        self.used_bytes.fetch_sub(rounded(layout), Relaxed);
        // SAFETY: as above.
        unsafe { self.measured.dealloc(memory, layout) }
    }
}

/// Returns the position of `memory` in the measured member's heap, if it is there.
fn measured_offset(memory: *mut u8) -> Option<usize> {
    let offset = (memory as usize).checked_sub(addr_of_mut!(MEASURED) as usize)?;
    (offset < MEASURED_BYTES).then_some(offset)
}

/// Returns the block size that the firmware's allocator would use for `layout`.
fn rounded(layout: Layout) -> usize {
    layout.size().next_multiple_of(8)
}

/// Initialises the allocator. Call it once, before the first allocation.
pub fn init() {
    // SAFETY: nothing else accesses this memory, and the allocators panic if initialised twice.
    unsafe {
        HEAP.shared
            .init(addr_of_mut!(SHARED) as usize, SHARED_BYTES);
        HEAP.measured
            .init(addr_of_mut!(MEASURED) as usize, MEASURED_BYTES);
    }
}

/// Calls `run` with allocation tracking set to `enabled`, then restores the previous setting.
pub fn with_tracking<R>(enabled: bool, run: impl FnOnce() -> R) -> R {
    let before = HEAP.enabled.swap(enabled, Relaxed);
    let result = run();
    HEAP.enabled.store(before, Relaxed);
    result
}

/// Returns and resets the peak of the measured member's heap usage, in bytes.
pub fn take_peak_bytes() -> usize {
    HEAP.peak_bytes.swap(0, Relaxed)
}

/// Returns and resets the size of the smallest heap that would have sufficed. That is the peak plus
/// fragmentation: the allocator takes the first gap that fits, so it never needed what lies beyond.
pub fn take_extent_bytes() -> usize {
    HEAP.extent_bytes.swap(0, Relaxed)
}
