//! Measures worst-case sync latency during bulk I/O on the same disk, with and without the log's
//! I/O pacing: `cargo bench -p trimaran-commit-log --bench pauses -- [GIGABYTES] [ROUNDS]`.
//!
//! * Deletion: removes half a gigabyte of segments. Without pacing, each file is removed at once.
//! * Unsynced appends: writes GIGABYTES (default 4) to four logs as fast as possible. Without
//!   pacing, dirty pages accumulate until the kernel writes them back. Writeback starts at 10 % of
//!   free memory and blocks all writers from 15 %, so smaller amounts show no effect.
//!
//! Meanwhile, another log appends and syncs one record at a time. The benchmark reports its sync
//! latencies and the longest bulk append, which in a broker would block a shared thread. The
//! variants run alternately.

#[path = "fixture/mod.rs"]
mod fixture;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use fixture::{append, batch_bytes, median};
use trimaran_commit_log::{
    FlushToken, Flusher, Log, LogConfig, LogContext, RealDisk, RemovalSteps, Remover,
    UnsyncedBudget, UnsyncedLimits,
};
use trimaran_sim_disk::logs;

const LOGS: usize = 4;
const BATCH_RECORDS: usize = 200;
const DELETED_BYTES: u64 = 512 << 20;
const SEGMENT_BYTES: u64 = 256 << 20;
/// How long syncs are measured after a deletion, because the file system frees blocks later.
const AFTER: Duration = Duration::from_secs(3);

/// Latencies of the continuously synced log, and statistics of the bulk appends.
#[derive(Debug, Default, Clone, Copy)]
struct LatencyStats {
    sync_ms_max: f64,
    sync_ms_p99: f64,
    append_ms_max: f64,
    megabytes_per_second: f64,
}

struct BenchDir {
    root: tempfile::TempDir,
    context: LogContext,
}

impl BenchDir {
    /// Creates a log directory with or without I/O pacing.
    fn new(is_paced: bool) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let mut context = LogContext::standalone(Arc::new(RealDisk), root.path());
        if !is_paced {
            let pace = RemovalSteps {
                step_bytes: u64::MAX,
                pause: Duration::ZERO,
            };
            let (disk, health) = (Arc::clone(&context.disk), Arc::clone(&context.health));
            context.remover = Arc::new(Remover::new(disk, health, pace));
            context.unsynced = Arc::new(UnsyncedBudget::new(UnsyncedLimits {
                step_bytes: u64::MAX,
                bytes_max: u64::MAX,
            }));
        }
        Self { root, context }
    }

    fn open(&self, number: usize, flush_messages: u64) -> Log {
        let config = LogConfig {
            flush_messages,
            segment_bytes: SEGMENT_BYTES,
            file_delete_delay_ms: 0,
            ..LogConfig::default()
        };
        let dir = self.root.path().join(format!("t-{number}"));
        logs::log_in(&self.context, &dir, &config)
    }

    /// Runs `work` while another log syncs continuously, and returns the sync latencies.
    fn measure_syncs_during(&self, work: impl FnOnce() -> LatencyStats) -> LatencyStats {
        let (mut log, record) = (self.open(LOGS, 1), batch_bytes(1));
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let syncs = scope.spawn(|| {
                let mut syncs = Vec::new();
                while !is_over.load(Ordering::Relaxed) {
                    append(&mut log, &record, 1);
                    let request = log.begin_flush().expect("a flush is due");
                    let start = Instant::now();
                    for file in &request.files {
                        file.sync_data().expect("syncs");
                    }
                    syncs.push(ms(start));
                    log.flushed(&request.token());
                }
                syncs
            });
            let stats = work();
            is_over.store(true, Ordering::Relaxed);
            let mut syncs = syncs.join().expect("ends");
            syncs.sort_by(f64::total_cmp);
            LatencyStats {
                sync_ms_max: syncs.last().copied().unwrap_or_default(),
                sync_ms_p99: syncs
                    .get(syncs.len() * 99 / 100)
                    .copied()
                    .unwrap_or_default(),
                ..stats
            }
        })
    }
}

fn ms(start: Instant) -> f64 {
    start.elapsed().as_secs_f64() * 1e3
}

