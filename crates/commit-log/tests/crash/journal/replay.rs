//! Tests journal replay at start-up: entries are never replayed twice, and unreadable blocks affect
//! only the logs that need them.

use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{Disk, DiskFile, Log, OpenError, OpenMode};
use trimaran_sim_disk::{Fault, SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::owner::{assert_ends, synced_state};
use super::{BLOCK, HALVES, Owner, six_groups};
use crate::expectations::{
    Record, open_dir, open_journalled, open_log, partition, read_all, topic_id,
};
use crate::workload::batch;

const SEGMENT: &str = "/data/logs/t-0/00000000000000000000.log";

fn open_file(disk: &SimDisk, path: &str) -> Arc<dyn DiskFile> {
    disk.open(Path::new(path), OpenMode::Existing).unwrap()
}

/// Truncates a log to one record and durably appends a different one, bypassing the journal.
fn rewrite(log: &mut Log) -> Vec<Record> {
    log.truncate_to(Offset(1)).unwrap();
    let epoch = LeaderEpoch(log.latest_epoch().unwrap().0 + 1);
    log.assign_epoch(epoch, log.log_end()).unwrap();
    let value: Arc<[u8]> = vec![8; 9_500].into();
    log.append_as_leader(vec![batch(&[value])], epoch, Timestamp(1))
        .unwrap();
    let request = log.begin_flush().unwrap();
    logs::sync(&request);
    log.flushed(&request.token());
    assert_eq!(log.flushed_end(), Offset(2));
    read_all(log).unwrap()
}

/// Runs `rewrite` in a process that has no journal.
fn rewrite_without_a_journal(disk: &SimDisk) -> Vec<Record> {
    let dir = open_dir(disk).unwrap();
    rewrite(&mut open_log(&dir, 0, 0).unwrap().0)
}

/// Asserts that a start replays nothing and that the log contains `records`.
fn assert_no_replay(disk: &SimDisk, records: &[Record], context: &str) {
    let dir = open_dir(disk).unwrap();
    assert_eq!(disk.segment_writes(), 0, "{context}");
    let (log, _) = open_log(&dir, 0, 0).unwrap();
    assert!(read_all(&log).unwrap() == records, "{context}");
}

#[test]
fn replayed_entries_are_not_replayed_again() {
    let disk = SimDisk::from_tree(six_groups().0);
    let records = rewrite_without_a_journal(&disk);
    assert_no_replay(
        &SimDisk::from_tree(synced_state(&disk)),
        &records,
        "after a start",
    );
}

/// Both halves are full and contain entries for the log.
#[test]
fn truncation_invalidates_entries_in_a_full_journal() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    owner.append_and_flush(1);
    let mut direct = 0;
    while direct < 3 {
        let before = owner.syncs();
        owner.append_and_flush(0);
        direct += owner.syncs().0 - before.0;
    }
    let records = rewrite(&mut owner.logs[0]);
    assert_no_replay(
        &SimDisk::from_tree(owner.cut()),
        &records,
        "after a rewrite",
    );
}

/// The process is killed at each call of a start in turn, and the power fails much later.
#[test]
fn start_does_not_trust_unsynced_state_of_a_killed_start() {
    let (tree, _) = six_groups();
    let mut killed = Vec::new();
    for call in 1.. {
        let disk = SimDisk::from_tree(tree.clone());
        disk.fail_at(call, Fault::Killed);
        drop(open_dir(&disk));
        let Some(failed) = disk.failed_call() else {
            break;
        };
        killed.push(failed);
        let records = rewrite_without_a_journal(&disk);
        let after_cut = SimDisk::from_tree(synced_state(&disk));
        assert_no_replay(&after_cut, &records, &format!("call {call} ({failed})"));
    }
    let syncs = killed.iter().filter(|name| **name == "sync_data");
    assert!(syncs.count() >= 4, "two segments, both halves");
}

