//! Tests overlapping flushes of one log: an append joins its queued entry, and a later entry omits only durable bytes.

use std::path::Path;

use trimaran_commit_log::{Disk as _, FlushToken, OpenError};
use trimaran_sim_disk::SimDisk;
use trimaran_types::Offset;

use super::owner::{HALVES, Owner, assert_ends, cut_at_every_change};
use crate::expectations::{JOURNAL, open_dir, open_log};

const FLUSHED_ENDS: &str = "/data/logs/flushed-ends";

/// Queues a flush of log 0 without running it.
fn queue_flush(owner: &mut Owner) -> FlushToken {
    let request = owner.begin_flush(0);
    let token = request.token();
    owner.flusher.submit(request, Box::new(Result::unwrap));
    token
}

fn assert_durable(owner: &Owner, end: i64) {
    let disk = SimDisk::from_tree(owner.state_after_cut());
    assert_ends(&disk, &[Offset(end)], "after a power cut");
}

#[test]
fn appends_join_a_queued_entry_but_not_a_written_one() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    owner.append(0, 100);
    let (mut token, before) = (queue_flush(&mut owner), owner.syncs());
    for _ in 0..3 {
        owner.append(0, 100);
        token = owner.logs[0].extend_flush().unwrap();
    }
    owner.flusher.run_pending();
    assert_eq!(owner.syncs(), (before.0, before.1 + 1));
    owner.append(0, 100);
    assert!(owner.logs[0].extend_flush().is_none());
    owner.logs[0].flushed(&token);
    assert_eq!(owner.ends(), [Offset(4)]);
    assert_durable(&owner, 4);
}

#[test]
fn append_joins_no_entry_after_a_gap_a_roll_or_a_truncation() {
    let changes: [fn(&mut Owner); 3] = [
        |owner| owner.append(0, JOURNAL.flush_bytes_limit),
        |owner| {
            while owner.logs[0].reader().segment_sizes().len() == 1 {
                owner.append(0, 1_000);
            }
        },
        |owner| _ = owner.logs[0].truncate_to(Offset(1)).unwrap(),
    ];
    for change in changes {
        let mut owner = Owner::new(SimDisk::empty(), 1);
        owner.append_and_flush(0);
        owner.append(0, 100);
        queue_flush(&mut owner);
        change(&mut owner);
        owner.append(0, 100);
        assert!(owner.logs[0].extend_flush().is_none());
    }
}

#[test]
fn entry_omits_the_bytes_that_the_previous_one_has_made_durable() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    let from = owner.disk.recorded().1.len();
    // Each append has a size of its own, and the log receives no completion.
    for bytes in [100, 200, 300] {
        owner.append(0, bytes);
        queue_flush(&mut owner);
        owner.flusher.run_pending();
    }
    let mut journal = Vec::new();
    let half = owner.disk.open_read_only(Path::new(HALVES[0])).unwrap();
    half.read_at(0, 1 << 20, &mut journal).unwrap();
    let runs = journal.chunk_by(|a, b| a == b).filter(|run| run[0] == 7);
    let values: Vec<_> = runs
        .map(|run| run.len() / 100)
        .filter(|it| *it > 0)
        .collect();
    assert_eq!(values, [1, 2, 3]);
    cut_at_every_change(&owner.disk, from, &[Offset(0)], &[Offset(3)]);
}

/// The journal passes an entry that does not fit on to a sync of the segment, which the next entry can overtake.
#[test]
fn entry_repeats_the_bytes_of_a_rejected_one() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    // Both halves fill up to their last block, and cannot be reused.
    (0..15).for_each(|_| owner.append_and_flush(1));
    owner.append(0, 5_000);
    let rejected = owner.begin_flush(0);
    let before = owner.syncs();
    owner.flusher.submit(rejected, Box::new(Result::unwrap));
    assert!(owner.flusher.run_one());
    assert_eq!(owner.syncs(), before, "the segment's sync is still queued");
    owner.append(0, 100);
    let overtaking = owner.begin_flush(0);
    let other = trimaran_commit_log::Flusher::without_threads(owner.dir.context().health.clone());
    trimaran_sim_disk::logs::serve(&other, overtaking).unwrap();
    assert_durable(&owner, 2);
}

#[test]
fn segment_is_synced_beside_the_journal_once_that_has_enough_of_it() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    owner.append(0, JOURNAL.journalled_bytes_max / 2);
    owner.flush(0);
    assert!(owner.logs[0].begin_segment_sync().is_none());
    owner.append(0, JOURNAL.journalled_bytes_max / 2);
    owner.flush(0);
    let sync = owner.logs[0].begin_segment_sync().unwrap();
    let (token, before) = (sync.token(), owner.syncs());
    owner.append_and_flush(0);
    assert_eq!(owner.syncs(), (before.0, before.1 + 1));
    owner.serve(sync);
    owner.logs[0].flushed(&token);
    assert_eq!(owner.syncs(), (before.0 + 1, before.1 + 1));
    assert!(owner.logs[0].begin_segment_sync().is_none());
    assert_durable(&owner, 3);
}

/// A purge can empty the journal at any time, so its entries cannot stand in for the slot.
#[test]
fn journalled_flush_writes_its_flushed_end_at_once() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    owner.append(0, 9_000);
    owner.flush(0);
    owner.dir.sync_flushed_ends().unwrap();
    let slots = owner.disk.open_read_only(Path::new(FLUSHED_ENDS)).unwrap();
    let read_slots = || {
        let mut content = Vec::new();
        slots.read_at(0, 1 << 20, &mut content).unwrap();
        content
    };
    let (before, syncs) = (read_slots(), owner.syncs());
    owner.append_and_flush(0);
    assert_eq!(owner.syncs(), (syncs.0, syncs.1 + 1));
    assert_ne!(read_slots(), before);
    // Without the journal, only the slot shows that the record is missing.
    owner.dir.sync_flushed_ends().unwrap();
    let disk = SimDisk::from_tree(owner.cut());
    disk.remove_file(Path::new(HALVES[0])).unwrap();
    let opened = open_log(&open_dir(&disk).unwrap(), 0, 0).map(drop);
    assert!(
        matches!(opened, Err(OpenError::Corrupt { .. })),
        "{opened:?}"
    );
}