fn deletion(is_paced: bool) -> LatencyStats {
    let bench_dir = BenchDir::new(is_paced);
    let (mut log, bytes) = (bench_dir.open(0, 1), batch_bytes(BATCH_RECORDS));
    while log.bytes() < DELETED_BYTES {
        append(&mut log, &bytes, 40);
        sync(&mut log);
    }
    log.advance_log_start(log.log_end());
    let deleted = log.delete_segments(log.log_start()).expect("goes");
    let deleted = deleted.expect("segments were deleted");
    deleted.sync().expect("syncs");
    bench_dir.measure_syncs_during(|| {
        deleted.remove().expect("goes");
        std::thread::sleep(AFTER);
        LatencyStats::default()
    })
}

fn sync(log: &mut Log) {
    if let Some(request) = log.begin_flush() {
        logs::sync(&request);
        log.flushed(&request.token());
    }
}

/// Appends as the broker does: each log has at most one flush in progress, and waits for it when
/// too far ahead of the disk.
fn appends(is_paced: bool, total: u64) -> LatencyStats {
    let bench_dir = BenchDir::new(is_paced);
    let mut logs: Vec<Log> = (0..LOGS).map(|at| bench_dir.open(at, u64::MAX)).collect();
    let flusher = Flusher::start(Arc::clone(&bench_dir.context.health), 16).expect("starts");
    let bytes = batch_bytes(BATCH_RECORDS);
    bench_dir.measure_syncs_during(|| write(&mut logs, &flusher, &bytes, total))
}

fn write(logs: &mut [Log], flusher: &Flusher, bytes: &Bytes, total: u64) -> LatencyStats {
    let (sender, done) = mpsc::channel::<(usize, FlushToken)>();
    let mut is_flushing = [false; LOGS];
    let (mut written, mut append_ms_max) = (0, 0.0_f64);
    let start = Instant::now();
    while written < total {
        let mut was_idle = true;
        for (at, log) in logs.iter_mut().enumerate() {
            if is_flushing[at] && log.must_throttle_appends() {
                continue;
            }
            was_idle = false;
            let start = Instant::now();
            append(log, bytes, 4);
            append_ms_max = append_ms_max.max(ms(start));
            written += 4 * bytes.len() as u64;
            if !is_flushing[at]
                && log.is_flush_due()
                && let Some(request) = log.begin_flush()
            {
                let (sender, token) = (sender.clone(), request.token());
                is_flushing[at] = true;
                let on_done = move |result: Result<(), _>| {
                    result.expect("syncs");
                    // The receiver may be dropped while the last flushes are in progress.
                    let _ = sender.send((at, token));
                };
                flusher.submit(request, Box::new(on_done));
            }
        }
        let first = was_idle.then(|| done.recv().expect("a flush is under way"));
        for (at, token) in first.into_iter().chain(done.try_iter()) {
            logs[at].flushed(&token);
            is_flushing[at] = false;
        }
    }
    LatencyStats {
        append_ms_max,
        megabytes_per_second: written as f64 / 1e6 / start.elapsed().as_secs_f64(),
        ..LatencyStats::default()
    }
}

fn main() {
    let numbers = std::env::args().filter_map(|argument| argument.parse::<u64>().ok());
    let numbers: Vec<u64> = numbers.collect();
    let total = numbers.first().copied().unwrap_or(4) << 30;
    let rounds = numbers.get(1).copied().unwrap_or(3);
    println!("in {}", std::env::temp_dir().as_path().display());
    compare("deletion", rounds, deletion);
    compare("appends", rounds, |is_paced| appends(is_paced, total));
}

/// Extracts one metric from a measurement.
type Value = fn(&LatencyStats) -> f64;

/// Prints the medians with and without pacing, and their ratio.
fn compare(what: &str, rounds: u64, run: impl Fn(bool) -> LatencyStats) {
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        without.push(run(false));
        with.push(run(true));
    }
    let rows: [(&str, Value); 4] = [
        ("longest sync, ms", |stats| stats.sync_ms_max),
        ("p99 sync, ms", |stats| stats.sync_ms_p99),
        ("longest append, ms", |stats| stats.append_ms_max),
        ("MB/s", |stats| stats.megabytes_per_second),
    ];
    for (name, value) in rows {
        let median_of = |all: &[LatencyStats]| median(all.iter().map(value).collect());
        let (without, with) = (median_of(&without), median_of(&with));
        if without > 0.0 {
            let ratio = with / without;
            println!(
                "{what:<10} {name:<22} without {without:>8.1}  with {with:>8.1}  ratio {ratio:.2}"
            );
        }
    }
}
