//! Seeded property tests of the secret file parser.

use std::fs;

use foca_codec::ClusterTag;

use crate::Secret;
use crate::crypto::SealingKey;

/// Xorshift (Marsaglia 2003).
struct Rng(u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.next() as usize % items.len()]
    }

    fn key(&mut self) -> String {
        (0..4).map(|_| format!("{:016x}", self.next())).collect()
    }
}

fn key_ids(secret: &Secret) -> Vec<crate::crypto::KeyId> {
    let keys = secret.keys(ClusterTag::DEFAULT).expect("valid keys");
    keys.iter().map(SealingKey::id).collect()
}

#[test]
fn keys_survive_line_endings_encodings_and_whitespace() {
    let temporary = tempfile::tempdir().expect("a directory");
    let path = temporary.path().join("secret");
    let blanks = ["", " ", "\t", "\u{a0}", "\u{feff}"];
    let cases: [fn(&str) -> String; 2] = [str::to_lowercase, str::to_uppercase];
    let mut rng = Rng(0x5EC2_E700_0000_0001);
    for _ in 0..100 {
        let keys: Vec<String> = (0..rng.pick(&[1, 2, 3])).map(|_| rng.key()).collect();
        let newline = rng.pick(&["\n", "\r\n", "\r"]);
        let mut lines = Vec::new();
        for key in &keys {
            let key = rng.pick(&cases)(key);
            lines.push(rng.pick(&["", "# clé de production", " #"]).to_owned());
            lines.push([rng.pick(&blanks), &key, rng.pick(&blanks)].concat());
        }
        let text = lines.join(newline) + rng.pick(&["", newline]);
        let with_bom = format!("\u{feff}{text}");
        let utf16 = with_bom.encode_utf16();
        let bytes = match rng.next() % 4 {
            0 => text.as_bytes().to_vec(),
            1 => with_bom.as_bytes().to_vec(),
            2 => utf16.flat_map(u16::to_le_bytes).collect(),
            _ => utf16.flat_map(u16::to_be_bytes).collect(),
        };
        fs::write(&path, bytes).expect("a file");
        let secret = Secret::read(&path).expect(&text);
        let expected = key_ids(&Secret::from(keys.join("\n")));
        assert_eq!(key_ids(&secret), expected, "{text:?}");
    }
}

#[test]
fn damaged_key_is_rejected_and_never_printed() {
    let mut rng = Rng(0x5EC2_E700_0000_0002);
    for _ in 0..500 {
        let key = rng.key();
        let mut line = key.clone();
        let at = 1 + rng.next() as usize % 63;
        let noise = rng.pick(&["\"", "'", " #", "g", "é", "\u{200b}", "=", ":", "🔑", "0"]);
        match rng.next() % 4 {
            0 => line.insert_str(at, noise),
            1 => drop(line.remove(at)),
            2 => line.push_str(noise),
            _ => line = format!("x{noise}{key}{noise}"),
        }
        let error = Secret::from(&*line).keys(ClusterTag::DEFAULT).err();
        let message = error.expect(&line).to_string();
        assert!(!message.contains(&key[8..16]), "{message}");
    }
}
