//! Checks that journal replay never restores records that were removed deliberately or by recovery,
//! and that records flushed while the log changed stay durable.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use trimaran_commit_log::{Disk as _, FlushToken, Flusher, Log, LogDir, OpenMode, RetireReason};
use trimaran_sim_disk::{SimDisk, Tree};
use trimaran_types::Offset;

use super::owner::{Owner, synced_state};
use crate::expectations::{open_dir, open_journalled, open_log, partition, read_all};
use crate::maintenance::{self, EPOCH, NOW};

const SEGMENT: &str = "00000000000000000000.log";

fn content(disk: &SimDisk, path: &Path) -> Vec<u8> {
    let file = disk.open(path, OpenMode::Existing).unwrap();
    let mut content = Vec::new();
    file.read_at(0, usize::MAX, &mut content).unwrap();
    content
}

/// Replay must not write a deleted log's records to a new log with the same name.
#[test]
fn recreated_log_gets_no_records_of_the_deleted_one() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    (0..3).for_each(|_| owner.append_and_flush(0));
    owner.logs.clear();
    owner
        .dir
        .retire_logs(&[partition(0)], RetireReason::Delete)
        .unwrap();
    let (log, _) = open_log(&owner.dir, 0, 1).unwrap();
    drop(log);
    let disk = SimDisk::from_tree(owner.cut());
    let dir = open_dir(&disk).unwrap();
    assert_eq!(disk.segment_writes(), 0);
    assert_eq!(open_log(&dir, 0, 1).unwrap().0.log_end(), Offset::ZERO);
}

/// A log that is set aside for an operator must be complete without the journal.
#[test]
fn log_that_is_set_aside_contains_all_flushed_records() {
    for reason in [RetireReason::Stray, RetireReason::Damaged] {
        let mut owner = Owner::new(SimDisk::empty(), 1);
        (0..3).for_each(|_| owner.append_and_flush(0));
        owner.logs.clear();
        let moved: Vec<PathBuf> = owner.dir.retire_logs(&[partition(0)], reason).unwrap();
        let segment = moved[0].join(SEGMENT);
        let expected = content(&owner.disk, &segment);
        assert!(expected.len() > 300);
        let disk = SimDisk::from_tree(owner.cut());
        drop(open_dir(&disk).unwrap());
        assert_eq!(content(&disk, &segment), expected);
    }
}

/// Asserts that the first log has the same records after a power cut.
fn assert_survives_a_power_cut(owner: Owner) {
    let expected = read_all(&owner.logs[0]).unwrap();
    let disk = SimDisk::from_tree(owner.cut());
    let dir = open_dir(&disk).unwrap();
    let (log, report) = open_log(&dir, 0, 0).unwrap();
    assert_eq!(
        (read_all(&log).unwrap(), report.torn_tail),
        (expected, None)
    );
}

/// Recovery in the same process may truncate a corrupt batch that is still in the journal, if it
/// was never reported as durable.
#[test]
fn batch_truncated_by_recovery_is_not_replayed() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    owner.append(0, 100);
    let request = owner.begin_flush(0);
    owner.serve(request);
    owner.logs.remove(0).discard();
    let segment = owner.dir.partition_dir(&partition(0)).join(SEGMENT);
    let file = owner.disk.open(&segment, OpenMode::Existing).unwrap();
    file.write_all_at(80, b"damage").unwrap();
    drop(file);
    assert!(owner.open(0).torn_tail.is_some());
    assert_eq!(owner.logs[0].log_end(), Offset::ZERO);
    // This batch bypasses the journal, so no later entry would overwrite a replayed stale one.
    owner.append(0, 9_000);
    owner.flush(0);
    assert_survives_a_power_cut(owner);
}

/// A flush that was requested before a truncation may run after its file position has been reused.
#[test]
fn replay_does_not_overwrite_appends_after_a_truncation() {
    for (through_journal, is_served) in [(true, true), (true, false), (false, true)] {
        let mut owner = Owner::new(SimDisk::empty(), 1);
        owner.append_and_flush(0);
        owner.append(0, 100);
        let stale_flush = owner.begin_flush(0);
        owner.logs[0].truncate_to(Offset(1)).unwrap();
        owner.append(0, if through_journal { 200 } else { 9_000 });
        owner.flush(0);
        if is_served {
            owner.serve(stale_flush);
        }
        assert_survives_a_power_cut(owner);
    }
}

#[test]
fn truncation_skips_the_journal_if_it_has_no_entries_for_the_log() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    (0..3).for_each(|_| owner.append_and_flush(0));
    let before = owner.syncs().1;
    owner.logs[0].truncate_to(Offset(2)).unwrap();
    assert_eq!(owner.syncs().1, before + 1, "one half is emptied");
    owner.logs[0].truncate_to(Offset(1)).unwrap();
    assert_eq!(owner.syncs().1, before + 1);
}

/// A compacted log with small segments.
struct Compacted {
    disk: SimDisk,
    _dir: LogDir,
    flusher: Flusher,
    log: Log,
}

impl Compacted {
    fn new() -> Self {
        let disk = SimDisk::empty();
        let dir = open_journalled(&disk).unwrap();
        let mut log = maintenance::open(&dir);
        log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
        Self {
            flusher: Flusher::without_threads(Arc::clone(&dir.context().health)),
            disk,
            _dir: dir,
            log,
        }
    }

    fn append(&mut self, bytes: usize) {
        let record = (1, Some(Arc::from(vec![5; bytes])));
        let batches = vec![maintenance::batch(&[record])];
        self.log.append_as_leader(batches, EPOCH, NOW).unwrap();
    }

    /// Queues a flush. Returns its token and a receiver for the disk state that a power cut would
    /// leave at the moment the flush completes.
    fn submit(&mut self) -> (FlushToken, mpsc::Receiver<Tree>) {
        let request = self.log.begin_flush().unwrap();
        let token = request.token();
        let (sender, receiver) = mpsc::channel();
        let disk = self.disk.clone();
        let on_done = move |result: Result<(), _>| {
            result.unwrap();
            sender.send(synced_state(&disk)).unwrap();
        };
        self.flusher.submit(request, Box::new(on_done));
        (token, receiver)
    }

    fn flush(&mut self) -> Tree {
        let (token, receiver) = self.submit();
        self.flusher.run_pending();
        self.log.flushed(&token);
        receiver.recv().unwrap()
    }
}

/// If the files change while a flush is queued, the journal rejects its entry. The flush still
/// covers the same end offset, so it must sync the segment file instead.
#[test]
fn flush_overtaken_by_a_swap_is_durable_on_completion() {
    let mut owner = Compacted::new();
    (0..5).for_each(|_| owner.append(1_500));
    owner.flush();
    owner.append(100);
    let (token, receiver) = owner.submit();
    assert!(
        maintenance::clean(&mut owner.log).0 > 0,
        "nothing was swapped in"
    );
    owner.flusher.run_pending();
    owner.log.flushed(&token);
    let end = owner.log.flushed_end();
    assert_eq!(end, Offset(6));
    let dir = open_dir(&SimDisk::from_tree(receiver.recv().unwrap())).unwrap();
    assert_eq!(maintenance::open(&dir).log_end(), end);
}
