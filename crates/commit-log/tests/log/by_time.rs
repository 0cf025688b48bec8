//! Tests offset lookups by timestamp and by maximum timestamp, with valid, missing and corrupt
//! indexes.

use std::fs;

use trimaran_commit_log::{Log, LogReader};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::rig::{NOW, Rig, batch_at, first_max_timestamp, segment_files, sync};

/// The number of records in each batch.
const BATCH_RECORDS: usize = 3;

/// Appends records with these timestamps, sized to fill several segments.
fn append(log: &mut Log, times: &[i64]) {
    let epoch = log.latest_epoch().unwrap();
    for batch in times.chunks(BATCH_RECORDS) {
        let records: Vec<(i64, &[u8])> = batch.iter().map(|time| (*time, &[7; 70][..])).collect();
        log.append_as_leader(vec![batch_at(&records)], epoch, NOW)
            .unwrap();
    }
}

fn max_timestamp(reader: &LogReader, before: i64) -> Option<(i64, i64)> {
    let actual = reader.offset_of_max_timestamp(Offset(before)).unwrap();
    actual.map(|(time, offset)| (time.0, offset.0))
}

/// Returns the timestamps and offsets from `start` on that are in whole batches below `before`.
fn visible_records(times: &[i64], start: i64, before: i64) -> impl Iterator<Item = (i64, i64)> {
    let before = usize::try_from(before).unwrap() / BATCH_RECORDS * BATCH_RECORDS;
    let visible = times.iter().copied().zip(0_i64..).take(before);
    visible.filter(move |(_, offset)| *offset >= start)
}

/// Returns timestamp sequences that are rising, falling, constant, irregular, and rising with one
/// outlier.
fn histories() -> Vec<Vec<i64>> {
    let count = 90_i64;
    let spike = |offset| if offset == 31 { 9_999 } else { offset };
    vec![
        (0..count).collect(),
        (0..count).rev().collect(),
        vec![5; 90],
        (0..count).map(|offset| offset * 37 % 53).collect(),
        (0..count).map(spike).collect(),
    ]
}

#[test]
fn missing_or_corrupt_indexes_do_not_change_lookup_results() {
    for times in histories() {
        let rig = Rig::new();
        let mut log = rig.fresh();
        append(&mut log, &times);
        let end = log.close().unwrap().0;
        for extension in ["index", "timeindex"] {
            for (base, path) in segment_files(&rig.dir(), extension) {
                let original = fs::read(&path).unwrap();
                let garbage: Vec<u8> = original.iter().map(|byte| byte ^ 0x55).collect();
                let zeros = vec![0; original.len()];
                for content in [Some(vec![]), Some(garbage), Some(zeros), None] {
                    // Change the index while the log is open.
                    let (log, _) = rig.open(end, true).unwrap();
                    match &content {
                        Some(content) => fs::write(&path, content).unwrap(),
                        None => fs::remove_file(&path).unwrap(),
                    }
                    for before in [end, end - 20] {
                        let expected = first_max_timestamp(visible_records(&times, 0, before));
                        let actual = max_timestamp(&log.reader(), before);
                        assert_eq!(actual, expected, "{extension} of {base}: {content:?}");
                    }
                    fs::write(&path, &original).unwrap();
                }
            }
        }
    }
}

/// Returns the timestamps in each segment's time index.
fn indexed(rig: &Rig) -> Vec<Vec<i64>> {
    let entry = |raw: &[u8]| i64::from_be_bytes(*raw.first_chunk().unwrap());
    let files = segment_files(&rig.dir(), "timeindex").into_values();
    files
        .map(|path| fs::read(path).unwrap().chunks(12).map(entry).collect())
        .collect()
}

