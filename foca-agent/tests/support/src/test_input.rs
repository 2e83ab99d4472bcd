//! Seeded input for property tests of the parsers.

/// A deterministic generator of random test input, based on xorshift64.
pub struct Generator(u64);

impl Generator {
    /// Creates a generator whose output depends only on `seed`.
    pub const fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    /// Returns a number below `limit`.
    pub const fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 32) as usize % limit
    }

    /// Returns one of `items`.
    pub const fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Returns a random tag value with characters that are special in tag files or TOML.
    pub fn value(&mut self) -> String {
        let pieces = [
            "a", "7", " ", "#", "=", ",", "\"", "'", "\\", "[", "é", "🦭",
        ];
        let value: String = (0..self.below(8)).map(|_| self.pick(&pieces)).collect();
        value.trim().to_owned()
    }

    /// Returns `text` as an editor might save it, with randomly chosen line endings, padding around
    /// lines, and character encoding, and as the agent then reads it.
    pub fn save_and_read(&mut self, text: &str) -> String {
        let newline = self.pick(&["\n", "\r\n"]);
        let mut saved = String::new();
        for line in text.lines() {
            let indent = self.pick(&["", "  ", "\t", newline]);
            saved.extend([indent, line, self.pick(&["", " ", "\t"]), newline]);
        }
        let marked = format!("\u{feff}{saved}");
        let bytes = match self.below(4) {
            0 => saved.into_bytes(),
            1 => marked.into_bytes(),
            2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        };
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, bytes).expect("a file");
        foca_runtime_tokio::read_text_file(file.path(), 1 << 20).expect("text")
    }

    /// Replaces a few random ranges of `text` with fragments of tag file or TOML syntax.
    pub fn corrupt(&mut self, text: &str) -> String {
        let pieces = [
            "", "\"", "'", "\\", "=", " #", "[", "]", "{", "}", ",", ".", "-", "\r", "\n",
            "\u{a0}", "\u{feff}", "é", "e19", "false", "[tag]\n",
        ];
        let mut chars: Vec<char> = text.chars().collect();
        for _ in 0..=self.below(3) {
            let start = self.below(chars.len() + 1);
            let end = chars.len().min(start + self.below(4));
            chars.splice(start..end, self.pick(&pieces).chars());
        }
        chars.into_iter().collect()
    }
}
