//! Tests that opening a log validates `leader-epoch-checkpoint`, which has no checksum, against the
//! batches.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use trimaran_commit_log::{Damage, Log, OpenError, RecoveryReport};
use trimaran_records::BatchHeader;
use trimaran_sim_disk::{Call, CallAction, RuledDisk};
use trimaran_types::{LeaderEpoch, Offset};

use crate::rig::{NOW, Rig, batch_of, sync};

const EPOCHS: [(i32, i64); 3] = [(1, 0), (4, 40), (5, 60)];
const END: i64 = 100;

/// Builds a log of seven segments with one record per batch.
fn filled(rig: &Rig) -> Log {
    let (mut log, _) = rig.open(0, false).unwrap();
    for (at, (epoch, start)) in EPOCHS.into_iter().enumerate() {
        log.assign_epoch(LeaderEpoch(epoch), Offset(start)).unwrap();
        let end = EPOCHS.get(at + 1).map_or(END, |next| next.1);
        rig.fill(&mut log, usize::try_from(end - start).unwrap(), 50);
    }
    log
}

/// Makes the log durable, by closing it or by killing it right after a checkpoint.
fn stop(mut log: Log, cleanly: bool) {
    let end = log.log_end();
    if cleanly {
        assert_eq!(log.close().unwrap(), end);
        return;
    }
    let request = log.begin_checkpoint().unwrap().unwrap();
    sync(&mut log, &request);
}

fn reopen(rig: &Rig, cleanly: bool) -> Result<(Log, RecoveryReport), OpenError> {
    rig.open(END, cleanly)
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    let entries = log.epochs().entries().iter();
    entries.map(|it| (it.epoch.0, it.start.0)).collect()
}

fn write_epochs(rig: &Rig, entries: &[(i32, i64)]) {
    let mut text = format!("0\n{}\n", entries.len());
    for (epoch, start) in entries {
        text.push_str(&format!("{epoch} {start}\n"));
    }
    std::fs::write(rig.dir().join("leader-epoch-checkpoint"), text).unwrap();
}

/// Builds and stops the log of [`filled`], then overwrites its epoch checkpoint with `list`.
fn with_epoch_checkpoint(cleanly: bool, list: &[(i32, i64)]) -> Rig {
    let rig = Rig::new();
    stop(filled(&rig), cleanly);
    write_epochs(&rig, list);
    rig
}

/// Changes the leader epoch of the batch at `offset`. The checksum does not cover that field.
fn set_epoch(rig: &Rig, offset: i64, epoch: i32) {
    let (_, path) = rig.segments().range(..=offset).next_back().map_or_else(
        || panic!("no segment of {offset}"),
        |(base, path)| (*base, path.clone()),
    );
    let mut content = std::fs::read(&path).unwrap();
    let mut at = 0;
    loop {
        let header = BatchHeader::parse(&content[at..]).unwrap();
        if header.base_offset == Offset(offset) {
            content[at + 12..at + 16].copy_from_slice(&epoch.to_be_bytes());
            return std::fs::write(&path, content).unwrap();
        }
        at += header.total_bytes();
    }
}

#[test]
fn checkpoint_that_contradicts_the_batches_is_rebuilt() {
    for cleanly in [true, false] {
        for list in [
            [(1, 0), (4, 40), (5, 70)],
            [(1, 0), (4, 40), (5, 50)],
            [(1, 0), (4, 40), (5, 62)],
            // Only the batch just before the start of the recovery scan reveals this error.
            [(1, 0), (4, 40), (5, END - 1)],
            [(1, 0), (4, 40), (9, 60)],
            [(1, 0), (3, 40), (5, 60)],
            [(1, 0), (4, 30), (5, 60)],
            [(1, 0), (4, 42), (5, 60)],
            [(0, 0), (4, 40), (5, 60)],
            [(1, 9), (4, 40), (5, 60)],
        ] {
            let rig = with_epoch_checkpoint(cleanly, &list);
            let (log, report) = reopen(&rig, cleanly).unwrap();
            assert_eq!(epochs(&log), EPOCHS, "{cleanly} {list:?}");
            assert_eq!(log.log_end(), Offset(END));
            let epoch_end = log.end_offset_for_epoch(LeaderEpoch(4));
            assert_eq!(epoch_end, Some((LeaderEpoch(4), Offset(60))));
            assert!(report.scanned_batches >= 100, "{report:?}");
            // The rebuilt checkpoint has been persisted.
            stop(log, true);
            let (log, report) = reopen(&rig, true).unwrap();
            assert_eq!(epochs(&log), EPOCHS);
            assert!(report.scanned_batches < 20, "{report:?}");
        }
    }
}

