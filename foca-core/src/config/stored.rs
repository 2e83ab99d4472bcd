//! Support for stored settings that have other fields than this build.

/// The value of `Detector::refusals` in settings that predate it.
pub(super) const fn refusals() -> bool {
    true
}

/// The value of `Settings::handover_delay` in settings that lack it.
#[cfg(feature = "extensions")]
pub(super) const fn handover_delay() -> core::time::Duration {
    core::time::Duration::from_secs(2)
}

/// A setting that this build lacks. Its name is accepted, and it has no position.
#[cfg(any(test, not(feature = "extensions")))]
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct Ignored;

#[cfg(any(test, not(feature = "extensions")))]
impl<'de> serde::Deserialize<'de> for Ignored {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Formats without names, such as postcard, fail here without reading anything. That is
        // right, because this build writes nothing for the setting.
        let _ = serde::de::IgnoredAny::deserialize(deserializer);
        Ok(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Stored {
        known: u8,
        #[serde(default)]
        absent: Ignored,
    }

    #[test]
    fn ignored_setting_has_a_name_but_no_position() {
        let expected = Stored {
            known: 7,
            absent: Ignored,
        };
        for json in [r#"{"absent": {"secs": 2}, "known": 7}"#, r#"{"known": 7}"#] {
            assert_eq!(serde_json::from_str::<Stored>(json).expect(json), expected);
        }
        let (stored, rest) = postcard::take_from_bytes::<Stored>(&[7, 9]).expect("valid");
        assert_eq!((&stored, rest), (&expected, &[9][..]));
        let decoded = bincode::serde::decode_from_slice(&[7, 9], bincode::config::standard());
        assert_eq!(decoded.expect("valid"), (expected, 1));
    }
}