/// Asserts that log 0 is corrupt and log 1 is complete. At later starts the device may be readable
/// again, so log 0 may also be complete until it is set aside.
fn assert_only_log_0_is_corrupt(disk: &SimDisk, ends: &[Offset]) {
    let mut disk = disk.clone();
    for start in 0..3 {
        let dir = open_dir(&disk).unwrap();
        if let Ok((log, _)) = open_log(&dir, 0, 0) {
            assert_eq!((start > 0, log.log_end()), (true, ends[0]));
        }
        assert_eq!(open_log(&dir, 1, 0).unwrap().0.log_end(), ends[1]);
        drop(dir);
        disk = SimDisk::from_tree(synced_state(&disk));
    }
    let dir = open_journalled(&disk).unwrap();
    let aside = dir.retire_damaged(topic_id(0), &partition(0)).unwrap();
    assert!(aside.unwrap().to_str().unwrap().ends_with("-damaged"));
    assert_eq!(open_log(&dir, 0, 0).unwrap().0.log_end(), Offset::ZERO);
}

/// Returns the disk after a kill, when both the segments and the journal contain all records.
fn killed() -> (SimDisk, Vec<Offset>) {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    (0..6).for_each(|round| owner.append_and_flush(round % 2));
    let ends = owner.ends();
    (SimDisk::from_tree(owner.disk.live()), ends)
}

/// Returns the disk after a power cut, when only the journal has the batches after each log's
/// first.
fn after_power_cut() -> (SimDisk, Vec<Offset>) {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    owner.append(0, 9_500);
    owner.append(1, 100);
    for number in [0, 1, 0, 1] {
        owner.flush(number);
        owner.append(number, 100);
    }
    let ends = owner.ends();
    (SimDisk::from_tree(owner.cut()), ends)
}

#[test]
fn unreadable_segment_corrupts_only_its_log() {
    let (disk, ends) = killed();
    disk.make_page_unreadable(Path::new(SEGMENT), 0);
    assert_only_log_0_is_corrupt(&disk, &ends);
}

#[test]
fn segment_shorter_than_its_synced_size_corrupts_only_its_log() {
    let (disk, ends) = after_power_cut();
    open_file(&disk, SEGMENT).truncate(100).unwrap();
    assert_only_log_0_is_corrupt(&SimDisk::from_tree(disk.live()), &ends);
}

/// The replayed bytes would start in the middle of the unreadable page.
#[test]
fn unreadable_last_page_corrupts_only_its_log() {
    let (disk, ends) = after_power_cut();
    let bytes = open_file(&disk, SEGMENT).bytes().unwrap();
    assert!((9_500..9_700).contains(&bytes), "the first batch: {bytes}");
    disk.make_page_unreadable(Path::new(SEGMENT), 2);
    assert_only_log_0_is_corrupt(&disk, &ends);
}

#[test]
fn unreadable_journal_block_does_not_prevent_a_start() {
    let (disk, ends) = killed();
    for (half, page) in [(0, 0), (0, 5), (0, 6), (1, 0)] {
        let disk = SimDisk::from_tree(disk.live());
        let page_count = open_file(&disk, HALVES[half]).bytes().unwrap() / BLOCK as u64;
        if page < page_count {
            disk.make_page_unreadable(Path::new(HALVES[half]), usize::try_from(page).unwrap());
        }
        assert_ends(&disk, &ends, &format!("half {half}, page {page}"));
    }
}

/// A log that an earlier release marked as distrusted is reported as missing rather than new,
/// because other replicas may rely on its records.
#[test]
fn logs_that_an_earlier_release_distrusted_are_set_aside() {
    let text = "0\n1\nt-0\n";
    let sealed = format!("{text}#crc32c {}\n", crc32c::crc32c(text.as_bytes()));
    for (content, lost) in [(sealed.as_str(), 0..1), (text, 0..2)] {
        let (disk, ends) = killed();
        let path = Path::new("/data/logs/flush-journal-distrust");
        let file = disk.open(path, OpenMode::OrCreate).unwrap();
        file.write_all_at(0, content.as_bytes()).unwrap();
        drop(file);
        for _ in 0..2 {
            let dir = open_dir(&disk).unwrap();
            for (number, end) in ends.iter().enumerate() {
                match open_log(&dir, number, 0) {
                    Ok((log, _)) => {
                        assert_eq!((lost.contains(&number), log.log_end()), (false, *end))
                    }
                    Err(error) => {
                        assert!(lost.contains(&number), "{error:?}");
                        assert!(matches!(error, OpenError::Missing { .. }), "{error:?}");
                    }
                }
            }
            let entries = disk.list(path.parent().unwrap()).unwrap();
            let aside = entries.iter().filter(|it| it.name.ends_with("-distrusted"));
            assert_eq!(aside.count(), lost.len());
        }
    }
}
