//! Tests the offset continuity checks. If a file loses the bytes from inside one batch's header to
//! the same position in a later one, the result is a batch with a valid checksum that has the later
//! records at the earlier offset. Reads, recovery, scrubbing and offline inspection must all reject
//! it, for every pair of batches in a file.

use std::collections::BTreeSet;
use std::fs;

use trimaran_commit_log::{Checkpointed, Finding, OpenError, ReadError, Severity};
use trimaran_types::{LeaderEpoch, Offset};

use crate::continuity_rig::{
    KilledLog, Loss, append, batch_locations, batches, end, files, losses, readable_offsets,
    restore, rig,
};
use crate::inspect::inspect_with_checkpoints;
use crate::rig::{NOW, batch_of, records_in};

/// Asserts that all offsets before the suspect batch are readable.
fn assert_prefix_is_readable(offsets: &BTreeSet<i64>, loss: &Loss) {
    let mut before = 0..loss.suspect.base;
    assert!(
        before.all(|offset| offsets.contains(&offset)),
        "{loss:?}: {offsets:?}"
    );
}

#[test]
fn reader_withholds_the_batch_before_a_discontinuity() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &batches());
    let reader = log.reader();
    for loss in losses(&rig.dir()) {
        loss.apply();
        let offsets = readable_offsets(&reader, &loss);
        assert_prefix_is_readable(&offsets, &loss);
        let mut lost = loss.suspect.base..loss.to.end;
        assert!(
            lost.all(|offset| !offsets.contains(&offset)),
            "{loss:?}: {offsets:?}"
        );
        loss.undo();
    }
    assert_eq!(reader.log_end(), Offset(end()));
}

#[test]
fn discontinuity_after_clean_shutdown_fails_open_or_read() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &batches());
    log.close().unwrap();
    let original_files = files(&rig.dir());
    let (mut rejected, mut read) = (0, 0);
    for loss in losses(&rig.dir()) {
        loss.apply();
        match rig.open(end(), true) {
            Ok((log, _)) => {
                assert_prefix_is_readable(&readable_offsets(&log.reader(), &loss), &loss);
                read += 1;
            }
            Err(OpenError::Corrupt { .. }) => rejected += 1,
            Err(other) => panic!("{loss:?}: {other}"),
        }
        restore(&rig.dir(), &original_files);
    }
    assert!(rejected > 100 && read > 10, "{rejected} {read}");
}

/// Without a recorded flushed end offset, any discontinuity is corruption. Recovery does not scan
/// finished segments below the recovery point.
#[test]
fn discontinuity_after_unclean_shutdown_is_corruption() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &batches());
    drop(log);
    let original_files = files(&rig.dir());
    for recovery_point in [0, 20, end()] {
        for loss in losses(&rig.dir()) {
            if loss.ends_log && loss.is_undetectable(recovery_point) {
                continue;
            }
            loss.apply();
            match rig.open(recovery_point, false) {
                Ok((log, _)) => {
                    assert!(loss.to.end <= recovery_point, "{recovery_point}: {loss:?}");
                    assert_prefix_is_readable(&readable_offsets(&log.reader(), &loss), &loss);
                }
                Err(OpenError::Corrupt { .. }) => {}
                Err(other) => panic!("{loss:?}: {other}"),
            }
            restore(&rig.dir(), &original_files);
        }
    }
}

/// A discontinuity is corruption even above the flushed end offset, because no power cut can cause
/// one. It is a torn tail only if the checksum is also wrong. Inspection must predict what recovery
/// does.
#[test]
fn discontinuity_is_not_a_torn_tail() {
    let killed = KilledLog::new();
    let flushed = killed.flushed_end;
    let checkpointed = killed.checkpointed();
    let original_files = files(&killed.dir());
    let ends = fs::read(killed.logs().join("flushed-ends")).unwrap();
    let (mut rejected, mut truncated) = (0, 0);
    for loss in losses(&killed.dir()) {
        if loss.is_undetectable(flushed) {
            continue;
        }
        loss.apply();
        let findings = inspect_with_checkpoints(&killed.dir(), &checkpointed).1;
        let worst = findings.iter().map(|it| it.severity).max();
        match killed.open() {
            Ok((log, report)) => {
                assert_eq!(worst, Some(Severity::TornTail), "{loss:?}: {findings:?}");
                assert!(
                    loss.header_position > 8 && loss.from.base >= flushed,
                    "{loss:?}"
                );
                assert_eq!(log.log_end(), Offset(loss.from.base), "{loss:?}");
                assert!(report.torn_tail.is_some(), "{loss:?}");
                let offsets = readable_offsets(&log.reader(), &loss);
                assert_eq!(offsets.len() as i64, log.log_end().0, "{loss:?}");
                truncated += 1;
            }
            Err(OpenError::Corrupt { position, .. }) => {
                assert_eq!(worst, Some(Severity::Damage), "{loss:?}: {findings:?}");
                let is_at_suspect = position == loss.suspect.position as u64;
                assert!(is_at_suspect || loss.ends_segment, "{loss:?}: {position}");
                rejected += 1;
            }
            Err(other) => panic!("{loss:?}: {other}"),
        }
        restore(&killed.dir(), &original_files);
        fs::write(killed.logs().join("flushed-ends"), &ends).unwrap();
    }
    assert!(rejected > 100 && truncated > 10, "{rejected} {truncated}");
}

