//! Tests truncation and its effects on epochs, flushes and indexes.

use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use trimaran_commit_log::{AssignEpochError, Disk as _, Log};
use trimaran_sim_disk::{PowerCut, Seeded, SimDisk};
use trimaran_types::{LeaderEpoch, Offset};

use crate::clean_rig::{keyed, producer_batch};
use crate::rig::{Faults, NOW, Rig, batch_at, batch_of, flush};

#[test]
fn flush_spanning_two_truncations_is_capped_at_the_lower_offset() {
    for empties in [false, true] {
        let (rig, mut log) = Rig::filled(15, 60);
        flush(&mut log);
        rig.fill(&mut log, 5, 60);
        let request = log.begin_flush().unwrap();
        if empties {
            log.truncate_fully_and_start_at(Offset(10)).unwrap();
            log.assign_epoch(LeaderEpoch(1), Offset(10)).unwrap();
            rig.fill(&mut log, 2, 60);
        } else {
            log.truncate_to(Offset(15)).unwrap();
        }
        let to = if empties { Offset(10) } else { Offset(8) };
        assert_eq!(log.truncate_to(to).unwrap(), to);
        if log.latest_epoch().is_none() {
            log.assign_epoch(LeaderEpoch(1), to).unwrap();
        }
        rig.fill(&mut log, 3, 60);
        log.flushed(&request.token());
        assert_eq!(log.flushed_end(), to, "emptied: {empties}");
        flush(&mut log);
        assert_eq!(log.flushed_end(), log.log_end());
    }
}

#[test]
fn overlapping_flushes_each_cover_what_is_not_yet_durable() {
    let (rig, mut log) = Rig::filled(40, 60);
    let first = log.begin_flush().unwrap();
    assert!(rig.segments().len() > 1);
    assert!(first.files.len() > 1 && first.dir_handle.is_some());
    rig.fill(&mut log, 40, 60);
    let second = log.begin_flush().unwrap();
    assert!(second.files.len() > first.files.len());
    log.flushed(&second.token());
    log.flushed(&first.token());
    assert_eq!(log.flushed_end(), Offset(80));
    rig.fill(&mut log, 1, 60);
    let third = log.begin_flush().unwrap();
    assert_eq!((third.files.len(), third.dir_handle.is_none()), (1, true));
}

#[test]
fn epoch_must_start_at_the_log_end_and_not_decrease() {
    let (_rig, mut log) = Rig::filled(3, 10);
    let early = log.assign_epoch(LeaderEpoch(1), Offset(2));
    assert!(matches!(early, Err(AssignEpochError::NotAtEnd { .. })));
    log.assign_epoch(LeaderEpoch(4), Offset(3)).unwrap();
    let old = log.assign_epoch(LeaderEpoch(3), Offset(3));
    assert!(matches!(old, Err(AssignEpochError::Stale(_))));
    log.assign_epoch(LeaderEpoch(4), Offset(3)).unwrap();
}

#[test]
fn empty_epoch_does_not_block_replicating_an_earlier_epoch() {
    let batch_in_epoch = |offset: i64, epoch: i32| {
        batch_of(&[b"copied"])
            .stamped(Offset(offset), LeaderEpoch(epoch))
            .into_bytes()
    };
    let (_rig, mut log) = Rig::filled(3, 10);
    // This replica led epoch 5 without appending, and the next leader has records from epoch 4.
    log.assign_epoch(LeaderEpoch(5), Offset(3)).unwrap();
    log.append_as_follower(batch_in_epoch(3, 4), NOW).unwrap();
    log.append_as_follower(batch_in_epoch(4, 6), NOW).unwrap();
    let epochs: Vec<_> = log
        .epochs()
        .entries()
        .iter()
        .map(|e| (e.epoch.0, e.start.0))
        .collect();
    assert_eq!(epochs, [(0, 0), (4, 3), (6, 4)]);
    // An epoch that has records is never removed.
    assert!(log.append_as_follower(batch_in_epoch(5, 4), NOW).is_err());
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(6)));

    log.assign_epoch(LeaderEpoch(9), Offset(5)).unwrap();
    assert_eq!(log.truncate_to(Offset(5)).unwrap(), Offset(5));
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(6)));
}

