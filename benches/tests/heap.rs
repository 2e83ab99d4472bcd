//! Tests of the counting allocator.

use foca_core_support::counting::{Counting, measure};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

#[test]
fn kept_and_peak_bytes_are_counted() {
    let (kept, heap) = measure(|| {
        let dropped: Vec<u8> = Vec::with_capacity(5_000);
        drop(dropped);
        let mut kept: Vec<u8> = Vec::with_capacity(1_000);
        kept.reserve_exact(2_000);
        kept
    });
    assert_eq!(kept.capacity(), 2_000);
    assert_eq!(heap.kept_bytes, 2_000);
    assert_eq!(heap.peak_bytes, 5_000);
    assert_eq!(heap.allocations, 3);
}

#[test]
fn only_the_measured_work_is_counted() {
    let before = vec![1_u8; 100];
    let ((), heap) = measure(|| ());
    drop(before);
    assert_eq!(
        (heap.kept_bytes, heap.peak_bytes, heap.allocations),
        (0, 0, 0)
    );
}