#[test]
fn checkpoint_with_missing_epochs_is_rebuilt() {
    for cleanly in [true, false] {
        for list in [
            &[(1, 0), (5, 60)][..],
            &[(1, 0), (4, 40)],
            &[(1, 0)],
            &[],
            // The checkpoint was trimmed for a new log start offset that was never persisted.
            &EPOCHS[1..],
            &[(4, 50), (5, 60)],
            &[(5, 80)],
        ] {
            let rig = with_epoch_checkpoint(cleanly, list);
            let (log, _) = reopen(&rig, cleanly).unwrap();
            assert_eq!(epochs(&log), EPOCHS, "{cleanly} {list:?}");
        }
    }
}

#[test]
fn valid_checkpoint_needs_no_full_scan() {
    for cleanly in [true, false] {
        // The second checkpoint was trimmed to a log start offset of 50.
        for (list, start) in [(&EPOCHS[..], 0), (&[(4, 50), (5, 60)], 50)] {
            let mut rig = with_epoch_checkpoint(cleanly, list);
            rig.log_start = Some(Offset(start));
            let (log, report) = reopen(&rig, cleanly).unwrap();
            assert_eq!(epochs(&log), list);
            assert!(report.scanned_batches < 20, "{report:?}");
        }
    }
}

#[test]
fn epochs_below_the_log_start_are_not_validated() {
    let mut rig = with_epoch_checkpoint(true, &[(2, 5), (4, 40), (5, 60)]);
    rig.log_start = Some(Offset(50));
    let (log, report) = reopen(&rig, true).unwrap();
    assert_eq!(epochs(&log), EPOCHS[1..]);
    assert!(report.scanned_batches < 20, "{report:?}");
    drop(log);
    write_epochs(&rig, &[(3, 40), (5, 60)]);
    let (log, report) = reopen(&rig, true).unwrap();
    assert!(report.scanned_batches > 50, "{report:?}");
    let at = log.epochs().epoch_at(Offset(50));
    assert_eq!(at, Some(LeaderEpoch(4)));
}

/// Recovery scans the whole remaining log, so it makes no spot checks first.
#[test]
fn checkpoint_starting_with_too_high_an_epoch_is_rebuilt() {
    for cleanly in [true, false] {
        let mut rig = Rig::new();
        rig.config.index_interval_bytes = 1 << 20;
        stop(filled(&rig), cleanly);
        let start = Offset(*rig.segments().keys().next_back().unwrap());
        rig.log_start = Some(start);
        write_epochs(&rig, &[(9, start.0)]);
        let (log, _) = reopen(&rig, cleanly).unwrap();
        assert_eq!(log.log_end(), Offset(END));
        assert_eq!(epochs(&log), [(5, start.0)]);
    }
}

#[test]
fn single_batch_that_contradicts_the_checkpoint_is_corruption() {
    let assert_corrupt_at = |rig: &Rig, offset: i64, context: &str| match reopen(rig, true) {
        Err(OpenError::Corrupt {
            offset: at,
            cause: Damage::EpochMismatch { .. },
            ..
        }) => assert_eq!(at, Offset(offset), "{context}"),
        other => panic!("{context}: {other:?}"),
    };
    for (offset, epoch) in [(60, 4), (59, 5), (40, 1), (39, 4), (0, 0)] {
        let rig = with_epoch_checkpoint(true, &EPOCHS);
        set_epoch(&rig, offset, epoch);
        assert_corrupt_at(&rig, offset, "wrong epoch in a batch");
    }
    // The batch at offset 60 has epoch 5, and either it or the checkpoint may be wrong.
    let rig = with_epoch_checkpoint(true, &[(1, 0), (4, 40), (5, 61)]);
    assert_corrupt_at(&rig, 60, "wrong start offset in the checkpoint");
    let rig = with_epoch_checkpoint(true, &[(1, 0), (4, 40), (5, 59)]);
    assert_corrupt_at(&rig, 59, "wrong start offset in the checkpoint");
}