#[test]
fn full_truncation_never_leaves_the_log_without_a_segment() {
    for start in [0, 7, 5000] {
        let disk = SimDisk::empty();
        let rig = Rig::on(Arc::new(disk.clone()));
        let mut log = rig.fresh();
        for dir in rig.dir().ancestors() {
            disk.sync_dir(dir).unwrap();
        }
        rig.fill(&mut log, 30, 200);
        flush(&mut log);
        let before = disk.ops_count();
        log.truncate_fully_and_start_at(Offset(start)).unwrap();
        let names = |disk: &SimDisk| -> Vec<String> {
            let entries = disk.list(&rig.dir()).unwrap().into_iter();
            entries.map(|entry| entry.name).collect()
        };
        let (base, ops) = disk.recorded();
        let mut cut = PowerCut::from_synced(&base);
        let mut checked_states = 0;
        for (count, op) in (1..).zip(&ops) {
            cut.record(op);
            let outcomes = cut.outcomes(8, &mut Seeded(count));
            for surviving in outcomes.into_iter().filter(|_| count > before as u64) {
                let remaining = names(&SimDisk::from_tree(cut.tree_after(surviving)));
                let has_segment = remaining.iter().any(|name| name.ends_with(".log"));
                assert!(has_segment, "{start}, {surviving:?}: {remaining:?}");
                checked_states += 1;
            }
        }
        assert!(checked_states > 20);
        let is_segment_file = |name: &String| name.ends_with(".log") || name.ends_with("index");
        let remaining: Vec<_> = names(&disk).into_iter().filter(is_segment_file).collect();
        assert_eq!(remaining, [format!("{start:020}.log")]);
    }
}

/// After a truncation, the time index continues from its last remaining entry.
#[test]
fn corrupt_time_index_entry_does_not_survive_a_truncation() {
    for is_corrupt in [true, false] {
        let mut rig = Rig::new();
        rig.config.segment_bytes = 1 << 20;
        let mut log = rig.fresh();
        let append = |log: &mut Log, count: i64| {
            for _ in 0..count {
                let batch = batch_at(&[(NOW.0 + log.log_end().0, &[7; 60])]);
                log.append_as_leader(vec![batch], LeaderEpoch(0), NOW)
                    .unwrap();
            }
        };
        append(&mut log, 60);
        let end = log.close().unwrap();
        let path = rig.segments()[&0].with_extension("timeindex");
        let original = std::fs::read(&path).unwrap();
        let (mut log, _) = rig.open(end.0, true).unwrap();
        let last_of = |entry: &[u8]| u32::from_be_bytes(entry[8..].try_into().unwrap());
        let retained = original
            .chunks(12)
            .filter(|entry| last_of(entry) < 30)
            .count();
        assert!(retained > 3);
        if is_corrupt {
            let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
            // Increase the timestamp only slightly, so that the index stays sorted.
            let at = (retained - 1) * 12 + 7;
            file.write_all_at(&[original[at] + 1], at as u64).unwrap();
        }
        log.truncate_to(Offset(30)).unwrap();
        append(&mut log, 30);
        log.close().unwrap();
        assert_eq!(
            std::fs::read(&path).unwrap(),
            original,
            "damaged: {is_corrupt}"
        );
    }
}

/// Returns the number of reads that `operation` makes.
fn count_reads(faults: &Faults, operation: impl FnOnce()) -> usize {
    let before = faults.reads.load(Ordering::SeqCst);
    operation();
    faults.reads.load(Ordering::SeqCst) - before
}

/// Truncation blocks other operations, so it must read only near the truncation point instead of
/// scanning from the start.
#[test]
fn truncation_reads_only_near_the_truncation_point() {
    /// Enough for two searches in a 1,000-entry index and the batches after one entry.
    const READS_MAX: usize = 40;
    for (gaps_allowed, has_producers) in [(false, false), (true, false), (false, true)] {
        let (mut rig, faults) = Rig::faulty();
        rig.config.segment_bytes = 1 << 24;
        rig.config.compacted = gaps_allowed;
        let mut log = rig.fresh();
        let append = |log: &mut Log, count: i32| {
            for _ in 0..count {
                let sequence = i32::try_from(log.log_end().0).unwrap();
                let value = "v".repeat(900);
                let records = [("k", Some(value.as_str()))];
                let batch = match has_producers {
                    true => producer_batch(7, sequence, 0, &records),
                    false => keyed(&records),
                };
                log.append_as_leader(vec![batch], LeaderEpoch(0), NOW)
                    .unwrap();
            }
        };
        append(&mut log, 2000);
        // Closing writes a producer snapshot at the log end offset.
        let end = log.close().unwrap();
        let (mut log, _) = rig.open(end.0, true).unwrap();
        append(&mut log, 30);
        let targets: &[i64] = if has_producers {
            &[2021]
        } else {
            &[2021, 1500]
        };
        for &to in targets {
            let reads = count_reads(&faults, || {
                assert_eq!(log.truncate_to(Offset(to)).unwrap(), Offset(to));
            });
            assert!(
                reads <= READS_MAX,
                "{gaps_allowed} {has_producers} {to}: {reads}"
            );
        }
        let expected = log.producer_positions();
        assert_eq!(expected.len(), usize::from(has_producers));
        let end = log.close().unwrap();
        let (log, _) = rig.open(end.0, true).unwrap();
        assert_eq!(log.producer_positions(), expected);
    }
}
