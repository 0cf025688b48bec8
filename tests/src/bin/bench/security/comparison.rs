//! [`Comparison`]: alternates short rounds between a baseline and a variant, and reports their ratio.
//!
//! The two rounds of a pair are adjacent, so a change in the machine's speed affects both.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::PART;
use super::load::{Load, Round, Target, Workload};
use crate::report::Report;
use crate::statistics::{median, median_interval};

/// The length of the unmeasured first round, which includes the HTTP logins.
const WARM_UP: Duration = Duration::from_millis(200);

/// What a comparison reports.
#[derive(Debug, Clone, Copy)]
pub(super) enum Metric {
    Throughput,
    CpuTime,
}

impl Metric {
    const fn unit(self) -> &'static str {
        match self {
            Self::Throughput => "requests/s",
            Self::CpuTime => "CPU µs/request",
        }
    }

    const fn of(self, round: Round) -> f64 {
        match self {
            Self::Throughput => round.requests_per_second,
            Self::CpuTime => round.cpu_micros,
        }
    }
}

/// The rounds of one workload.
#[derive(Debug)]
pub(super) struct Comparison {
    workload: Workload,
    /// The baseline's round and the variant's round.
    pairs: Vec<[Round; 2]>,
}

impl Comparison {
    /// Runs `pairs` rounds on each of `targets`, which are the baseline and the variant.
    pub(super) async fn run(
        targets: &[Target<'_>; 2],
        workload: Workload,
        pairs: usize,
        round: Duration,
    ) -> Result<Self> {
        let pairs = alternate(targets, workload, pairs, round).await;
        let pairs = pairs.with_context(|| {
            let [baseline, variant] = targets.map(|target| target.cluster.report());
            format!("{workload}\n{baseline}{variant}")
        })?;
        Ok(Self { workload, pairs })
    }

    /// Combines this comparison with one in which the two brokers had swapped roles. The geometric
    /// mean of two ratios cancels a constant difference in speed between the brokers.
    pub(super) fn combine(&self, swapped: &Self) -> Self {
        let mean = |left: Round, right: Round| Round {
            requests_per_second: (left.requests_per_second * right.requests_per_second).sqrt(),
            cpu_micros: (left.cpu_micros * right.cpu_micros).sqrt(),
        };
        let pairs = self.pairs.iter().zip(&swapped.pairs);
        let pairs = pairs.map(|(left, right)| [0, 1].map(|side| mean(left[side], right[side])));
        Self {
            workload: self.workload,
            pairs: pairs.collect(),
        }
    }

    /// Returns the variant's value in each pair as a percentage of the baseline's.
    fn percentages(&self, metric: Metric) -> Vec<f64> {
        let pairs = self.pairs.iter().map(|pair| pair.map(|it| metric.of(it)));
        pairs
            .map(|[baseline, variant]| 100.0 * variant / baseline)
            .collect()
    }

    /// Prints one row of the table, and records its figures under `title`.
    pub(super) fn add_to_report(&self, report: &mut Report, title: &str, metric: Metric) {
        let (workload, unit) = (self.workload, metric.unit());
        let [baseline, variant] = [0, 1].map(|side| {
            let values: Vec<f64> = self.pairs.iter().map(|it| metric.of(it[side])).collect();
            median(&values)
        });
        let percentages = self.percentages(metric);
        let (ratio, (low, high)) = (median(&percentages), median_interval(&percentages));
        println!(
            "{workload:<24} {unit:<15} {baseline:>10.1} {variant:>10.1} {ratio:>9.1} % {low:>7.1} to {high:.1}"
        );
        let figures = [
            ("baseline", baseline, unit),
            ("variant", variant, unit),
            ("relative to the baseline", ratio, "%"),
            ("lower confidence bound", low, "%"),
            ("upper confidence bound", high, "%"),
        ];
        for (label, value, figure_unit) in figures {
            let label = format!("{title}, {workload}, {unit}: {label}");
            report.record(PART, label, value, figure_unit);
        }
    }
}

pub(super) fn print_header(title: &str) {
    println!(
        "{title}\n{:<40} {:>10} {:>10} {:>11} {:>16}",
        "", "baseline", "variant", "ratio", "95 % interval"
    );
}

/// Runs the rounds, and checks that the logs have grown by exactly the acknowledged records.
async fn alternate(
    targets: &[Target<'_>; 2],
    workload: Workload,
    count: usize,
    length: Duration,
) -> Result<Vec<[Round; 2]>> {
    let committed_before = committed_records(targets).await?;
    let mut baseline = Load::connect(targets[0], workload).await?;
    let mut variant = Load::connect(targets[1], workload).await?;
    baseline.run_round(WARM_UP).await?;
    variant.run_round(WARM_UP).await?;
    // With strict alternation, every round follows a round of the other side.
    let mut pairs = Vec::with_capacity(count);
    for _ in 0..count {
        pairs.push([
            baseline.run_round(length).await?,
            variant.run_round(length).await?,
        ]);
    }
    let acknowledged = baseline.acknowledged_records + variant.acknowledged_records;
    let expected = committed_before + acknowledged;
    let committed = committed_records(targets).await?;
    ensure!(
        committed == expected,
        "the logs have {committed} records instead of {expected}"
    );
    Ok(pairs)
}

/// Returns the records of both targets together. A cluster that they share counts once.
async fn committed_records([baseline, variant]: &[Target<'_>; 2]) -> Result<u64> {
    let records = baseline.committed_records().await?;
    if std::ptr::eq(baseline.cluster, variant.cluster) {
        return Ok(records);
    }
    Ok(records + variant.committed_records().await?)
}

#[cfg(test)]
mod tests {
    use super::super::load::{Action, Protocol};
    use super::*;

    #[test]
    fn combine_cancels_a_constant_difference_between_the_brokers() {
        let comparison = |cpu_micros: [f64; 2]| Comparison {
            workload: Workload(Protocol::Http, Action::SmallRead),
            pairs: vec![cpu_micros.map(|cpu_micros| Round {
                requests_per_second: 1.0,
                cpu_micros,
            })],
        };
        // The variant costs 2 % more, and the second broker is 10 % slower.
        let combined = comparison([100.0, 112.2]).combine(&comparison([110.0, 102.0]));
        let percentage = combined.percentages(Metric::CpuTime)[0];
        assert!((percentage - 102.0).abs() < 1e-9, "{percentage}");
    }
}
