//! Heapsort. The standard library's sort is faster, but costs 7 kB of flash on a microcontroller.

/// Sorts in ascending order, in place.
pub fn sort<T: Copy + Ord>(items: &mut [T]) {
    let len = items.len();
    for root in (0..len / 2).rev() {
        sift_down(items, root);
    }
    for end in (1..len).rev() {
        items.swap(0, end);
        sift_down(&mut items[..end], 0);
    }
}

/// Sifts the item at `root` down to restore the max-heap property.
fn sift_down<T: Copy + Ord>(heap: &mut [T], mut root: usize) {
    loop {
        let mut child = 2 * root + 1;
        if child + 1 < heap.len() && heap[child] < heap[child + 1] {
            child += 1;
        }
        if child >= heap.len() || heap[child] <= heap[root] {
            return;
        }
        heap.swap(root, child);
        root = child;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use alloc::vec::Vec;

    #[test]
    fn sort_agrees_with_the_standard_library() {
        let mut random = Random::new(5);
        for len in 0..200 {
            let mut numbers: Vec<u64> = (0..len).map(|_| random.below(100).into()).collect();
            let mut expected = numbers.clone();
            expected.sort_unstable();
            sort(&mut numbers);
            assert_eq!(numbers, expected);
        }
    }
}
