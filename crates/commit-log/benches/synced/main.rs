//! Benchmarks synced appends: `cargo bench -p trimaran-commit-log --bench synced`.
//!
//! Each log always has a fixed number of pending appends of one 1 KiB record. As in the broker,
//! pending appends are written together, each log has one flush in progress, and each acknowledged
//! append is followed by another. The `bare` baseline writes the same bytes to growing files, with
//! one `fdatasync` per write and the same number of threads as the flusher. The variants run
//! alternately, and results are medians of the rounds.

#[path = "../fixture/mod.rs"]
mod fixture;

mod bare;
mod ours;

use std::time::Duration;

use fixture::median;

const ROUNDS: usize = 3;
/// The number of flusher threads in a broker.
const THREADS: usize = 16;

/// Pairs of log count and pending appends per log.
const LOADS: [(usize, usize); 7] = [
    (1, 1),
    (1, 8),
    (1, 64),
    (12, 5),
    (100, 1),
    (100, 8),
    (100, 64),
];

/// A workload and its duration.
#[derive(Debug, Clone, Copy)]
struct Load {
    logs: usize,
    pending_per_log: usize,
    duration: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Measurement {
    batches_per_second: f64,
    batches_per_sync: f64,
    /// The 99th percentile of flush latency.
    p99_ms: f64,
}

/// Returns the 99th percentile of the latencies, or 0 if there are none.
fn p99(mut latencies: Vec<f64>) -> f64 {
    latencies.sort_by(f64::total_cmp);
    let percentile = latencies.get(latencies.len() * 99 / 100);
    percentile.copied().unwrap_or_default()
}

/// The strategy that a log uses to flush.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FlushStrategy {
    Journal,
    Preallocated,
    Growing,
}

/// The strategies and their row labels.
const STRATEGIES: [(&str, FlushStrategy); 3] = [
    ("log, journal", FlushStrategy::Journal),
    ("log, preallocated", FlushStrategy::Preallocated),
    ("log, growing", FlushStrategy::Growing),
];

fn main() {
    let is_quick = std::env::args().any(|argument| argument == "--quick");
    let duration = Duration::from_millis(if is_quick { 300 } else { 1_000 });
    println!(
        "{:>5} {:>8} {:<17} {:>10} {:>8} {:>13} {:>7} {:>8}",
        "logs", "waiting", "", "batches/s", "MB/s", "batches/sync", "p99 ms", "of bare"
    );
    for (logs, pending_per_log) in LOADS {
        measure_load(Load {
            logs,
            pending_per_log,
            duration,
        });
    }
}

fn measure_load(load: Load) {
    let mut bare = Vec::new();
    let mut strategy_results: Vec<Vec<Measurement>> =
        STRATEGIES.iter().map(|_| Vec::new()).collect();
    for round in 0..=ROUNDS {
        let round_baseline = bare::run(load);
        let round_results = STRATEGIES.map(|(_, strategy)| ours::run(load, strategy));
        // The first round is a warm-up and is not counted.
        if round > 0 {
            bare.push(round_baseline);
            strategy_results
                .iter_mut()
                .zip(round_results)
                .for_each(|(results, result)| results.push(result));
        }
    }
    let bare = medians(&bare);
    print_row(load, "bare, growing", bare, bare);
    for ((name, _), measured) in STRATEGIES.iter().zip(&strategy_results) {
        print_row(load, name, medians(measured), bare);
    }
}

fn medians(measured: &[Measurement]) -> Measurement {
    let median_of = |value: fn(&Measurement) -> f64| median(measured.iter().map(value).collect());
    Measurement {
        batches_per_second: median_of(|it| it.batches_per_second),
        batches_per_sync: median_of(|it| it.batches_per_sync),
        p99_ms: median_of(|it| it.p99_ms),
    }
}

fn print_row(load: Load, name: &str, measured: Measurement, bare: Measurement) {
    let batch_bytes = fixture::batch_bytes(1).len() as f64;
    println!(
        "{:>5} {:>8} {name:<17} {:>10.0} {:>8.1} {:>13.1} {:>7.1} {:>6.0} %",
        load.logs,
        load.pending_per_log,
        measured.batches_per_second,
        measured.batches_per_second * batch_bytes / 1e6,
        measured.batches_per_sync,
        measured.p99_ms,
        100.0 * measured.batches_per_second / bare.batches_per_second,
    );
}
