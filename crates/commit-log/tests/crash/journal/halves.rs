//! Tests the journal's two halves. They alternate, a half is reused only when none of its entries
//! is needed, and flushes that do not fit go directly to the segment files.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use trimaran_sim_disk::{Op, SimDisk};
use trimaran_types::Offset;

use super::owner::{BLOCK, HALVES, Owner, assert_ends, cut_at_every_change};

/// The time after which the test fails if an expected sync has not started. It has no other effect.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Flushes do not wait when both halves are full and their segment files are not yet synced.
#[test]
fn full_journal_is_bypassed_until_a_half_is_free() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    let mut journalled = 0;
    let mut direct = 0;
    for _ in 0..20 {
        let before = owner.syncs();
        owner.append_and_flush(0);
        let after = owner.syncs();
        journalled += after.1 - before.1;
        direct += after.0 - before.0;
    }
    // Directly flushing the only dirty file also made the other half reusable.
    assert!(journalled > 12 && direct > 0, "{journalled} {direct}");
    // A second log's entry keeps the half dirty until the journal's background work syncs that
    // log's file.
    owner.append_and_flush(1);
    (0..20).for_each(|_| owner.append_and_flush(0));
    let stuck = owner.syncs();
    owner.append_and_flush(0);
    let still = owner.syncs();
    assert_eq!((still.0 - stuck.0, still.1 - stuck.1), (1, 0));
    owner.clean_all();
    let cleaned = owner.syncs();
    owner.append_and_flush(0);
    let resumed = owner.syncs();
    assert_eq!(resumed.0, cleaned.0, "through the journal again");
    assert!(resumed.1 > cleaned.1);
    let ends = owner.ends();
    let disk = SimDisk::from_tree(owner.cut());
    assert_ends(&disk, &ends, "after a power cut");
}

/// Cycles through both halves many times and checks recovery after each flush.
#[test]
fn both_halves_are_reused_many_times() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    for round in 0..60 {
        let number = round % 2;
        owner.append(number, 100 + round);
        owner.flush(number);
        if round % 5 == 4 {
            owner.clean_all();
        }
        let disk = SimDisk::from_tree(owner.state_after_cut());
        assert_ends(&disk, &owner.ends(), &format!("round {round}"));
    }
    let (_, ops) = owner.disk.recorded();
    let halves = HALVES.map(|path| owner.disk.node(Path::new(path)).unwrap());
    for half in halves {
        let starts_half = ops.iter().filter(
            |op| matches!(op, Op::Write { file, at: 0, bytes } if *file == half && bytes[0] == b'T'),
        );
        assert!(starts_half.count() > 3);
    }
    let exceeds_limit = ops.iter().any(
        |op| matches!(op, Op::Write { file, at, bytes } if halves.contains(file) && at + bytes.len() > 8 * BLOCK),
    );
    assert!(!exceeds_limit, "a half must not exceed its size limit");
}

/// A group that is torn while overwriting older groups loses no records.
#[test]
fn half_can_be_partly_overwritten_once_its_segments_are_synced() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    // Fill the first half, and fill the second until exactly one block is left.
    (0..8 + 7).for_each(|_| owner.append_and_flush(0));
    owner.clean_all();
    let before = owner.ends();
    let from = owner.disk.ops_count();
    owner.append(0, 5_000);
    owner.flush(0);
    let (_, ops) = owner.disk.recorded();
    let first = owner.disk.node(Path::new(HALVES[0])).unwrap();
    let starts_half = |op: &Op| matches!(op, Op::Write { file, at: 0, bytes } if *file == first && bytes.len() == 2 * BLOCK);
    assert!(
        ops[from..].iter().any(starts_half),
        "the first half was not reused with a two-block group"
    );
    cut_at_every_change(&owner.disk, from, &before, &owner.ends());
}

/// A sync does not cover data that is written while it runs.
#[test]
fn append_during_a_sync_prevents_reuse_of_its_half() {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    // The ninth flush starts the second half and schedules a segment sync to free the first.
    (0..9).for_each(|_| owner.append_and_flush(0));
    let (entered, events) = mpsc::channel();
    let gate = owner.disk.hold_after_sync(owner.disk.calls() + 1, entered);
    let flusher = Arc::clone(&owner.flusher);
    let cleaning = std::thread::spawn(move || flusher.run_reclaim());
    assert_eq!(events.recv_timeout(TIMEOUT).unwrap().name, "sync_data");
    owner.append_and_flush(0);
    drop(gate);
    assert!(cleaning.join().unwrap());
    // The second log's entries fill this half, and its next flush reuses the other one.
    (0..6).for_each(|_| owner.append_and_flush(1));
    owner.clean_all();
    owner.append_and_flush(1);
    let ends = owner.ends();
    assert_eq!(ends, [Offset(10), Offset(7)]);
    let disk = SimDisk::from_tree(owner.cut());
    assert_ends(&disk, &ends, "after a power cut");
}
