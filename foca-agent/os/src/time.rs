//! Parsing and formatting of durations and timestamps.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

const UNITS: [(&str, u64); 4] = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)];

/// Maximum number of digits in a duration, which is the number of digits in `u64::MAX`. With more
/// digits, adding up the parts of a duration can overflow and make humantime panic.
const DIGITS_MAX: usize = 20;

/// The end of the year 9999, which every platform's `SystemTime` and RFC 3339 can represent.
pub const UNIX_SECONDS_MAX: f64 = 253_402_300_799.0;

/// Returns the time since boot, which all processes share. On Linux it includes suspends.
#[cfg(unix)]
pub fn uptime() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = nix::time::ClockId::CLOCK_BOOTTIME;
    #[cfg(not(target_os = "linux"))]
    let clock = nix::time::ClockId::CLOCK_MONOTONIC;
    clock.now().expect("the system has this clock").into()
}

/// Parses a duration such as `500ms`, `10s`, `1m30s` or `1d`. A bare number is in seconds.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let text = text.strip_prefix('+').unwrap_or(text);
    if text.bytes().all(|byte| byte.is_ascii_digit())
        && let Ok(seconds) = text.parse()
    {
        return Ok(Duration::from_secs(seconds));
    }
    // humantime would read `5M` as five months, and `1 30s` as 130 seconds.
    if text
        .split(|char: char| !char.is_alphabetic())
        .any(|unit| unit == "M")
    {
        return Err("`M` is ambiguous: write `m` for minutes, or `months`".to_owned());
    }
    let is_digit = |char: char| char.is_ascii_digit();
    let words = text.split_whitespace();
    let mut pairs = words.clone().zip(words.skip(1));
    let lacks_unit =
        pairs.any(|(left, right)| left.ends_with(is_digit) && right.starts_with(is_digit));
    let invalid = || "expected a duration such as 500ms, 10s, 1m30s, 2h or 7d".to_owned();
    if lacks_unit || text.matches(is_digit).count() > DIGITS_MAX {
        return Err(invalid());
    }
    humantime::parse_duration(text).map_err(|_| invalid())
}

/// Returns a duration in whole seconds, as the control API expects. It rounds up, so that `500ms`
/// does not become zero.
pub fn seconds_rounded_up(duration: Duration) -> u64 {
    let fraction = u64::from(duration.subsec_nanos() > 0);
    duration.as_secs().saturating_add(fraction)
}

/// Formats elapsed seconds in the largest unit that fits, such as `3d`.
pub fn age(seconds: f64) -> String {
    let seconds = seconds.max(0.0) as u64;
    let (unit, unit_seconds) = UNITS
        .iter()
        .find(|(_, unit_seconds)| seconds >= *unit_seconds)
        .unwrap_or(&UNITS[3]);
    format!("{}{unit}", seconds / unit_seconds)
}

/// Returns the current time in seconds since the Unix epoch.
pub fn now() -> f64 {
    unix_seconds(SystemTime::now())
}

/// Returns `time` in seconds since the Unix epoch.
pub fn unix_seconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

/// Formats a Unix timestamp as a UTC date and time, such as `2026-09-21 14:13:20Z`.
pub fn date(unix_seconds: f64) -> String {
    let time = UNIX_EPOCH + Duration::from_secs(unix_seconds.min(UNIX_SECONDS_MAX) as u64);
    let text = humantime::format_rfc3339_seconds(time).to_string();
    text.replace('T', " ")
}

/// Formats the UTC time of day of a Unix timestamp, such as `14:13:20Z`.
pub(crate) fn time_of_day(seconds: u64) -> String {
    let hours = seconds / 3_600 % 24;
    let minutes = seconds / 60 % 60;
    format!("{hours:02}:{minutes:02}:{:02}Z", seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_formats_durations() {
        let seconds = ["90", "90s", "2m", "1d"].map(|text| parse_time(text).expect(text).as_secs());
        assert_eq!(seconds, [90, 90, 120, 86_400]);
        for bad in ["", "s", "-1s", "ten", "99999999999999999d"] {
            assert!(parse_time(bad).is_err(), "{bad}");
        }
        assert_eq!(
            [0.4, 59.0, 7_199.0, 3e5].map(age),
            ["0s", "59s", "1h", "3d"]
        );
    }

    #[test]
    fn dates_match_the_gregorian_calendar() {
        // The expected values come from `date --utc --date @...`.
        for (seconds, expected) in [
            (0.0, "1970-01-01 00:00:00Z"),
            (951_782_400.0, "2000-02-29 00:00:00Z"),
            (1_790_000_000.5, "2026-09-21 14:13:20Z"),
            (4_107_542_399.0, "2100-02-28 23:59:59Z"),
            (4_107_542_400.0, "2100-03-01 00:00:00Z"),
            (-1.0, "1970-01-01 00:00:00Z"),
            (f64::MAX, "9999-12-31 23:59:59Z"),
        ] {
            assert_eq!(date(seconds), expected);
        }
    }

    #[test]
    fn durations_can_be_compound_or_fractional() {
        for (text, millis) in [
            ("1m30s", 90_000),
            ("1h 5min", 3_900_000),
            ("500ms", 500),
            ("1.5h", 5_400_000),
            ("+5", 5_000),
            ("+007s", 7_000),
            ("0", 0),
        ] {
            assert_eq!(
                parse_time(text),
                Ok(Duration::from_millis(millis)),
                "{text}"
            );
        }
        for bad in [
            "5M",
            "1h5M",
            "1 30s",
            "1m30",
            "1,5h",
            "1.5",
            "18446744073709551615s1000ms",
        ] {
            assert!(parse_time(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn fractions_of_a_second_round_up() {
        let durations = [0, 500, 1_000, 1_001].map(Duration::from_millis);
        assert_eq!(durations.map(seconds_rounded_up), [0, 1, 1, 2]);
    }
}
