//! The allocator, panic handler and entry point that `std` would provide.

use core::alloc::{GlobalAlloc, Layout};
use core::cell::UnsafeCell;
use core::ffi::{c_char, c_int};
use core::panic::PanicInfo;
use core::sync::atomic::{AtomicUsize, Ordering};

use crate::all_join;

/// Capacity of the bump allocator.
const HEAP_BYTES: usize = 16 << 20;

// The C library provides process startup and exit.
#[link(name = "c")]
unsafe extern "C" {
    fn _exit(code: c_int) -> !;
}

#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    // SAFETY: it may be called at any time and does not return.
    unsafe { _exit(101) }
}

// SAFETY: the symbol that the start-up code of the C library calls, with its signature.
#[unsafe(no_mangle)]
extern "C" fn main(_count: c_int, _arguments: *const *const c_char) -> c_int {
    if all_join() { 0 } else { 1 }
}

/// Referenced by `core` and `alloc`, although nothing unwinds.
// SAFETY: only `std` would define this symbol too, and it is not linked.
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() {}

/// A bump allocator that never frees.
struct Heap {
    memory: UnsafeCell<[u8; HEAP_BYTES]>,
    used: AtomicUsize,
}

// SAFETY: no byte is handed out twice, because `used` only grows, atomically.
unsafe impl Sync for Heap {}

#[global_allocator]
static HEAP: Heap = Heap {
    memory: UnsafeCell::new([0; HEAP_BYTES]),
    used: AtomicUsize::new(0),
};

// SAFETY: each allocation is aligned, large enough and disjoint from all earlier ones.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let start = self.memory.get() as usize;
        let mut from = 0;
        let taken = self
            .used
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
                from = (start + used).next_multiple_of(layout.align()) - start;
                let end = from.checked_add(layout.size())?;
                (end <= HEAP_BYTES).then_some(end)
            });
        match taken {
            // SAFETY: `from` lies within the memory.
            Ok(_) => unsafe { self.memory.get().cast::<u8>().add(from) },
            Err(_) => core::ptr::null_mut(),
        }
    }

    unsafe fn dealloc(&self, _pointer: *mut u8, _layout: Layout) {}
}
