//! Computes the median, its confidence interval and the maximum of small samples.

use std::time::Duration;

/// Converts `duration` to fractional milliseconds.
pub(crate) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

/// Returns the lower median, or 0 if `values` is empty.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
        .get(sorted.len().saturating_sub(1) / 2)
        .copied()
        .unwrap_or(0.0)
}

/// Returns the maximum, or 0 if `values` is empty.
pub(crate) fn largest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Returns the 95 % confidence interval of the median of at least six independent `values`, from
/// their ranks alone.
pub(crate) fn median_interval(values: &[f64]) -> (f64, f64) {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    // The number of values below the true median is binomial, with a variance of a quarter of the count.
    let count = sorted.len() as f64;
    let excluded = ((count - 1.96 * count.sqrt() - 1.0) / 2.0) as usize;
    let (low, high) = (sorted.get(excluded), sorted.iter().nth_back(excluded));
    (low.copied().unwrap_or(0.0), high.copied().unwrap_or(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_interval_has_the_ranks_of_the_sign_test() {
        for (count, ranks) in [(6, (1.0, 6.0)), (10, (2.0, 9.0)), (100, (40.0, 61.0))] {
            let values: Vec<f64> = (1..=count).rev().map(f64::from).collect();
            assert_eq!(median_interval(&values), ranks, "{count} values");
        }
    }
}
