//! Options that adjust the protocol settings of `--profile`.

use std::ops::RangeInclusive;
use std::time::Duration;

use clap::Args;
use foca_agent_os::time::parse_time;
use foca_runtime_tokio::Config;

/// Valid values of `--datagram-size`, in bytes. The minimum still holds the largest query response,
/// even with encryption and IPv6 addresses. The maximum is about the size of a jumbo frame.
const DATAGRAM_SIZES: RangeInclusive<usize> = 1_172..=9_000;

/// Valid values of `--probe-interval`. Below this range, scheduling delays look like failures.
const PROBE_INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(60);

/// Maximum value of `--pause-tolerance`. It is well below the time for which a departed member's
/// tombstone is kept.
const PAUSE_TOLERANCE_MAX: Duration = Duration::from_secs(3_600);

#[derive(Args, Clone, Debug, Default)]
pub struct Tuning {
    /// Extra time for which a silent member stays suspect before it is declared down, such as 10s,
    /// to survive garbage collection or VM migration. Delays the detection of a failed host, but
    /// not that of a crashed process if ICMP errors arrive. The lowest value in the cluster
    /// decides. Defaults to 3s, or 0s with --profile wan or local, and for standby with lan.
    #[arg(long, value_name = "TIME", value_parser = parse_pause_tolerance)]
    pub pause_tolerance: Option<Duration>,

    /// Time between probes, from 100ms to 1m. The failure detector's timeouts scale with it. Use
    /// the same on all members. Defaults to that of --profile.
    #[arg(long, value_name = "TIME", value_parser = parse_probe_interval)]
    probe_interval: Option<Duration>,

    /// Largest UDP payload to send or accept, from 1172 to 9000: at most the path MTU minus 28, or
    /// minus 48 with IPv6. Use the same on all members. Defaults to 1232.
    #[arg(long, value_name = "BYTES", value_parser = parse_datagram_size)]
    datagram_size: Option<usize>,
}

impl Tuning {
    /// Returns the configuration of a profile with these options applied.
    pub(crate) fn apply(&self, profile: &Config) -> Config {
        let period = self.probe_interval.unwrap_or(profile.probe_period);
        let config = profile.with_probe_period(period).and_then(|config| {
            config.with(|settings| {
                settings.pause_tolerance = self.pause_tolerance.unwrap_or(profile.pause_tolerance);
                settings.datagram_bytes_max =
                    self.datagram_size.unwrap_or(profile.datagram_bytes_max);
            })
        });
        config.expect("the parsers accept only values that are valid with every profile")
    }
}

fn parse_pause_tolerance(text: &str) -> Result<Duration, String> {
    Some(parse_time(text)?)
        .filter(|time| *time <= PAUSE_TOLERANCE_MAX)
        .ok_or_else(|| "expected at most 1h".to_owned())
}

fn parse_probe_interval(text: &str) -> Result<Duration, String> {
    Some(parse_time(text)?)
        .filter(|time| PROBE_INTERVALS.contains(time))
        .ok_or_else(|| "expected a duration from 100ms to 1m".to_owned())
}

fn parse_datagram_size(text: &str) -> Result<usize, String> {
    let size = text.parse().ok();
    size.filter(|size| DATAGRAM_SIZES.contains(size))
        .ok_or_else(|| "expected a number of bytes from 1172 to 9000".to_owned())
}

#[cfg(test)]
mod tests {
    use foca_runtime_tokio::io::Instant;
    use foca_runtime_tokio::limits::QUERY_BYTES_MAX;
    use foca_runtime_tokio::protocol::Node;
    use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec};

    use super::*;
    use crate::options::run_args::AgentOptions;

    fn parse(options: &str) -> Result<Config, String> {
        let line = format!("foca-agent run 127.0.0.1:0 {options}");
        let options = AgentOptions::parse(line.split_whitespace().map(Into::into).collect());
        let options = options.map_err(|error| error.to_string())?;
        Ok(options.protocol())
    }

    #[test]
    fn limits_are_valid_with_every_profile() {
        assert_eq!(parse(""), Ok(Config::lan()));
        for (name, profile) in [
            ("lan", Config::lan()),
            ("wan", Config::wan()),
            ("local", Config::local()),
            ("fast", Config::fast()),
        ] {
            assert_eq!(parse(&format!("--profile {name}")), Ok(profile));
            for (tolerance, interval, size) in [(0, 100, 1_172), (3_600, 60_000, 9_000)] {
                let options = format!(
                    "--profile {name} --pause-tolerance {tolerance} --probe-interval {interval}ms \
                     --datagram-size {size}"
                );
                let config = parse(&options).unwrap();
                assert_eq!(config.pause_tolerance.as_secs(), tolerance);
                assert_eq!(config.probe_period.as_millis(), interval);
                assert_eq!(config.datagram_bytes_max, size);
            }
        }
    }

    #[test]
    fn errors_name_the_valid_range() {
        for (options, expected) in [
            ("--pause-tolerance 61m", "at most 1h"),
            ("--pause-tolerance long", "a duration such as"),
            ("--probe-interval 0", "from 100ms to 1m"),
            ("--probe-interval 500", "from 100ms to 1m"),
            ("--datagram-size 1171", "from 1172 to 9000"),
            ("--datagram-size 9001", "from 1172 to 9000"),
            ("--datagram-size 1kB", "from 1172 to 9000"),
        ] {
            let error = parse(options).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn smallest_datagram_holds_the_largest_query() {
        let addr = "[2001:db8::1]:65535".parse().unwrap();
        let id = NodeId::starting_now(addr);
        let config = NodeConfig::new(id, PostcardCodec)
            .config(parse("--datagram-size 1172").unwrap())
            .secret("00".repeat(16) + "0123456789abcdef0123456789abcdef")
            .meta(&());
        let mut node = Node::new(config, Instant::ZERO).unwrap();
        let payload = [0; QUERY_BYTES_MAX - 1];
        let timeout = Duration::from_secs(1);
        node.query(Instant::ZERO, &id, ("q", &payload), timeout)
            .unwrap();
    }
}
