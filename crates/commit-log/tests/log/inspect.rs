//! Checks that offline inspection reports each problem with its location, and reports none for a
//! healthy log.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::Path;

use trimaran_commit_log::{
    Checkpointed, Finding, InspectEvent, PartitionSummary, Problem, RealDisk, Severity,
    find_inspect_targets, inspect_checkpoints, inspect_clean_shutdown, inspect_flushed_ends,
    inspect_partition, lost_partitions,
};
use trimaran_records::TransactionEnd;
use trimaran_sim_disk::logs::open_log;
use trimaran_types::{BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId};

use crate::producers::{append, end_marker, sequenced_batch};
use crate::retention::open_dir;
use crate::rig::{NOW, Rig, batch_of, real_disk, topic_id};

/// Builds a closed log with several segments.
fn several_segments() -> Rig {
    let (rig, mut log) = Rig::filled(60, 200);
    log.assign_epoch(LeaderEpoch(1), log.log_end()).unwrap();
    log.append_as_leader(vec![batch_of(&[b"later"])], LeaderEpoch(1), NOW)
        .unwrap();
    log.close().unwrap();
    assert!(rig.segments().len() >= 3);
    rig
}

fn inspect(dir: &Path, recovery_point: Option<Offset>) -> (PartitionSummary, Vec<Finding>) {
    let checkpointed = Checkpointed {
        recovery_point,
        ..Checkpointed::default()
    };
    inspect_with_checkpoints(dir, &checkpointed)
}

pub(crate) fn inspect_with_checkpoints(
    dir: &Path,
    checkpointed: &Checkpointed,
) -> (PartitionSummary, Vec<Finding>) {
    let mut findings = Vec::new();
    let mut on_event = |event: &InspectEvent<'_>| {
        if let InspectEvent::Finding(finding) = event {
            findings.push((*finding).clone());
        }
        ControlFlow::Continue(())
    };
    let summary = inspect_partition(&real_disk(), dir, checkpointed, &mut on_event).unwrap();
    (summary, findings)
}

fn severities(findings: &[Finding]) -> Vec<Severity> {
    findings.iter().map(|finding| finding.severity).collect()
}

#[test]
fn healthy_log_has_no_findings_and_a_complete_summary() {
    let rig = several_segments();
    let (log, _) = rig.open(0, true).unwrap();
    let (summary, findings) = inspect(&rig.dir(), Some(log.log_end()));
    assert_eq!(findings, []);
    assert_eq!(summary.worst, None);
    assert!(summary.is_complete);
    assert_eq!(summary.segments, rig.segments().len());
    assert_eq!(summary.start, Some(Offset(0)));
    assert_eq!(summary.end, Some(log.log_end()));
    assert_eq!(summary.records, u64::try_from(log.log_end().0).unwrap());
    let files = rig.segments();
    let bytes: u64 = files
        .values()
        .map(|file| fs::metadata(file).unwrap().len())
        .sum();
    assert_eq!(summary.bytes, bytes);
}

/// An unclean start ignores the segments below the one that contains the log start offset, and
/// rebuilds the epochs from there.
#[test]
fn epoch_is_checked_only_from_the_log_start() {
    let mut rig = Rig::new();
    let mut log = rig.fresh();
    rig.fill(&mut log, 60, 200);
    let start = Offset(*rig.segments().keys().nth(2).unwrap() + 1);
    log.advance_log_start(start);
    drop(log);
    rig.log_start = Some(start);
    let (log, _) = rig.open(0, false).unwrap();
    assert_eq!(log.log_start(), start);
    let checkpointed = Checkpointed {
        recovery_point: Some(log.close().unwrap()),
        log_start: Some(start),
        ..Checkpointed::default()
    };
    let (_, findings) = inspect_with_checkpoints(&rig.dir(), &checkpointed);
    assert_eq!(findings, []);
    let nothing_deleted = Checkpointed {
        log_start: None,
        ..checkpointed
    };
    // The next start rebuilds the earlier epochs.
    let (_, findings) = inspect_with_checkpoints(&rig.dir(), &nothing_deleted);
    assert_eq!(severities(&findings), [Severity::Rebuilt]);
}

