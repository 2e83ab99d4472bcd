//! Resource usage of the current process.

/// Values for the standard Prometheus `process_*` metrics.
pub(crate) struct ProcessStats {
    /// Start time in seconds since the Unix epoch.
    pub(crate) started: f64,
    pub(crate) resident_bytes: u64,
    pub(crate) cpu_seconds: f64,
}

impl ProcessStats {
    /// Reads the statistics from `/proc`. Linux only.
    #[cfg(target_os = "linux")]
    pub(crate) fn read() -> Option<Self> {
        use std::fs::read_to_string;

        /// `USER_HZ`, the unit of times in `/proc`, on all common architectures.
        const TICKS_PER_SECOND: f64 = 100.0;

        let stat = read_to_string("/proc/self/stat").ok()?;
        // The second field is the command name in parentheses, and may itself contain spaces and
        // parentheses. Parsing therefore starts at the third field.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let seconds = |field: usize| {
            let ticks: f64 = fields.get(field - 3)?.parse().ok()?;
            Some(ticks / TICKS_PER_SECOND)
        };
        let number = |file: &str, key: &str| -> Option<u64> {
            let text = read_to_string(file).ok()?;
            let value = text.lines().find_map(|line| line.strip_prefix(key))?;
            value.split_whitespace().next()?.parse().ok()
        };
        Some(Self {
            started: number("/proc/stat", "btime ")? as f64 + seconds(22)?,
            resident_bytes: number("/proc/self/status", "VmRSS:")? * 1_024,
            cpu_seconds: seconds(14)? + seconds(15)?,
        })
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) const fn read() -> Option<Self> {
        None
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn stats_of_current_process_are_plausible() {
        let process = ProcessStats::read().expect("Linux");
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let age = now.expect("after 1970").as_secs_f64() - process.started;
        assert!((-2.0..600.0).contains(&age), "{age}");
        assert!((1_000_000..10_000_000_000).contains(&process.resident_bytes));
        assert!((0.0..600.0).contains(&process.cpu_seconds));
    }
}