#[test]
fn scrub_stops_at_the_batch_that_a_reader_would_reject() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &batches());
    let reader = log.reader();
    let finished = reader.sealed_segments();
    let mut checked = 0;
    for loss in losses(&rig.dir()) {
        let base: i64 = loss
            .path
            .file_stem()
            .unwrap()
            .to_str()
            .unwrap()
            .parse()
            .unwrap();
        if finished.iter().all(|segment| segment.base.0 != base) {
            continue;
        }
        loss.apply();
        for bytes_max in [1, 200, 1 << 20] {
            let mut cursor = reader.scrub_cursor(Offset(base));
            let mut verified_bytes = 0;
            let error = loop {
                match reader.scrub(cursor.unwrap(), bytes_max) {
                    Ok(step) => {
                        verified_bytes += step.bytes;
                        assert!(!step.is_end_of_segment, "{loss:?}");
                        cursor = step.next;
                    }
                    Err(error) => break error,
                }
            };
            let ReadError::Corrupt { position, .. } = error else {
                panic!("{loss:?}: {error:?}");
            };
            assert_eq!(verified_bytes, loss.suspect.position as u64, "{loss:?}");
            assert_eq!(position, verified_bytes, "{loss:?}");
        }
        checked += 1;
        loss.undo();
    }
    assert!(checked > 100, "{checked}");
}

/// Returns the worst severity reported at or before the suspect batch.
fn worst_at(findings: &[Finding], loss: &Loss) -> Option<Severity> {
    let is_at = |it: &&Finding| {
        let position = it.position.and_then(|at| usize::try_from(at).ok());
        it.file == loss.path && position.is_some_and(|at| at <= loss.suspect.position)
    };
    findings.iter().filter(is_at).map(|it| it.severity).max()
}

#[test]
fn inspection_reports_the_batch_before_a_discontinuity() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &batches());
    log.close().unwrap();
    let checkpointed = Checkpointed {
        recovery_point: Some(Offset(end())),
        ..Checkpointed::default()
    };
    assert_eq!(inspect_with_checkpoints(&rig.dir(), &checkpointed).1, []);
    for loss in losses(&rig.dir()) {
        let end_is_lost = loss.ends_log && loss.header_position > 0;
        loss.apply();
        let findings = inspect_with_checkpoints(&rig.dir(), &checkpointed).1;
        let worst = worst_at(&findings, &loss);
        assert!(
            worst == Some(Severity::Damage) || end_is_lost,
            "{loss:?}: {findings:?}"
        );
        // If the end of the log is lost, that loss is reported instead.
        let is_reported = findings.iter().any(|it| it.severity == Severity::Damage);
        assert!(is_reported, "{loss:?}: {findings:?}");
        loss.undo();
    }
}

/// The leader epoch is also outside the checksum, so reads check it against the epoch history.
#[test]
fn batch_with_a_wrong_epoch_is_never_served() {
    let rig = rig();
    let mut log = rig.fresh();
    let all = batches();
    for (number, part) in all.chunks(7).enumerate() {
        let epoch = LeaderEpoch(i32::try_from(number * 2).unwrap());
        log.assign_epoch(epoch, log.log_end()).unwrap();
        for batch in part {
            let values: Vec<&[u8]> = batch.iter().map(Vec::as_slice).collect();
            log.append_as_leader(vec![batch_of(&values)], epoch, NOW)
                .unwrap();
        }
    }
    let epochs = log.epochs().clone();
    let reader = log.reader();
    for (_, path) in rig.segments() {
        let original = fs::read(&path).unwrap();
        for batch in batch_locations(&original) {
            let expected = epochs.epoch_at(Offset(batch.base)).unwrap().0;
            for epoch in (-1..9).filter(|epoch| *epoch != expected) {
                let mut changed = original.clone();
                let at = batch.position + 12;
                changed[at..at + 4].copy_from_slice(&epoch.to_be_bytes());
                fs::write(&path, changed).unwrap();
                for (from, bytes_max) in [(batch.base, 1), (0, 1 << 20), (batch.base, 1 << 20)] {
                    let Ok(bytes) = reader.read(Offset(from), Offset(i64::MAX), bytes_max) else {
                        continue;
                    };
                    for (offset, actual_epoch, _) in records_in(bytes) {
                        let expected = epochs.epoch_at(Offset(offset)).unwrap();
                        assert_eq!(actual_epoch, expected.0, "epoch {epoch} at {}", batch.base);
                    }
                }
                let result = reader.read(Offset(batch.base), Offset(i64::MAX), 1);
                let is_reported = matches!(
                    &result,
                    Err(ReadError::Corrupt { position, .. }) if *position == batch.position as u64
                );
                assert!(is_reported, "epoch {epoch} at {}: {result:?}", batch.base);
            }
        }
        fs::write(&path, original).unwrap();
    }
}
