//! CRC-32 (IEEE). Bare-metal targets use a compact implementation, because the fast one needs 16
//! KiB of flash for its tables.

#[cfg(not(target_os = "none"))]
pub(crate) use crc32fast::hash;
#[cfg(target_os = "none")]
pub(crate) use small::hash;

#[cfg(any(target_os = "none", test))]
mod small {
    /// The polynomial in reversed bit order.
    const POLYNOMIAL: u32 = 0xedb8_8320;

    /// The CRC remainder of each 4-bit value.
    const TABLE: [u32; 16] = {
        let mut table = [0; 16];
        let mut index = 0;
        while index < table.len() {
            let mut remainder = index as u32;
            let mut bit = 0;
            while bit < 4 {
                remainder = (remainder >> 1) ^ (POLYNOMIAL * (remainder & 1));
                bit += 1;
            }
            table[index] = remainder;
            index += 1;
        }
        table
    };

    /// Computes the CRC-32 of `bytes`, four bits at a time.
    pub(crate) fn hash(bytes: &[u8]) -> u32 {
        !bytes.iter().fold(u32::MAX, |remainder, byte| {
            let step = |remainder: u32| (remainder >> 4) ^ TABLE[(remainder & 15) as usize];
            step(step(remainder ^ u32::from(*byte)))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    #[test]
    fn both_implementations_agree() {
        let bytes: Vec<u8> = (0..1_000_u32).map(|n| ((n * n) >> 3) as u8).collect();
        for end in 0..bytes.len() {
            assert_eq!(
                super::small::hash(&bytes[..end]),
                super::hash(&bytes[..end])
            );
        }
        assert_eq!(super::small::hash(b"123456789"), 0xcbf4_3926);
    }
}
