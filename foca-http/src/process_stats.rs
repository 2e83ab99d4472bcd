//! What the system knows about this process.

/// As most programs tell Prometheus.
pub(crate) struct Process {
    /// Seconds since the Unix epoch.
    pub(crate) started: f64,
    pub(crate) resident_bytes: u64,
    pub(crate) cpu_seconds: f64,
}

impl Process {
    /// Only Linux tells.
    #[cfg(target_os = "linux")]
    pub(crate) fn read() -> Option<Self> {
        use std::fs::read_to_string;

        /// The unit of times in these files, on all common machines.
        const TICKS_PER_SECOND: f64 = 100.0;

        let stat = read_to_string("/proc/self/stat").ok()?;
        // The name of the program is in brackets, and can have spaces and brackets. The third field is behind it.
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
    fn process_started_a_moment_ago() {
        let process = Process::read().expect("Linux");
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let age = now.expect("after 1970").as_secs_f64() - process.started;
        assert!((-2.0..600.0).contains(&age), "{age}");
        assert!((1_000_000..10_000_000_000).contains(&process.resident_bytes));
        assert!((0.0..600.0).contains(&process.cpu_seconds));
    }
}