#[test]
fn epoch_whose_records_were_all_deleted_may_be_missing() {
    let (rig, mut log) = Rig::filled(2, 200);
    let end = log.log_end();
    log.assign_epoch(LeaderEpoch(1), end).unwrap();
    log.advance_log_start(end);
    assert_eq!(log.close().unwrap(), end);
    let checkpointed = Checkpointed {
        recovery_point: Some(end),
        log_start: Some(end),
        ..Checkpointed::default()
    };
    let (_, findings) = inspect_with_checkpoints(&rig.dir(), &checkpointed);
    assert_eq!(findings, []);
}

#[test]
fn wrong_index_entries_are_reported_as_rebuildable() {
    let rig = several_segments();
    for extension in ["index", "timeindex"] {
        let (_, first) = rig.segments().pop_first().unwrap();
        let path = first.with_extension(extension);
        let original = fs::read(&path).unwrap();
        assert!(!original.is_empty());
        let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
        file.write_all_at(&[0, 0, 0xff, 0xff], original.len() as u64 - 4)
            .unwrap();
        let (summary, findings) = inspect(&rig.dir(), None);
        assert_eq!(summary.worst, Some(Severity::Rebuilt), "{findings:?}");
        fs::write(&path, &original[..original.len() - 1]).unwrap();
        let (_, findings) = inspect(&rig.dir(), None);
        assert!(matches!(findings[0].problem, Problem::PartialEntry { .. }));
        // Trailing preallocated zeros are not entries.
        fs::write(&path, [&original[..], &[0; 240]].concat()).unwrap();
        assert_eq!(inspect(&rig.dir(), None).1, []);
        fs::write(&path, &original).unwrap();
    }
}

#[test]
fn epoch_checkpoint_and_partition_metadata_are_checked() {
    let rig = several_segments();
    let epochs = rig.dir().join("leader-epoch-checkpoint");
    fs::write(&epochs, "0\n2\n0 7\n1 9\n").unwrap();
    // Recovery always rebuilds the epochs above the recovery point. It rebuilds those below only if
    // the batches contradict the epoch checkpoint.
    for point in [None, Some(Offset(61))] {
        let (_, findings) = inspect(&rig.dir(), point);
        assert!(
            matches!(findings[0].problem, Problem::EpochsDiffer { .. }),
            "{findings:?}"
        );
        assert_eq!(severities(&findings), [Severity::Rebuilt]);
    }
    fs::write(&epochs, "garbage").unwrap();
    let (_, findings) = inspect(&rig.dir(), None);
    assert_eq!(findings[0].problem, Problem::Unreadable);
    fs::remove_file(&epochs).unwrap();
    fs::remove_file(rig.dir().join("partition.metadata")).unwrap();
    let (_, findings) = inspect(&rig.dir(), None);
    assert_eq!(findings[0].problem, Problem::Missing);
}

#[test]
fn missing_segment_is_corruption_even_if_gaps_are_allowed() {
    let rig = several_segments();
    let mut segments = rig.segments().into_iter();
    let (base, second) = segments.nth(1).unwrap();
    let (before, _) = segments.next().unwrap();
    fs::remove_file(second).unwrap();
    let is_the_hole = |finding: &Finding| {
        let (from, before) = (Offset(base), Offset(before));
        finding.problem == Problem::Hole { from, before }
    };
    let (summary, findings) = inspect(&rig.dir(), None);
    assert_eq!(summary.worst, Some(Severity::Damage));
    // The batch before the hole may be the one with the wrong offset.
    let end = Offset(base);
    let is_preceding_batch = |finding: &Finding| {
        let next_base = Some(Offset(before));
        finding.problem
            == Problem::NotContiguous {
                end,
                found: next_base,
            }
    };
    assert!(
        findings.len() == 2 && is_preceding_batch(&findings[0]) && is_the_hole(&findings[1]),
        "{findings:?}"
    );
    // Below the log start offset, an interrupted deletion may leave any subset of the segments.
    for (log_start, worst) in [(before, Severity::Note), (before - 1, Severity::Damage)] {
        let checkpointed = Checkpointed {
            log_start: Some(Offset(log_start)),
            ..Checkpointed::default()
        };
        let (summary, _) = inspect_with_checkpoints(&rig.dir(), &checkpointed);
        assert_eq!(summary.worst, Some(worst));
    }
    fs::write(rig.dir().join("gaps-allowed"), "version: 0\n").unwrap();
    let (summary, findings) = inspect(&rig.dir(), None);
    assert_eq!(
        summary.worst,
        Some(Severity::Damage),
        "segments must be contiguous even if gaps are allowed"
    );
    assert!(is_the_hole(&findings[1]), "{findings:?}");
}

