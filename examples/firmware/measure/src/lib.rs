//! A harness that measures one member's flash, heap and stack usage in a simulated cluster.
//!
//! `sizes` compares the binaries that call [`report`], which differ only in the protocol
//! implementation.

#![no_std]

extern crate alloc;

mod cluster;
pub mod heap;
#[cfg(feature = "meta")]
pub mod meta;
#[path = "../../src/stack.rs"]
mod stack;

use core::panic::PanicInfo;

use cortex_m_semihosting::{debug, hprintln};

pub use cluster::{Cluster, MEASURED, Member, Network, new_measured};

/// Prints the flash size, then the peak heap and stack usage in clusters of 10 and 100 members, all
/// in bytes.
pub fn report<M: Member>() -> ! {
    heap::init();
    let mut columns = [flash_bytes(), 0, 0, 0, 0];
    for (members, columns) in [10, 100].into_iter().zip(columns[1..].chunks_exact_mut(2)) {
        columns[0] = cluster::measure::<M>(members);
        // The stack peak is never reset, so the smaller cluster must run first.
        columns[1] = stack::peak_bytes();
    }
    let [flash, small_heap, small_stack, large_heap, large_stack] = columns;
    hprintln!(
        "{} {} {} {} {}",
        flash,
        small_heap,
        small_stack,
        large_heap,
        large_stack
    );
    exit()
}

/// Ends the emulation successfully.
pub fn exit() -> ! {
    loop {
        debug::exit(debug::EXIT_SUCCESS);
    }
}

/// Returns the size of the flash image.
fn flash_bytes() -> usize {
    unsafe extern "C" {
        static __sidata: u32;
        static __sdata: u32;
        static __edata: u32;
    }
    let variables = &raw const __edata as usize - &raw const __sdata as usize;
    // Flash starts at address zero and ends with the initial values of `.data`.
    &raw const __sidata as usize + variables
}

#[panic_handler]
fn panic(info: &PanicInfo<'_>) -> ! {
    hprintln!("{}", info);
    loop {
        debug::exit(debug::EXIT_FAILURE);
    }
}
