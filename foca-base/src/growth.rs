//! `Vec` growth and shrinking in small steps, to limit unused capacity.

use alloc::vec::Vec;

/// Capacity, in elements, below which a `Vec` is never shrunk.
const SPARE_MAX: usize = 32;

/// Length from which a `Vec` grows by a sixteenth instead of an eighth.
const LARGE: usize = 1_024;

/// Reserves room for one more element. A full `Vec` grows by an eighth, or by a sixteenth if it is
/// large.
///
/// Doubling the capacity would leave up to half of a large `Vec` unused. With these smaller steps
/// each element is moved sixteen times on average, so a push is still amortized O(1).
pub fn make_room<T>(elements: &mut Vec<T>) {
    make_room_for(elements, 1);
}

/// Reserves room for `more` elements, growing by at least the step of [`make_room`].
pub fn make_room_for<T>(elements: &mut Vec<T>, more: usize) {
    if elements.capacity() - elements.len() < more {
        let part = if elements.len() < LARGE { 8 } else { 16 };
        elements.reserve_exact((elements.len() / part).max(4).max(more));
    }
}

/// Shrinks a `Vec` that is less than a quarter full to twice its length.
///
/// It is then half full, far from both resize thresholds, so removal is amortized O(1).
pub fn give_back<T>(elements: &mut Vec<T>) {
    if elements.capacity() > SPARE_MAX && elements.len() < elements.capacity() / 4 {
        elements.shrink_to((elements.len() * 2).max(SPARE_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_by_an_eighth_and_amortised() {
        let mut elements = Vec::new();
        let mut moved = 0;
        for n in 0..100_000_usize {
            let before = elements.capacity();
            make_room(&mut elements);
            if elements.capacity() != before {
                moved += n;
            }
            elements.push(n);
            assert!(elements.capacity() <= (n + n / 8).max(n + 4), "{n}");
        }
        assert!(moved <= 17 * elements.len(), "{moved}");
    }

    #[test]
    fn growth_is_undone_as_elements_are_removed() {
        let mut elements: Vec<u8> = Vec::with_capacity(4_096);
        elements.resize(1_024, 0);
        give_back(&mut elements);
        assert_eq!(elements.capacity(), 4_096, "a quarter is used");
        elements.pop();
        give_back(&mut elements);
        assert_eq!(elements.capacity(), 2_046);
        elements.clear();
        give_back(&mut elements);
        assert_eq!(elements.capacity(), SPARE_MAX);
    }
}