#[test]
fn missing_first_segment_is_damage_unless_the_log_starts_after_it() {
    let rig = several_segments();
    let mut segments = rig.segments().into_iter();
    fs::remove_file(segments.next().unwrap().1).unwrap();
    let before = Offset(segments.next().unwrap().0);
    let problems_with = |log_start| {
        let checkpointed = Checkpointed {
            recovery_point: Some(before),
            log_start,
            ..Checkpointed::default()
        };
        let (_, findings) = inspect_with_checkpoints(&rig.dir(), &checkpointed);
        let damage = findings
            .into_iter()
            .filter(|it| it.severity == Severity::Damage);
        damage.map(|it| it.problem).collect::<Vec<_>>()
    };
    let from = Offset::ZERO;
    assert_eq!(problems_with(None), [Problem::LostStart { from, before }]);
    assert_eq!(problems_with(Some(before)), []);
}

#[test]
fn gap_before_an_empty_segment_is_reported() {
    let rig = several_segments();
    let (mut log, _) = rig.open(0, true).unwrap();
    let end = log.log_end();
    let later = trimaran_types::Timestamp(NOW.0 * 2);
    assert!(log.apply_retention(end, later).unwrap().unwrap().rolled);
    drop(log);
    let mut segments = rig.segments();
    assert_eq!(segments.pop_last().unwrap().0, end.0);
    fs::remove_file(segments.pop_last().unwrap().1).unwrap();
    let (summary, findings) = inspect(&rig.dir(), Some(end));
    assert_eq!(severities(&findings), [Severity::Damage; 2]);
    assert!(matches!(findings[1].problem, Problem::Hole { before, .. } if before == end));
    assert_eq!(summary.end, Some(end));
    // Without a recovery point, the next start treats this as an interrupted roll.
    let (_, findings) = inspect(&rig.dir(), None);
    assert_eq!(severities(&findings), [Severity::TornTail]);
}

#[test]
fn producer_snapshots_and_transaction_indexes_are_checked() {
    let rig = several_segments();
    let (_, snapshot) = crate::rig::segment_files(&rig.dir(), "snapshot")
        .pop_last()
        .unwrap();
    let mut bytes = fs::read(&snapshot).unwrap();
    bytes[3] ^= 1;
    fs::write(&snapshot, bytes).unwrap();
    let (summary, findings) = inspect(&rig.dir(), None);
    assert_eq!(findings[0].problem, Problem::Snapshot);
    assert_eq!(summary.worst, Some(Severity::Rebuilt));
    fs::remove_file(snapshot).unwrap();
    let aborted = rig.dir().join("00000000000000000000.txnindex");
    fs::write(&aborted, [0; 33]).unwrap();
    let (_, findings) = inspect(&rig.dir(), None);
    assert_eq!(findings[0].problem, Problem::PartialEntry { bytes: 33 });
    fs::write(&aborted, [0xff; 34]).unwrap();
    let (summary, findings) = inspect(&rig.dir(), None);
    assert_eq!(findings[0].problem, Problem::AbortedTransactions);
    assert_eq!(summary.worst, Some(Severity::Damage));
}

