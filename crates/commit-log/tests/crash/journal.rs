//! Tests the flush journal: which flushes use it, how recovery replays it, and how recovery handles
//! a corrupt journal.

mod full_disk;
mod halves;
mod invalidation;
mod joining;
mod owner;
mod replay;

use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{Disk, OpenError, OpenMode, RetireReason};
use trimaran_sim_disk::{CrashOutcome, Fault, SimDisk, Tree};
use trimaran_types::Offset;

use crate::expectations::{open_dir, open_journalled, open_log, partition};
use owner::{BLOCK, HALVES, Owner, assert_ends};

fn with_modified_byte(tree: &Tree, path: &str, at: usize, change: impl Fn(&mut u8)) -> SimDisk {
    let disk = SimDisk::from_tree(tree.clone());
    let file = disk.open(Path::new(path), OpenMode::Existing).unwrap();
    let mut byte = Vec::new();
    file.read_at(at as u64, 1, &mut byte).unwrap();
    change(&mut byte[0]);
    file.write_all_at(at as u64, &byte).unwrap();
    drop(file);
    SimDisk::from_tree(disk.live())
}

#[test]
fn small_flushes_sync_the_journal_and_no_segment() {
    let mut owner = Owner::new(SimDisk::empty(), 3);
    let before = owner.syncs();
    for round in 1..=2 {
        for number in 0..3 {
            owner.append_and_flush(number);
            assert_eq!(owner.logs[number].flushed_end(), Offset(round));
        }
    }
    let after = owner.syncs();
    assert_eq!((after.0 - before.0, after.1 - before.1), (0, 6));
    let ends = owner.ends();
    let disk = SimDisk::from_tree(owner.cut());
    assert_ends(&disk, &ends, "after a power cut");
    assert_eq!(disk.segment_writes(), 6, "each entry is replayed");
    let restarted = SimDisk::from_tree(disk.live());
    open_dir(&restarted).unwrap();
    assert_eq!(restarted.segment_writes(), 0, "only once");
}

#[test]
fn queued_flush_requests_share_a_group() {
    let mut owner = Owner::new(SimDisk::empty(), 3);
    let before = owner.syncs();
    let mut tokens = Vec::new();
    for number in 0..3 {
        owner.append(number, 100);
        let request = owner.logs[number].begin_flush().unwrap();
        tokens.push(request.token());
        let done = Box::new(|done: Result<(), _>| done.unwrap());
        owner.flusher.submit(request, done);
    }
    owner.flusher.run_pending();
    for (log, token) in owner.logs.iter_mut().zip(&tokens) {
        log.flushed(token);
    }
    assert_eq!(owner.ends(), [Offset(1); 3]);
    let after = owner.syncs();
    assert_eq!((after.0 - before.0, after.1 - before.1), (0, 1));
}

#[test]
fn large_flushes_and_rolls_bypass_the_journal() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    let before = owner.syncs();
    owner.append(0, 9_000);
    owner.flush(0);
    let large = owner.syncs();
    assert_eq!((large.0 - before.0, large.1 - before.1), (1, 0));
    // A roll must sync the finished segment and the new directory entry.
    owner.append(0, 5_000);
    owner.flush(0);
    let rolled = owner.syncs();
    assert!(rolled.0 > large.0 && rolled.1 == large.1);
    owner.append(0, 100);
    owner.flush(0);
    let small = owner.syncs();
    assert_eq!((small.0, small.1), (rolled.0, rolled.1 + 1));
    // The appended bytes exceed the buffer limit, and journalling only the later ones would leave a
    // gap.
    for bytes in [5_000, 4_500, 100] {
        owner.append(1, bytes);
    }
    owner.flush(1);
    assert_eq!(owner.syncs(), (small.0 + 1, small.1));
}

/// Returns a disk with two cleanly closed logs of one record each.
fn stopped() -> SimDisk {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    owner.append_and_flush(0);
    owner.append_and_flush(1);
    let Owner {
        disk, dir, logs, ..
    } = owner;
    for log in logs {
        log.close().unwrap();
    }
    dir.mark_clean_shutdown(None).unwrap();
    drop(dir);
    SimDisk::from_tree(disk.live())
}

#[test]
fn a_clean_directory_has_an_empty_journal() {
    let disk = stopped();
    let dir = open_dir(&disk).unwrap();
    assert!(dir.clean_shutdown().is_some());
    assert_eq!(disk.segment_writes(), 0);
    for number in 0..2 {
        assert_eq!(open_log(&dir, number, 0).unwrap().0.log_end(), Offset(1));
    }
}

