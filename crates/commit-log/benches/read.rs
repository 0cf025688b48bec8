//! Compares log reads with raw file reads: `cargo bench -p trimaran-commit-log --bench read`.
//!
//! The log verifies every batch that it reads. The sequential case reads the whole log in 1 MiB
//! reads. The random case looks up the batch for an offset in the index. Both are compared with
//! `pread` of the same bytes at known positions. All reads hit the page cache, the variants
//! alternate, and results are medians of the rounds.

mod fixture;

use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use hdrhistogram::Histogram;
use trimaran_commit_log::{
    Disk, DiskFile, Log, LogConfig, LogContext, LogOpenParams, OpenMode, RealDisk,
};
use trimaran_sim_disk::Seeded;
use trimaran_types::{LeaderEpoch, Offset, TopicId};

use fixture::{append, batch_bytes, median};

const ROUNDS: usize = 5;
const LOG_BYTES: u64 = 400 << 20;
const SEGMENT_BYTES: u64 = 64 << 20;
const READ_BYTES: usize = 1 << 20;
const RANDOM_READS: usize = 20_000;

/// A log that was written and reopened, with its file layout.
struct PreparedLog {
    _root: tempfile::TempDir,
    reopened: Log,
    files: Vec<Arc<dyn DiskFile>>,
    /// The number of batches in each segment file except the last.
    batches_in_file: usize,
    batches: usize,
    records: usize,
    batch_bytes: usize,
}

fn open(context: &LogContext, root: &Path, recovery_point: Offset) -> Log {
    let topic_id: TopicId = "rYY3nnFSTqSSPHTTP0qT-g"
        .parse()
        .expect("the topic id is valid");
    let start = LogOpenParams {
        topic_id,
        recovery_point,
        log_start: None,
        clean_shutdown: recovery_point > Offset::ZERO,
    };
    let config = LogConfig {
        segment_bytes: SEGMENT_BYTES,
        ..LogConfig::default()
    };
    Log::open(context, &root.join("t-0"), config, start)
        .expect("opens")
        .0
}

fn prepare_log(records: usize) -> PreparedLog {
    let bytes = batch_bytes(records);
    let root = tempfile::tempdir().expect("a temporary directory can be created");
    let context = LogContext::standalone(Arc::new(RealDisk), root.path());
    let mut log = open(&context, root.path(), Offset::ZERO);
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO)
        .expect("the epoch is new");
    let batches = usize::try_from(LOG_BYTES).expect("fits") / bytes.len();
    (0..batches).for_each(|_| append(&mut log, &bytes, 1));
    let end = log.log_end();
    log.close().expect("closes");
    let dir = root.path().join("t-0");
    let mut names: Vec<String> = RealDisk
        .list(&dir)
        .expect("lists")
        .into_iter()
        .map(|entry| entry.name)
        .filter(|name| name.ends_with(".log"))
        .collect();
    names.sort();
    let open_file = |name: &String| RealDisk.open(&dir.join(name), OpenMode::Existing);
    let files: Vec<_> = names
        .iter()
        .map(|name| open_file(name).expect("opens"))
        .collect();
    let file_bytes = files[0].bytes().expect("the file length is readable");
    PreparedLog {
        reopened: open(&context, root.path(), end),
        _root: root,
        batches_in_file: usize::try_from(file_bytes).expect("fits") / bytes.len(),
        files,
        batches,
        records,
        batch_bytes: bytes.len(),
    }
}

impl PreparedLog {
    fn end(&self) -> Offset {
        Offset((self.batches * self.records) as i64)
    }

    fn time_sequential_log_reads(&self) -> f64 {
        let (reader, end) = (self.reopened.reader(), self.end());
        let start = Instant::now();
        let mut from = Offset::ZERO;
        while from < end {
            let bytes = reader.read(from, end, READ_BYTES).expect("reads");
            from = from.plus((bytes.len() / self.batch_bytes * self.records) as i64);
        }
        start.elapsed().as_secs_f64()
    }

