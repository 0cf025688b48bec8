//! Batches that earlier releases stored without validation: a wrong maximum timestamp must not cause early deletion.

use std::time::{SystemTime, UNIX_EPOCH};

use trimaran_commit_log::{CompactionSettings, Log};
use trimaran_records::{Codec, DecompressLimits, RecordBatch, compress};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::rig::{Rig, batch_at, flush};

const DAY_MS: i64 = 24 * 3_600_000;

/// Returns the real time in milliseconds, because retention compares it with file modification
/// times.
fn wall_clock() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(elapsed.as_millis()).unwrap()
}

fn zstd(batch: &RecordBatch) -> RecordBatch {
    compress(
        batch,
        Codec::Zstd { level: 1 },
        &DecompressLimits::default(),
    )
    .unwrap()
}

/// Builds batches whose last record has the timestamp `fresh`, but whose header declares a maximum
/// timestamp of `old` or -1.
fn understating_batches(old: i64, fresh: i64) -> Vec<RecordBatch> {
    let plain = batch_at(&[(old, b"old"), (fresh, b"fresh")]);
    let unreadable = RecordBatch::assemble(zstd(&plain).header(), b"not zstd").unwrap();
    let batches = [zstd(&plain), plain, unreadable].into_iter();
    let understate =
        |batch: RecordBatch| [-1, old].map(|max| batch.clone().with_max_timestamp(Timestamp(max)));
    batches.flat_map(understate).collect()
}

fn append(log: &mut Log, batch: RecordBatch, now: i64) {
    let appended = log.append_as_leader(vec![batch], LeaderEpoch(0), Timestamp(now));
    appended.unwrap();
    flush(log);
}

/// A log whose first segment holds an old batch and `batch`, followed by a second segment if `is_rolled`.
fn log_with(rig: &mut Rig, batch: RecordBatch, now: i64, is_rolled: bool) -> Log {
    rig.config.segment_ms = u64::MAX;
    let mut log = rig.fresh();
    append(&mut log, batch_at(&[(now - 8 * DAY_MS, &[1; 1_200])]), now);
    append(&mut log, batch, now);
    if is_rolled {
        append(&mut log, batch_at(&[(now, &[2; 1_200])]), now);
    }
    assert_eq!(rig.segments().len(), 1 + usize::from(is_rolled));
    log
}

#[test]
fn retention_keeps_fresh_records_behind_a_wrong_header() {
    let now = wall_clock();
    for is_rolled in [false, true] {
        for batch in understating_batches(now - 8 * DAY_MS, now) {
            let mut rig = Rig::new();
            let mut log = log_with(&mut rig, batch, now, is_rolled);
            let end = log.log_end();
            assert_eq!(
                log.apply_retention(end, Timestamp(now + DAY_MS)).unwrap(),
                None
            );
            assert_eq!(log.reader().pending_retention_scan(), None);
            let retained = log
                .apply_retention(end, Timestamp(now + 8 * DAY_MS))
                .unwrap();
            assert_eq!(retained.unwrap().log_start, end);
        }
    }
}

#[test]
fn retention_leaves_a_large_scan_to_the_caller() {
    let now = wall_clock();
    let old = now - 8 * DAY_MS;
    let value = vec![0; 1024 * 1024];
    for (last_timestamp, is_deleted) in [(old, true), (now, false)] {
        let batch = zstd(&batch_at(&[(old, &value), (last_timestamp, b"last")]));
        let batch = batch.with_max_timestamp(Timestamp(-1));
        let mut rig = Rig::new();
        let mut log = log_with(&mut rig, batch, now, true);
        let (reader, end) = (log.reader(), log.log_end());
        assert_eq!(log.apply_retention(end, Timestamp(now)).unwrap(), None);
        assert_eq!(reader.pending_retention_scan(), Some(Offset::ZERO));
        reader.scan_for_retention().unwrap();
        let retained = log.apply_retention(end, Timestamp(now)).unwrap();
        assert_eq!(
            retained.map(|it| it.log_start),
            is_deleted.then_some(Offset(3))
        );
        assert_eq!(reader.pending_retention_scan(), None);
    }
}

#[test]
fn the_minimum_compaction_lag_applies_to_records_behind_a_wrong_header() {
    let now = wall_clock();
    let settings = CompactionSettings {
        lag_ms_min: DAY_MS.unsigned_abs(),
        ..CompactionSettings::default()
    };
    let is_cleanable = |batch: RecordBatch, at: i64| {
        let mut rig = Rig::new();
        rig.config.compacted = true;
        let log = log_with(&mut rig, batch, now, true);
        let plan = log
            .reader()
            .plan_cleaning(log.log_end(), &settings, Timestamp(at));
        plan.is_some()
    };
    let old = now - 8 * DAY_MS;
    for batch in understating_batches(old, now) {
        assert!(!is_cleanable(batch.clone(), now));
        assert!(is_cleanable(batch, now + 2 * DAY_MS));
    }
    assert!(is_cleanable(batch_at(&[(old, b"backfilled")]), now));
}

#[test]
fn time_search_opens_batches_without_a_maximum_timestamp() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    for time in [100, 300, 200] {
        let batch = zstd(&batch_at(&[(time, b"a"), (time + 1, b"b")]));
        append(&mut log, batch.with_max_timestamp(Timestamp(-1)), 1_000);
    }
    let (reader, end) = (log.reader(), log.log_end());
    let found = reader.offset_for_timestamp(Timestamp(102), end).unwrap();
    assert_eq!(found, Some((Timestamp(300), Offset(2))));
    let found = reader.offset_of_max_timestamp(end).unwrap();
    assert_eq!(found, Some((Timestamp(301), Offset(3))));
}