#[test]
fn gaps_are_valid_only_in_a_compacted_log() {
    let rig = crate::cleaner::rig();
    let mut log = rig.fresh();
    crate::cleaner::append(&mut log, &["a", "b"].repeat(40));
    crate::clean_rig::CleanerPass::default()
        .run(&mut log)
        .unwrap()
        .unwrap();
    let (summary, findings) = inspect(&rig.dir(), Some(log.log_end()));
    assert_eq!(summary.worst, Some(Severity::Note), "{findings:?}");
    // The same files are corrupt in a log that was never compacted.
    fs::remove_file(rig.dir().join("gaps-allowed")).unwrap();
    let (summary, _) = inspect(&rig.dir(), Some(log.log_end()));
    assert_eq!(summary.worst, Some(Severity::Damage));
}

#[test]
fn log_without_segments_is_valid_only_during_creation() {
    let rig = several_segments();
    for (_, segment) in rig.segments() {
        fs::remove_file(segment).unwrap();
    }
    // This is the state between writing `partition.metadata` and creating the first segment.
    let (summary, findings) = inspect(&rig.dir(), None);
    assert_eq!((summary.worst, findings), (None, vec![]));
    for point in [0, 40] {
        let synced_end = Some(Offset(point));
        let (summary, findings) = inspect(&rig.dir(), synced_end);
        assert_eq!(summary.worst, Some(Severity::Damage));
        assert_eq!(findings[0].problem, Problem::NoSegments { synced_end });
    }
    // A directory that is named like a partition but contains no log files.
    let other = rig.dir().with_file_name("dbus-1");
    fs::create_dir(&other).unwrap();
    fs::write(other.join("session.conf"), "x").unwrap();
    let (summary, findings) = inspect(&other, None);
    assert_eq!(summary.worst, Some(Severity::Damage));
    let synced_end = None;
    assert_eq!(findings[0].problem, Problem::NoSegments { synced_end });
    // If the broker registers every log on creation, this may be a log that it is about to create.
    let checkpointed = Checkpointed {
        has_log_registry: true,
        ..Checkpointed::default()
    };
    let (summary, findings) = inspect_with_checkpoints(&other, &checkpointed);
    assert_eq!((summary.worst, findings), (None, vec![]));
}

#[test]
fn checkpointed_partition_without_a_directory_is_lost() {
    let rig = several_segments();
    let logs = rig.dir().parent().unwrap().to_owned();
    let checkpoint = logs.join("recovery-point-offset-checkpoint");
    fs::write(&checkpoint, "0\n2\nt 0 7\nt 1 9\n").unwrap();
    let files = inspect_checkpoints(&RealDisk, &logs).unwrap();
    let lost = lost_partitions(&files, &logs, &[rig.dir()]);
    let [(summary, finding)] = &lost[..] else {
        panic!("{lost:?}");
    };
    assert_eq!(summary.dir, logs.join("t-1"));
    assert_eq!(summary.worst, Some(Severity::Damage));
    let synced_end = Some(Offset(9));
    assert_eq!(finding.problem, Problem::NoSegments { synced_end });
    // Entries in other checkpoints do not imply that a log exists.
    fs::rename(&checkpoint, logs.join("replication-offset-checkpoint")).unwrap();
    let files = inspect_checkpoints(&RealDisk, &logs).unwrap();
    assert!(lost_partitions(&files, &logs, &[rig.dir()]).is_empty());
}

#[test]
fn partitions_are_located_from_any_directory_level() {
    let rig = several_segments();
    let root = rig.dir().parent().unwrap().to_owned();
    for path in [rig.dir(), root.clone()] {
        let locations = find_inspect_targets(&RealDisk, &path).unwrap();
        assert_eq!(locations.partitions, [rig.dir()]);
    }
    // A data directory whose name looks like a partition's.
    let data_dir = root.join("broker-1");
    fs::create_dir(&data_dir).unwrap();
    fs::create_dir(data_dir.join("logs")).unwrap();
    let inside = data_dir.join("logs").join("t-0");
    fs::rename(rig.dir(), &inside).unwrap();
    let locations = find_inspect_targets(&RealDisk, &data_dir).unwrap();
    assert_eq!(locations.partitions, [inside]);
    let empty_dir = tempfile::tempdir().unwrap();
    assert!(find_inspect_targets(&RealDisk, empty_dir.path()).is_err());
}