    fn time_sequential_raw_reads(&self) -> f64 {
        let start = Instant::now();
        for file in &self.files {
            let mut position = 0;
            loop {
                let mut buffer = Vec::new();
                match file
                    .read_at(position, READ_BYTES, &mut buffer)
                    .expect("reads")
                {
                    0 => break,
                    read => position += black_box(read) as u64,
                }
            }
        }
        start.elapsed().as_secs_f64()
    }

    fn time_random_log_reads(&self, numbers: &[usize]) -> Histogram<u64> {
        let (reader, end) = (self.reopened.reader(), self.end());
        let mut latencies = histogram();
        for number in numbers {
            // Request the batch's last record, so that the lookup must find the containing batch.
            let from = Offset(((number + 1) * self.records - 1) as i64);
            let start = Instant::now();
            let bytes = reader.read(from, end, 1).expect("reads");
            latencies.saturating_record(nanos(start));
            assert_eq!(bytes.len(), self.batch_bytes, "one batch");
        }
        latencies
    }

    fn time_random_raw_reads(&self, numbers: &[usize]) -> Histogram<u64> {
        let mut latencies = histogram();
        for number in numbers {
            let file = &self.files[number / self.batches_in_file];
            let position = (number % self.batches_in_file * self.batch_bytes) as u64;
            let start = Instant::now();
            let mut buffer = Vec::new();
            file.read_at(position, self.batch_bytes, &mut buffer)
                .expect("reads");
            latencies.saturating_record(nanos(start));
            black_box(buffer);
        }
        latencies
    }
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the histogram bounds are valid")
}

fn nanos(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// Returns pseudo-random batch numbers, identical in every run.
fn random_batch_numbers(batch_count: usize) -> Vec<usize> {
    let mut random = Seeded(1);
    (0..RANDOM_READS)
        .map(|_| random.below(batch_count))
        .collect()
}

fn measure(records: usize) {
    let prepared = prepare_log(records);
    let numbers = random_batch_numbers(prepared.batches);
    let (mut log_seconds, mut raw_seconds) = (Vec::new(), Vec::new());
    let (mut log_p50, mut log_p99) = (Vec::new(), Vec::new());
    let (mut raw_p50, mut raw_p99) = (Vec::new(), Vec::new());
    for round in 0..=ROUNDS {
        let times = (
            prepared.time_sequential_log_reads(),
            prepared.time_sequential_raw_reads(),
        );
        let random = (
            prepared.time_random_log_reads(&numbers),
            prepared.time_random_raw_reads(&numbers),
        );
        // The first round warms the page cache.
        if round == 0 {
            continue;
        }
        log_seconds.push(times.0);
        raw_seconds.push(times.1);
        let quantile_us =
            |histogram: &Histogram<u64>, q| histogram.value_at_quantile(q) as f64 / 1e3;
        log_p50.push(quantile_us(&random.0, 0.5));
        log_p99.push(quantile_us(&random.0, 0.99));
        raw_p50.push(quantile_us(&random.1, 0.5));
        raw_p99.push(quantile_us(&random.1, 0.99));
    }
    let rate = |seconds: f64| (prepared.batches * prepared.batch_bytes) as f64 / seconds / 1e6;
    print_row(
        &format!("sequential, batches of {records} x 1 KiB, MB/s"),
        rate(median(log_seconds)),
        rate(median(raw_seconds)),
    );
    print_row(
        &format!("random, batches of {records} x 1 KiB, p50 us"),
        median(log_p50),
        median(raw_p50),
    );
    print_row(
        &format!("random, batches of {records} x 1 KiB, p99 us"),
        median(log_p99),
        median(raw_p99),
    );
}

fn print_row(name: &str, log_result: f64, raw_result: f64) {
    println!(
        "{name:<44} {log_result:>8.1} {raw_result:>8.1} {:>6.0} %",
        100.0 * log_result / raw_result
    );
}

fn main() {
    println!("{:<44} {:>8} {:>8} {:>8}", "", "log", "pread", "ratio");
    measure(100);
    measure(1);
}
