//! A cursor over fuzzer input, which yields zeros once the input is exhausted.

pub(crate) struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else {
            return 0;
        };
        self.0 = rest;
        *first
    }

    pub(crate) fn number(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    pub(crate) fn word(&mut self) -> u32 {
        u32::from(self.number()) | u32::from(self.number()) << 16
    }

    /// Reads a slice with a one-byte length prefix, truncated to the remaining input.
    pub(crate) fn length_prefixed(&mut self) -> &'a [u8] {
        let len = usize::from(self.byte());
        let (consumed, rest) = self.0.split_at(len.min(self.0.len()));
        self.0 = rest;
        consumed
    }

    /// Reads all remaining input.
    pub(crate) const fn rest(&mut self) -> &'a [u8] {
        let rest = self.0;
        self.0 = &[];
        rest
    }
}