#[test]
fn producer_state_and_directory_files_are_reported() {
    let rig = Rig::new();
    let dir = open_dir(rig.root.path());
    let logs = dir.logs_dir().to_owned();
    assert_eq!(inspect_clean_shutdown(&RealDisk, &logs).unwrap(), None);
    let (mut log, _) = open_log(&dir, "t-0", topic_id(), rig.config).unwrap();
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    append(
        &mut log,
        vec![
            sequenced_batch(7, 1, 0, 3, false),
            sequenced_batch(8, 0, 0, 2, true),
        ],
    )
    .unwrap();
    let abort = end_marker((8, 0), TransactionEnd::Abort);
    log.append_as_coordinator(vec![abort], LeaderEpoch(0), NOW)
        .unwrap();
    append(&mut log, vec![sequenced_batch(8, 0, 2, 1, true)]).unwrap();
    log.close().unwrap();
    dir.mark_clean_shutdown(Some(BrokerEpoch(12))).unwrap();

    let (mut aborted, mut producers, mut counts) = (Vec::new(), Vec::new(), Vec::new());
    let mut on_event = |event: &InspectEvent<'_>| {
        match event {
            InspectEvent::Aborted(entry) => {
                aborted.push((entry.producer.0, entry.first.0, entry.last.0))
            }
            InspectEvent::Snapshot { producers, .. } => counts.push(*producers),
            InspectEvent::Producer(producer) => producers.push(**producer),
            _ => {}
        }
        ControlFlow::Continue(())
    };
    let checkpointed = Checkpointed::default();
    inspect_partition(
        &real_disk(),
        &logs.join("t-0"),
        &checkpointed,
        &mut on_event,
    )
    .unwrap();
    assert_eq!(aborted, [(8, 3, 5)]);
    assert_eq!(counts, [2]);
    let [first, second] = producers[..] else {
        panic!("{producers:?}")
    };
    assert_eq!(
        (first.producer, first.epoch),
        (ProducerId(7), ProducerEpoch(1))
    );
    assert_eq!(first.last_batch, Some((Offset(0), Offset(2))));
    assert_eq!((first.last_sequence.0, first.transaction_start), (2, None));
    assert_eq!(second.last_batch, Some((Offset(6), Offset(6))));
    assert_eq!(second.transaction_start, Some(Offset(6)));
    assert_eq!(second.coordinator_epoch, Some(0));

    let ends = inspect_flushed_ends(&RealDisk, &logs).unwrap().sorted();
    assert_eq!(ends, [(topic_id(), PartitionIndex(0), Offset(7))]);
    let marker = inspect_clean_shutdown(&RealDisk, &logs).unwrap().unwrap();
    assert_eq!(marker.marker.unwrap().broker_epoch, Some(BrokerEpoch(12)));
    fs::write(&marker.path, b"\xff").unwrap();
    let marker = inspect_clean_shutdown(&RealDisk, &logs).unwrap().unwrap();
    assert_eq!(marker.marker, None);
}

/// An interrupted deletion may leave arbitrary files below the log start offset, which recovery
/// ignores.
#[test]
fn corruption_below_the_log_start_is_only_a_note() {
    let rig = several_segments();
    let end = rig.open(0, true).unwrap().0.log_end();
    let mut segments = rig.segments().into_iter();
    let (_, first) = segments.next().unwrap();
    let (second, _) = segments.next().unwrap();
    let original = fs::read(&first).unwrap();
    let mut flipped = original.clone();
    flipped[200] ^= 1;
    fs::write(first.with_extension("txnindex"), [0xff; 34]).unwrap();
    for content in [&flipped[..], &original[..original.len() - 7], &[0; 3000]] {
        fs::write(&first, content).unwrap();
        for (log_start, worst) in [(second, Severity::Note), (second - 1, Severity::Damage)] {
            let checkpointed = Checkpointed {
                recovery_point: Some(end),
                log_start: Some(Offset(log_start)),
                ..Checkpointed::default()
            };
            let (summary, findings) = inspect_with_checkpoints(&rig.dir(), &checkpointed);
            assert_eq!(summary.worst, Some(worst), "{log_start}: {findings:?}");
        }
    }
}