#[test]
fn records_without_a_timestamp_are_not_indexed_and_do_not_affect_lookups() {
    const NONE: i64 = -1;
    for as_follower in [false, true] {
        let rig = Rig::new();
        let mut log = rig.fresh();
        // Most segments have no timestamps at all, and one has a few.
        let mut times = vec![NONE; 90];
        for at in [40, 42, 44] {
            times[at] = 1_000 + i64::try_from(at).unwrap();
        }
        if as_follower {
            for (number, chunk) in times.chunks(BATCH_RECORDS).enumerate() {
                let records: Vec<(i64, &[u8])> =
                    chunk.iter().map(|it| (*it, &[7; 70][..])).collect();
                let base = Offset(i64::try_from(number * BATCH_RECORDS).unwrap());
                let batch = batch_at(&records).stamped(base, LeaderEpoch(0));
                log.append_as_follower(batch.into_bytes(), NOW).unwrap();
            }
        } else {
            append(&mut log, &times);
        }
        let end = log.close().unwrap().0;
        let actual = indexed(&rig);
        assert!(
            actual.len() > 3 && actual.concat().contains(&1_044),
            "{actual:?}"
        );
        assert!(actual.concat().iter().all(|time| *time >= 0), "{actual:?}");
        assert!(actual.iter().filter(|times| times.is_empty()).count() > 1);
        // Rebuilt indexes must give the same results.
        for path in segment_files(&rig.dir(), "timeindex").into_values() {
            fs::remove_file(path).unwrap();
        }
        let (log, _) = rig.open(end, true).unwrap();
        let reader = log.reader();
        assert_eq!(max_timestamp(&reader, end), Some((1_044, 44)));
        for (at_least, expected) in [(0, Some(40)), (1_041, Some(42)), (1_045, None)] {
            let actual = reader.offset_for_timestamp(Timestamp(at_least), Offset(end));
            assert_eq!(actual.unwrap().map(|it| it.1.0), expected, "{at_least}");
        }
        log.close().unwrap();
        assert_eq!(indexed(&rig), actual);
    }
}

/// The recovery point is at the base offset of the last segment, whose directory entry survived
/// without being synced.
#[test]
fn time_index_entry_lost_from_a_finished_segment_is_rebuilt() {
    let mut rig = Rig::new();
    rig.config.index_interval_bytes = 400;
    let mut log = rig.fresh();
    let times = [(0..9).collect::<Vec<i64>>(), vec![900, 10, 11]].concat();
    append(&mut log, &times);
    let request = log.begin_checkpoint().unwrap().unwrap();
    sync(&mut log, &request);
    let point = log.log_end().0;
    let synced = segment_files(&rig.dir(), "timeindex");
    let (base, index) = synced.into_iter().next_back().unwrap();
    let content = fs::read(&index).unwrap();
    assert!(
        !content.is_empty(),
        "the index has entries for the earlier batches"
    );
    log.append_as_leader(vec![batch_at(&[(5, &[7; 1700])])], LeaderEpoch(0), NOW)
        .unwrap();
    drop(log);
    let (last, path) = rig.segments().into_iter().next_back().unwrap();
    assert!(last == point && base < last);
    fs::write(path, []).unwrap();
    fs::write(&index, content).unwrap();
    let (log, _) = rig.open(point, false).unwrap();
    assert_eq!(log.log_end(), Offset(point));
    assert_eq!(max_timestamp(&log.reader(), point), Some((900, 9)));
    let actual = log
        .reader()
        .offset_for_timestamp(Timestamp(899), Offset(point));
    assert_eq!(actual.unwrap(), Some((Timestamp(900), Offset(9))));
}

#[test]
fn max_timestamp_ignores_records_without_a_timestamp() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    assert_eq!(max_timestamp(&log.reader(), 1), None);
    append(&mut log, &[-1; 60]);
    assert_eq!(max_timestamp(&log.reader(), 60), None);
    append(&mut log, &[-1, 0, 0]);
    assert_eq!(max_timestamp(&log.reader(), 63), Some((0, 61)));
}

/// Such a header can only come from a broker that does not validate the records in a batch.
#[test]
fn overstated_max_timestamp_in_a_header_does_not_affect_lookups() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let mut times = histories().remove(3);
    append(&mut log, &times);
    for round in 0..20 {
        let real = [3, 60 + round * 2, 4];
        let records = real.map(|time| (time, &[7; 70][..]));
        let overstated = batch_at(&records).with_max_timestamp(Timestamp(777 - round));
        log.append_as_leader(vec![overstated], LeaderEpoch(0), NOW)
            .unwrap();
        times.extend(real);
        let accurate = [61 + round * 2, 59, 61 + round * 2];
        append(&mut log, &accurate);
        times.extend(accurate);
    }
    for before in (90..=log.log_end().0).step_by(BATCH_RECORDS) {
        let expected = first_max_timestamp(visible_records(&times, 0, before));
        assert_eq!(max_timestamp(&log.reader(), before), expected);
    }
}
