//! Tests readers that run concurrently with the owner: cached and file reads, non-blocking reads,
//! and truncation during a read.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use trimaran_commit_log::{
    Log, LogConfig, LogContext, ReadError, TailBudget, check_blocking_allowed, without_blocking,
};
use trimaran_records::RecordBatch;
use trimaran_sim_disk::{Call, CallAction, RuledDisk};
use trimaran_types::{LeaderEpoch, Offset};

use crate::rig::{NOW, Rig, batch_of, log_in, read_all, records_in};

#[test]
fn out_of_range_error_reports_the_log_bounds() {
    let (_rig, mut log) = Rig::filled(10, 10);
    log.advance_log_start(Offset(4));
    let reader = log.reader();
    for offset in [3, 11] {
        match reader.read(Offset(offset), Offset(10), 100) {
            Err(ReadError::OutOfRange {
                log_start, log_end, ..
            }) => {
                assert_eq!((log_start, log_end), (Offset(4), Offset(10)));
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(reader.read(Offset(10), Offset(10), 100).unwrap().is_empty());
    log.advance_log_start(Offset(99));
    assert_eq!(
        (log.log_start(), reader.log_start()),
        (Offset(10), Offset(10))
    );
}

#[test]
fn tails_of_idle_logs_are_evicted_first_when_memory_is_short() {
    let rig = Rig::new();
    let context = LogContext {
        tails: Arc::new(TailBudget::new(100_000)),
        ..rig.context()
    };
    let config = LogConfig {
        tail_bytes_max: 50_000,
        segment_bytes: 1 << 20,
        ..LogConfig::default()
    };
    let dirs = (0..8).map(|n| rig.root.path().join(format!("t-{n}")));
    let mut logs: Vec<Log> = dirs.map(|dir| log_in(&context, &dir, &config)).collect();
    for log in &mut logs {
        rig.fill(log, 30, 1000);
        assert!(context.tails.used_bytes() <= 100_000);
    }
    assert!(context.tails.used_bytes() > 50_000);
    assert!(
        logs.iter()
            .all(|log| read_all(&log.reader(), 5000).len() == 30)
    );
    drop(logs);
    assert_eq!(context.tails.used_bytes(), 0);
}

/// Appends a batch that lies between unused bytes in its buffer, as it does in a request. Returns
/// whether the cache has kept that buffer, and the memory that the cache counts.
fn cache_from_buffer(before: usize, value_bytes: usize, after: usize) -> (bool, usize) {
    let rig = Rig::new();
    let context = rig.context();
    let config = LogConfig::default();
    let mut log = log_in(&context, &rig.root.path().join("t-0"), &config);
    let batch = batch_of(&[&vec![7; value_bytes]]);
    let buffer = [&vec![0; before][..], batch.bytes(), &vec![0; after]].concat();
    let bytes = Bytes::from(buffer).slice(before..before + batch.bytes().len());
    let address = bytes.as_ptr();
    let batches = vec![RecordBatch::parse(bytes).unwrap()];
    let epoch = log.latest_epoch().unwrap();
    log.append_as_leader(batches, epoch, NOW).unwrap();
    let cached = log.reader().read(Offset(0), Offset(1), 1 << 20).unwrap();
    assert_eq!(records_in(cached.clone())[0].2, vec![7; value_bytes]);
    (cached.as_ptr() == address, context.tails.used_bytes())
}

#[test]
fn tail_copies_a_batch_that_fills_little_of_its_buffer() {
    for (before, value_bytes, after) in [(50, 100, 4_000), (900_000, 100_000, 0)] {
        let (is_kept, counted_bytes) = cache_from_buffer(before, value_bytes, after);
        assert!(!is_kept, "{value_bytes}");
        let with_overhead = value_bytes + 200..value_bytes + 400;
        assert!(with_overhead.contains(&counted_bytes), "{counted_bytes}");
    }
}

#[test]
fn tail_keeps_a_large_batch_without_a_copy_and_counts_its_spare_capacity() {
    let (is_kept, counted_bytes) = cache_from_buffer(50, 500_000, 100_000);
    assert!(is_kept);
    assert!(
        (600_000..601_000).contains(&counted_bytes),
        "{counted_bytes}"
    );
}

#[test]
fn small_read_does_not_pin_a_large_cached_chunk() {
    let rig = Rig::new();
    let config = LogConfig::default();
    let mut log = log_in(&rig.context(), &rig.root.path().join("t-0"), &config);
    let batches = vec![batch_of(&[b"small"]), batch_of(&[&vec![7; 500_000]])];
    let epoch = log.latest_epoch().unwrap();
    log.append_as_leader(batches, epoch, NOW).unwrap();
    let read = log.reader().read(Offset(0), Offset(1), 1 << 20).unwrap();
    assert_eq!(records_in(read.clone())[0].2, b"small");
    assert!(read.is_unique());
}

/// A corrupt index falls back to a segment scan, but an index that is merely not cached must not.
#[test]
fn non_blocking_read_stops_at_the_first_cache_miss() {
    let cold = Arc::new(Mutex::new(""));
    let log_reads = Arc::new(AtomicUsize::new(0));
    let (is_cold, reads) = (Arc::clone(&cold), Arc::clone(&log_reads));
    let disk = RuledDisk::new(move |call: Call<'_>, path: &Path| {
        let extension = path.extension().unwrap_or_default();
        if matches!(call, Call::Read(..)) {
            reads.fetch_add(usize::from(extension == "log"), Ordering::SeqCst);
            if extension == *is_cold.lock().unwrap() {
                check_blocking_allowed()?;
            }
        }
        Ok(CallAction::Execute)
    });
    let mut rig = Rig::on(Arc::new(disk));
    rig.config.segment_bytes = 100_000;
    let mut log = rig.fresh();
    rig.fill(&mut log, 200, 1000);
    let reader = log.reader();
    let read = || reader.read(Offset(80), Offset(200), 3000).unwrap();
    let expected = read();
    assert_eq!(records_in(expected.clone())[0].0, 80);
    assert_eq!(without_blocking(read), Some(expected.clone()));
    for extension in ["index", "log"] {
        *cold.lock().unwrap() = extension;
        log_reads.store(0, Ordering::SeqCst);
        let result = without_blocking(|| reader.read(Offset(80), Offset(200), 3000).ok());
        assert_eq!(result, None, "{extension}");
        assert!(log_reads.load(Ordering::SeqCst) <= 2, "{extension}");
        assert_eq!(read(), expected);
    }
}

/// Each value encodes its epoch and offset, so the readers can detect a misplaced record or a torn
/// batch.
#[test]
fn read_during_truncation_returns_old_or_new_records() {
    for tail_bytes_max in [0, 1000] {
        let mut rig = Rig::new();
        rig.config = LogConfig {
            tail_bytes_max,
            ..rig.config
        };
        let mut log = rig.fresh();
        let stop = Arc::new(AtomicBool::new(false));
        let readers: Vec<_> = (0..2)
            .map(|seed| {
                let (reader, stop) = (log.reader(), Arc::clone(&stop));
                std::thread::spawn(move || {
                    let (mut from, mut record_count) = (seed, 0_u64);
                    while !stop.load(Ordering::Relaxed) {
                        from = (from * 31 + 7) % 120;
                        match reader.read(Offset(from), Offset(i64::MAX), 900) {
                            Ok(bytes) => {
                                for (offset, epoch, value) in records_in(bytes) {
                                    assert_eq!(
                                        &value[..],
                                        format!("{epoch}:{offset:090}").as_bytes()
                                    );
                                    record_count += 1;
                                }
                            }
                            Err(ReadError::OutOfRange { .. }) => {}
                            Err(error) => panic!("{error}"),
                        }
                    }
                    record_count
                })
            })
            .collect();
        for epoch in 1..150 {
            let end = log.log_end();
            log.assign_epoch(LeaderEpoch(epoch), end).unwrap();
            for offset in end.0..end.0 + 50 {
                let value = format!("{epoch}:{offset:090}");
                log.append_as_leader(vec![batch_of(&[value.as_bytes()])], LeaderEpoch(epoch), NOW)
                    .unwrap();
            }
            let keep = i64::from(epoch) * 13 % (end.0 + 50).min(70);
            log.truncate_to(Offset(keep)).unwrap();
        }
        stop.store(true, Ordering::Relaxed);
        let record_count: u64 = readers
            .into_iter()
            .map(|reader| reader.join().unwrap())
            .sum();
        assert!(record_count > 0);
    }
}
