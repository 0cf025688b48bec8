//! Benchmarks log recovery: `cargo bench -p trimaran-commit-log --bench recovery`.
//!
//! Crash recovery is compared with sequentially reading and checksumming the same bytes. Both read
//! from the device. The log is 2 GiB, or 256 MiB with `--quick`.

mod fixture;

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use trimaran_commit_log::{Disk, DiskFile, Log, LogConfig, LogContext, LogDir, OpenMode, RealDisk};
use trimaran_sim_disk::logs;
use trimaran_types::{LeaderEpoch, Offset};

use fixture::{append, batch_bytes, median};

const ROUNDS: usize = 3;
const PARTITIONS: usize = 1000;
const BLOCK_BYTES: usize = 1 << 20;

fn open(root: &Path) -> Log {
    let context = LogContext::standalone(Arc::new(RealDisk), root);
    logs::log_in(&context, &root.join("t-0"), &LogConfig::default())
}

fn flush(log: &mut Log) {
    if let Some(request) = log.begin_flush() {
        logs::sync(&request);
        log.flushed(&request.token());
    }
}

/// Reads and checksums every byte of the segments.
fn read_and_checksum(root: &Path) -> u32 {
    let dir = root.join("t-0");
    let mut checksum = 0;
    for entry in RealDisk.list(&dir).expect("lists") {
        if !entry.name.ends_with(".log") {
            continue;
        }
        let file: Arc<dyn DiskFile> = RealDisk
            .open(&dir.join(&entry.name), OpenMode::Existing)
            .expect("opens");
        file.drop_page_cache();
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        let mut position = 0;
        while position < entry.bytes {
            block.clear();
            position += file
                .read_at(position, BLOCK_BYTES, &mut block)
                .expect("reads") as u64;
            checksum = crc32c::crc32c_append(checksum, &block);
        }
    }
    checksum
}

fn seconds(work: impl FnOnce()) -> f64 {
    let start = Instant::now();
    work();
    start.elapsed().as_secs_f64()
}

fn measure_recovery(records: usize, bytes: u64) {
    let root = tempfile::tempdir().expect("a temporary directory can be created");
    let batch = batch_bytes(records);
    let mut log = open(root.path());
    let mut written = 0;
    while written < bytes {
        append(&mut log, &batch, 1);
        written += batch.len() as u64;
    }
    flush(&mut log);
    let end = log.log_end();
    drop(log);
    let (mut recovery_seconds, mut baseline_seconds) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        baseline_seconds.push(seconds(|| {
            std::hint::black_box(read_and_checksum(root.path()));
        }));
        recovery_seconds.push(seconds(|| assert_eq!(open(root.path()).log_end(), end)));
    }
    let (recovery_seconds, baseline_seconds) = (median(recovery_seconds), median(baseline_seconds));
    let rate = |seconds: f64| written as f64 / seconds / 1e6;
    let name = format!("recover {} MiB of {records} x 1 KiB batches", written >> 20);
    println!(
        "{name:<44} {:>8.0} {:>8.0} {:>6.0} %",
        rate(recovery_seconds),
        rate(baseline_seconds),
        100.0 * baseline_seconds / recovery_seconds
    );
}

fn data_dir(root: &Path) -> LogDir {
    logs::open_dir(Arc::new(RealDisk), root).expect("opens")
}

fn open_in(dir: &LogDir, name: &str) -> Log {
    let opened = logs::open_log(dir, name, logs::topic_id(), LogConfig::default());
    opened.expect("opens").0
}

fn measure_open_after_clean_shutdown() {
    let root = tempfile::tempdir().expect("a temporary directory can be created");
    let names: Vec<_> = (0..PARTITIONS).map(|it| format!("t-{it}")).collect();
    let batch = batch_bytes(10);
    let mut dir = data_dir(root.path());
    for name in &names {
        let mut log = open_in(&dir, name);
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO)
            .expect("the epoch is new");
        append(&mut log, &batch, 1);
        log.close().expect("closes");
    }
    let mut durations = Vec::new();
    for _ in 0..ROUNDS {
        dir.mark_clean_shutdown(None).expect("marks");
        drop(dir);
        dir = data_dir(root.path());
        durations.push(seconds(|| {
            for name in &names {
                assert_eq!(open_in(&dir, name).log_end(), Offset(10));
            }
        }));
    }
    let name = format!("clean open of {PARTITIONS} partitions, one thread");
    println!("{name:<44} {:>8.0} ms", median(durations) * 1e3);
}

fn main() {
    let is_quick = std::env::args().any(|argument| argument == "--quick");
    let bytes = if is_quick { 256 << 20 } else { 2 << 30 };
    println!("{:<44} {:>8} {:>8} {:>8}", "", "MB/s", "plain", "ratio");
    measure_recovery(100, bytes);
    measure_recovery(1, bytes);
    measure_open_after_clean_shutdown();
}