#[test]
fn validation_tolerates_missing_or_corrupt_indexes() {
    for content in [None, Some(&[0xff; 16][..]), Some(&[0; 13])] {
        let rig = with_epoch_checkpoint(true, &EPOCHS);
        for base in rig.segments().into_keys() {
            let path = rig.dir().join(format!("{base:020}.index"));
            match content {
                None => std::fs::remove_file(path).unwrap(),
                Some(bytes) => std::fs::write(path, bytes).unwrap(),
            }
        }
        let (log, _) = reopen(&rig, true).unwrap();
        assert_eq!(epochs(&log), EPOCHS);
    }
}

#[test]
fn the_first_batch_of_an_epoch_may_have_been_compacted_away() {
    let list = [(1, 0), (2, 40), (3, 45)];
    let mut rig = Rig::new();
    rig.config.compacted = true;
    let (mut log, _) = rig.open(0, false).unwrap();
    for offset in (0..40).chain(60..END) {
        let epoch = LeaderEpoch(if offset < 40 { 1 } else { 3 });
        let batch = batch_of(&[&[7; 50]]).stamped(Offset(offset), epoch);
        log.append_as_follower(batch.into_bytes(), NOW).unwrap();
    }
    stop(log, true);
    write_epochs(&rig, &list);
    let (log, report) = reopen(&rig, true).unwrap();
    assert_eq!(epochs(&log), list);
    assert!(report.scanned_batches < 20, "{report:?}");
    drop(log);
    for wrong in [[(1, 0), (2, 40), (3, 70)], [(1, 0), (2, 30), (3, 45)]] {
        write_epochs(&rig, &wrong);
        let (log, _) = reopen(&rig, true).unwrap();
        assert_eq!(epochs(&log), [(1, 0), (3, 60)], "{wrong:?}");
    }
}

/// Counts the disk calls needed to open a cleanly closed log with `epochs` epochs of `batches`
/// batches each.
fn count_open_calls(epochs: i32, batches: usize, segment_bytes: u64) -> usize {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let count = move |call: Call<'_>, _: &Path| {
        if matches!(
            call,
            Call::Open(_) | Call::List | Call::Read(..) | Call::Length
        ) {
            counted.fetch_add(1, Ordering::SeqCst);
        }
        Ok(CallAction::Execute)
    };
    let mut rig = Rig::on(Arc::new(RuledDisk::new(count)));
    rig.config.segment_bytes = segment_bytes;
    let (mut log, _) = rig.open(0, false).unwrap();
    for epoch in 0..epochs {
        log.assign_epoch(LeaderEpoch(epoch), log.log_end()).unwrap();
        rig.fill(&mut log, batches, 50);
    }
    let end = log.close().unwrap();
    calls.store(0, Ordering::SeqCst);
    let (log, _) = rig.open(end.0, true).unwrap();
    assert_eq!(log.log_end(), end);
    calls.load(Ordering::SeqCst)
}

#[test]
fn validating_an_epoch_takes_few_disk_calls() {
    const LARGE: u64 = 1 << 20;
    // This log fits in one index interval, so recovery scans all of it.
    let tiny = count_open_calls(1, 2, LARGE);
    let one = count_open_calls(1, 60, LARGE);
    let many = count_open_calls(11, 60, LARGE);
    let rolled = count_open_calls(1, 600, 2048);
    let rolled_many = count_open_calls(11, 60, 2048);
    println!("calls: {tiny}, {one}, {rolled}; with 11 epochs: {many}, {rolled_many}");
    assert!(tiny > 5 && one <= tiny + 6, "{tiny} {one}");
    // Most of the extra calls are for the longer scan, not for the epochs.
    assert!(many <= one + 10 * 4, "{one} {many}");
    // Each epoch starts in a different segment.
    assert!(rolled_many <= rolled + 10 * 8, "{rolled} {rolled_many}");
}
