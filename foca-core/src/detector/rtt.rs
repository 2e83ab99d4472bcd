//! Smoothed round-trip time of probes. It is exported as a statistic and does not affect the
//! protocol.

use core::time::Duration;

use foca_base::micros;

/// A new round-trip sample contributes `1 / SAMPLE_SHARE` of the smoothed value (RFC 6298, section
/// 2).
const SAMPLE_SHARE: u64 = 8;

/// Smoothed round-trip time in microseconds, scaled by [`SAMPLE_SHARE`]. Zero before the first
/// sample.
#[derive(Default)]
pub(crate) struct RoundTrip(u64);

impl RoundTrip {
    pub(crate) fn add(&mut self, sample: Duration) {
        let sample = micros(sample);
        self.0 = match self.0 {
            0 => sample.saturating_mul(SAMPLE_SHARE),
            sum => (sum - sum / SAMPLE_SHARE).saturating_add(sample),
        };
    }

    pub(crate) const fn smoothed(&self) -> Duration {
        Duration::from_micros(self.0 / SAMPLE_SHARE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smoothing_follows_rfc_6298() {
        let mut rtt = RoundTrip::default();
        let mut expected = 100.0;
        for (index, sample) in [100, 120, 80, 300, 1, 500].into_iter().enumerate() {
            rtt.add(Duration::from_millis(sample));
            if index > 0 {
                expected = 0.875 * expected + 0.125 * sample as f64;
            }
            let smoothed = rtt.smoothed().as_secs_f64() * 1e3;
            assert!((smoothed - expected).abs() < 2e-3, "{smoothed} {expected}");
        }
    }
}
