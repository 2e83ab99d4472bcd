//! Summary statistics.

/// A statistical sample, stored in ascending order.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample(Vec<f64>);

impl Sample {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the mean, or NaN if the sample is empty.
    pub(super) fn mean(&self) -> f64 {
        self.0.iter().sum::<f64>() / self.0.len() as f64
    }

    /// Returns the standard error of the mean.
    pub(super) fn standard_error(&self) -> f64 {
        let mean = self.mean();
        let squares: f64 = self.0.iter().map(|value| (value - mean).powi(2)).sum();
        let count = self.0.len() as f64;
        (squares / (count - 1.0) / count).sqrt()
    }

    pub(super) fn median(&self) -> f64 {
        self.percentile(50.0)
    }

    /// Returns a linearly interpolated percentile, or NaN if the sample is empty.
    pub(super) fn percentile(&self, percent: f64) -> f64 {
        let Some(last) = self.0.len().checked_sub(1) else {
            return f64::NAN;
        };
        let rank = last as f64 * percent.clamp(0.0, 100.0) / 100.0;
        let below = self.0[rank.floor() as usize];
        let above = self.0[rank.ceil() as usize];
        // Interpolating between two infinities would give NaN.
        if below == above {
            below
        } else {
            below + (above - below) * rank.fract()
        }
    }

    /// Returns the cumulative distribution as (value, percent) points, one per percent.
    pub(super) fn distribution(&self) -> Vec<(f64, f64)> {
        let value = |percent: u32| (self.percentile(percent.into()), percent.into());
        (0..=100).map(value).collect()
    }

    pub(super) fn min(&self) -> f64 {
        self.percentile(0.0)
    }

    pub(super) fn max(&self) -> f64 {
        self.percentile(100.0)
    }
}

impl FromIterator<f64> for Sample {
    fn from_iter<T: IntoIterator<Item = f64>>(values: T) -> Self {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        Self(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_interpolated() {
        let sample: Sample = [4.0, 1.0, 2.0, 3.0].into_iter().collect();
        assert_eq!(sample.median(), 2.5);
        assert_eq!(
            [0.0, 100.0].map(|percent| sample.percentile(percent)),
            [1.0, 4.0]
        );
        assert_eq!(sample.percentile(90.0), 3.7);
        assert_eq!(sample.mean(), 2.5);
        assert!(Sample::default().median().is_nan());
    }

    #[test]
    fn standard_error_is_that_of_the_mean() {
        let sample: Sample = [2.0, 4.0, 4.0, 4.0, 5.0, 5.0, 7.0, 9.0]
            .into_iter()
            .collect();
        // The squared deviations from the mean of 5 sum to 32.
        assert_eq!(sample.standard_error(), (32.0_f64 / 7.0 / 8.0).sqrt());
    }
}
