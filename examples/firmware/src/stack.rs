//! Peak stack usage, measured by stack painting.

use cortex_m_rt::STACK_PAINT_VALUE;

/// Returns the peak stack usage in bytes.
pub fn peak_bytes() -> usize {
    unsafe extern "C" {
        static _stack_start: u32;
        static _stack_end: u32;
    }
    let top = &raw const _stack_start;
    let mut word = &raw const _stack_end;
    // SAFETY: the linker places both symbols in the same memory region, and the startup code has
    // painted everything between them.
    while word < top && unsafe { word.read_volatile() } == STACK_PAINT_VALUE {
        word = word.wrapping_add(1);
    }
    top as usize - word as usize
}
