//! Benchmarks a cleaner pass: `cargo bench -p trimaran-commit-log --bench clean`.
//!
//! Reports MB/s over the scanned segments, compared with a plain copy of the same files, and memory
//! per key. Results are medians of the rounds.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use trimaran_commit_log::{
    CleanJob, CleanReport, Cleaner, CleanerSettings, CompactionSettings, Log, LogConfig,
    LogContext, RealDisk,
};
use trimaran_records::{
    BatchBuilder, Codec, DecompressLimits, RecordBatch, TimestampType, compress,
};
use trimaran_sim_disk::{Seeded, logs};
use trimaran_types::{LeaderEpoch, Timestamp};

const ROUNDS: usize = 3;
const NOW: Timestamp = Timestamp(1_700_000_000_000);
const SEGMENT_BYTES: u64 = 16 * 1024 * 1024;
const LOG_BYTES: u64 = 96 * 1024 * 1024;

fn config() -> LogConfig {
    LogConfig {
        compacted: true,
        segment_bytes: SEGMENT_BYTES,
        tail_bytes_max: 0,
        ..LogConfig::default()
    }
}

fn open(root: &Path) -> Log {
    let context = LogContext::standalone(Arc::new(RealDisk), root);
    logs::log_in(&context, &root.join("t-0"), &config())
}

/// Appends batches of 100 records of about `value_bytes` each, in which each key occurs `occurrences`
/// times.
fn fill(log: &mut Log, value_bytes: usize, occurrences: u64, codec: Option<Codec>) -> u64 {
    let mut random = Seeded(1);
    let records = LOG_BYTES / (value_bytes as u64 + 24);
    let keys = records / occurrences;
    for batch in 0..records / 100 {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        for number in batch * 100..(batch + 1) * 100 {
            let value: Vec<u8> = (0..value_bytes)
                .map(|_| b'a' + (random.next() >> 60) as u8)
                .collect();
            let key = format!("key-{:012}", number * 7919 % keys);
            builder
                .push(NOW, Some(key.as_bytes()), Some(&value), &[])
                .expect("the record fits in the batch");
        }
        let built = builder.build().expect("the batch is not empty");
        let built: RecordBatch = match codec {
            Some(codec) => compress(&built, codec, &DecompressLimits::default()).expect("fits"),
            None => built,
        };
        log.append_as_leader(vec![built], LeaderEpoch(0), NOW)
            .expect("appends");
    }
    while let Some(request) = log.begin_flush() {
        logs::sync(&request);
        log.flushed(&request.token());
    }
    records
}

fn clean(log: &mut Log) -> (CleanReport, f64) {
    let settings = CompactionSettings {
        dirty_ratio_min: 0.0,
        ..CompactionSettings::default()
    };
    let reader = log.reader();
    let plan = reader.plan_cleaning(log.flushed_end(), &settings, NOW);
    let config = config();
    let job = CleanJob {
        log: &reader,
        config: &config,
        plan: plan.expect("the log has dirty segments"),
        settings: &settings,
        producer_ends: &[],
        now: NOW,
    };
    let start = Instant::now();
    let mut replacer = logs::InlineSegmentReplacer { log, swaps: 0 };
    let report = Cleaner::new(CleanerSettings::default()).clean(&job, &mut replacer);
    (report.expect("cleans"), start.elapsed().as_secs_f64())
}

/// Times a baseline that reads the input twice, writes the output once and syncs, as a cleaner pass
/// does.
fn baseline_seconds(root: &Path, report: &CleanReport) -> f64 {
    let path = root.join("plain");
    std::fs::write(&path, vec![7; report.bytes_before as usize]).expect("writes");
    let start = Instant::now();
    let bytes = std::fs::read(&path).expect("reads");
    let second_read = std::fs::read(&path).expect("reads");
    let retained = &second_read[..report.bytes_after as usize];
    let file = std::fs::File::create(root.join("copy")).expect("makes");
    std::io::Write::write_all(&mut &file, retained).expect("writes");
    file.sync_data().expect("syncs");
    std::hint::black_box(bytes);
    start.elapsed().as_secs_f64()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn measure_cleaning(name: &str, value_bytes: usize, occurrences: u64, codec: Option<Codec>) {
    let (mut cleaner_rate, mut baseline_rates, mut last) = (Vec::new(), Vec::new(), None);
    for _ in 0..ROUNDS {
        let root = tempfile::tempdir().expect("a temporary directory can be created");
        let mut log = open(root.path());
        fill(&mut log, value_bytes, occurrences, codec);
        let (report, seconds) = clean(&mut log);
        let rate = |seconds: f64| report.bytes_before as f64 / seconds / 1e6;
        cleaner_rate.push(rate(seconds));
        baseline_rates.push(rate(baseline_seconds(root.path(), &report)));
        last = Some(report);
    }
    let report = last.expect("at least one round ran");
    let (cleaner_rate, baseline_rate) = (median(cleaner_rate), median(baseline_rates));
    println!(
        "{name:<34} {cleaner_rate:>8.0} {baseline_rate:>8.0} {:>6.0} % {:>9} {:>9.1} {:>7.0} %",
        100.0 * cleaner_rate / baseline_rate,
        report.keys,
        report.map_bytes as f64 / report.keys as f64,
        100.0 * report.bytes_after as f64 / report.bytes_before as f64,
    );
}

fn main() {
    println!(
        "{:<34} {:>8} {:>8} {:>8} {:>9} {:>9} {:>9}",
        "", "MB/s", "plain", "ratio", "keys", "B a key", "left"
    );
    measure_cleaning("1 KiB, each key twice", 1024, 2, None);
    measure_cleaning("1 KiB, each key ten times", 1024, 10, None);
    measure_cleaning("100 B, each key twice", 100, 2, None);
    measure_cleaning("100 B, every key once", 100, 1, None);
    measure_cleaning("100 B, each key twice, lz4", 100, 2, Some(Codec::Lz4));
}
