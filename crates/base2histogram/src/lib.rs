//! Disables openraft's internal histograms, by replacing the crate that implements them.
//!
//! openraft records samples even without its `runtime-stats` feature, although nothing can read
//! them then. The original crate fills 25 MiB of lookup tables when the first histogram is created,
//! which is most of an idle controller's memory and delays its start. This crate has only the items
//! that openraft names without that feature, so enabling the feature fails to compile.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that discards its samples.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates a histogram, without allocating.
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a sample.
    pub const fn record(&mut self, _sample: u64) {}

    /// Discards `count` equal samples.
    pub const fn record_n(&mut self, _sample: u64, _count: u64) {}

    /// Returns the summary of an empty histogram.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The summary of a histogram. All fields are zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PercentileStats {
    /// The number of samples.
    pub samples: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// An empty chart.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates a chart.
    pub const fn new() -> Self {
        Self
    }

    /// Returns the chart unchanged, because the histogram has no samples.
    #[must_use]
    pub const fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