/// A release without a journal may open the directory, truncate a log and be killed. The journal
/// must not restore those records.
#[test]
fn truncation_after_clean_shutdown_is_not_undone_by_replay() {
    let disk = stopped();
    let logs = Path::new("/data/logs");
    disk.remove_file(&logs.join(".kafka_cleanshutdown"))
        .unwrap();
    let segment = logs.join("t-0/00000000000000000000.log");
    let file = disk.open(&segment, OpenMode::Existing).unwrap();
    file.truncate(0).unwrap();
    let before = disk.segment_writes();
    drop(open_dir(&disk).unwrap());
    assert_eq!((disk.segment_writes(), file.bytes().unwrap()), (before, 0));
}

/// Returns a disk with six groups in one journal half, none of which has reached the segments.
fn six_groups() -> (Tree, Vec<Offset>) {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    (0..6).for_each(|round| owner.append_and_flush(round % 2));
    let ends = owner.ends();
    (owner.cut(), ends)
}

/// Each log records its flushed end offset, and each journal entry records how far its log was
/// flushed before it. Only the loss of a log's last entry can go undetected, for at most a second.
#[test]
fn corrupt_group_is_detected_by_the_affected_log() {
    let (tree, ends) = six_groups();
    for group in 0..6 {
        let mut disk = with_modified_byte(&tree, HALVES[0], group * BLOCK + 300, |byte| *byte ^= 4);
        let (own, other) = (group % 2, 1 - group % 2);
        // The corruption must still be reported after the journal has been cleared.
        for _ in 0..3 {
            let dir = open_dir(&disk).unwrap();
            assert_eq!(open_log(&dir, other, 0).unwrap().0.log_end(), ends[other]);
            let result = open_log(&dir, own, 0);
            if group < 4 {
                assert!(
                    matches!(result, Err(OpenError::Corrupt { .. })),
                    "{result:?}"
                );
            } else {
                assert_eq!(result.unwrap().0.log_end(), Offset(ends[own].0 - 1));
            }
            drop(dir);
            disk = SimDisk::from_tree(disk.live());
        }
        let dir = open_journalled(&disk).unwrap();
        dir.retire_logs(&[partition(own)], RetireReason::Damaged)
            .unwrap();
        let (log, _) = open_log(&dir, own, 0).unwrap();
        assert_eq!(log.log_end(), Offset::ZERO);
    }
}

/// Covers every length to which the journal may have been truncated.
#[test]
fn truncated_journal_is_replayed_up_to_its_last_complete_group() {
    let (tree, ends) = six_groups();
    let node = SimDisk::from_tree(tree.clone())
        .node(Path::new(HALVES[0]))
        .unwrap();
    let lengths = (0..=6).flat_map(|groups| [groups * BLOCK, groups * BLOCK + 100]);
    for bytes in lengths {
        let mut cut = tree.clone();
        let contents = Arc::make_mut(cut.files.get_mut(&node).unwrap());
        contents.get_mut(bytes..).unwrap_or_default().fill(0);
        let dir = open_dir(&SimDisk::from_tree(cut)).unwrap();
        let groups = bytes / BLOCK;
        for (number, end) in ends.iter().enumerate() {
            let (log, report) = open_log(&dir, number, 0).unwrap();
            let own = i64::try_from((groups + 1 - number) / 2).unwrap();
            assert_eq!(log.log_end(), Offset(own).min(*end), "{bytes} bytes");
            assert_eq!(report.torn_tail, None);
        }
    }
}

/// A killed process leaves its writes in the page cache, and a failed sync marks them clean. The
/// next start must not assume that what it reads is on disk.
#[test]
fn start_after_a_failed_start_makes_all_records_durable() {
    let mut syncs = 0;
    for call in 1.. {
        let mut owner = Owner::new(SimDisk::empty(), 2);
        [0, 1, 0]
            .into_iter()
            .for_each(|number| owner.append_and_flush(number));
        let ends = owner.ends();
        let disk = owner.disk.clone();
        drop(owner);
        disk.fail_at(disk.calls() + call, Fault::Errno(5));
        drop(open_dir(&disk));
        let Some(failed) = disk.failed_call() else {
            break;
        };
        syncs += usize::from(failed == "sync_data");
        disk.begin_next_process();
        drop(open_dir(&disk).unwrap());
        let cut = disk.cut();
        let after_cut = SimDisk::from_tree(cut.tree_after(CrashOutcome::Nothing));
        assert_ends(&after_cut, &ends, &format!("call {call} ({failed})"));
    }
    assert!(syncs >= 4, "two segments and the halves of the journal");
}
