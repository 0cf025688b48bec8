//! Checks that all files of a finished segment, including its indexes and snapshot, are synced
//! before it is reported as durable.

use std::sync::atomic::Ordering;

use trimaran_commit_log::{Checkpointed, Log};
use trimaran_types::{Offset, Timestamp};

use crate::clean_rig::{TRANSACTIONAL, producer_batch};
use crate::inspect::inspect_with_checkpoints;
use crate::rig::{NOW, Rig, batch_of, flush, segment_files, sync};

/// The files of a finished segment: the log, two indexes and the snapshot at its end.
const SEALED_FILES: usize = 4;

fn append(log: &mut Log) {
    let epoch = log.latest_epoch().unwrap();
    log.append_as_leader(vec![batch_of(&[&[1; 300]])], epoch, NOW)
        .unwrap();
}

#[test]
fn a_flush_that_began_before_a_segment_was_finished_does_not_cover_its_indexes() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    while log.reader().log_end() == Offset(0) || rig.segments().len() == 1 {
        // The flush is in flight while the next append finishes the segment at the flush's end
        // offset.
        let request = log.begin_flush();
        append(&mut log);
        if let Some(request) = request {
            sync(&mut log, &request);
        }
    }
    let request = log.begin_flush().unwrap();
    assert_eq!(request.files.len(), SEALED_FILES + 1);
    log.flushed(&request.token());
    append(&mut log);
    assert_eq!(log.begin_flush().unwrap().files.len(), 1, "once");
}

#[test]
fn close_syncs_finished_segments_even_without_new_records() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    append(&mut log);
    flush(&mut log);
    let later = Timestamp(NOW.0 + 30 * 24 * 3_600_000);
    let retained = log.apply_retention(log.log_end(), later).unwrap().unwrap();
    assert!(retained.rolled);
    log.begin_checkpoint().unwrap();
    let syncs = faults.syncs.load(Ordering::SeqCst);
    faults.dirs_synced.lock().unwrap().clear();
    log.close().unwrap();
    assert!(faults.syncs.load(Ordering::SeqCst) - syncs >= SEALED_FILES);
    assert!(faults.dirs_synced.lock().unwrap().contains(&rig.dir()));
}

#[test]
fn wrong_time_index_entry_is_rebuilt_on_open() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    (0..5).for_each(|_| append(&mut log));
    log.close().unwrap();
    let (_, path) = segment_files(&rig.dir(), "timeindex").pop_last().unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let last = bytes.len() - 12;
    bytes[last + 2] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let checkpointed = Checkpointed::default();
    let findings = || inspect_with_checkpoints(&rig.dir(), &checkpointed).1.len();
    assert_eq!(findings(), 1);
    for clean in [true, false] {
        std::fs::write(&path, &bytes).unwrap();
        let (log, _) = rig.open(5, clean).unwrap();
        log.close().unwrap();
        assert_eq!(findings(), 0, "{clean}");
    }
}

#[test]
fn producer_state_rebuild_skips_deleted_segments() {
    let mut rig = Rig::new();
    let mut log = rig.fresh();
    let epoch = log.latest_epoch().unwrap();
    for sequence in 0..30 {
        let value = "v".repeat(200);
        let batch = producer_batch(7, sequence, TRANSACTIONAL, &[("k", Some(&value))]);
        log.append_as_leader(vec![batch], epoch, NOW).unwrap();
    }
    let end = log.close().unwrap();
    // Simulate an interrupted deletion: the log start offset is durable, and part of the oldest
    // file remains.
    let mut segments = rig.segments().into_iter();
    let (_, first) = segments.next().unwrap();
    rig.log_start = Some(Offset(segments.next().unwrap().0));
    let file = std::fs::OpenOptions::new()
        .write(true)
        .open(&first)
        .unwrap();
    file.set_len(100).unwrap();
    let remove_snapshots = || {
        segment_files(&rig.dir(), "snapshot")
            .into_values()
            .for_each(|path| std::fs::remove_file(path).unwrap());
    };
    remove_snapshots();
    for clean in [true, false] {
        let (log, _) = rig.open(end.0, clean).unwrap();
        let producers = log.producer_positions();
        assert_eq!(producers.len(), 1, "{clean}");
    }
    // A truncation must not read the deleted segment either.
    let (mut log, _) = rig.open(end.0, true).unwrap();
    remove_snapshots();
    assert_eq!(log.truncate_to(Offset(end.0 - 3)).unwrap().0, end.0 - 3);
    assert_eq!(log.producer_positions().len(), 1);
}
