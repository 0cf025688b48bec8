//! Tests the journal on a full disk, both while its files are extended and during replay.

use std::path::Path;

use trimaran_commit_log::{Disk, LogDirError, OpenMode};
use trimaran_sim_disk::SimDisk;

use super::owner::{HALVES, Owner, assert_ends, cut_at_every_change};
use super::six_groups;
use crate::expectations::open_dir;

const PAGE_BYTES: u64 = 4096;
const RESERVE_PAGES: u64 = 16;
const RESERVE: &str = "/data/logs/reserved-space";

/// After running out of space, the journal is bypassed for this many groups.
const BYPASSED_GROUPS: usize = 256;

fn bytes(disk: &SimDisk, path: &str) -> u64 {
    let file = disk.open(Path::new(path), OpenMode::Existing).unwrap();
    file.bytes().unwrap()
}

/// Fills the disk after `flushes` flushes, leaving `pages` free pages, fewer than the journal needs
/// to grow. Returns whether the next flush used the journal.
fn fill_up_after(flushes: usize, pages: usize) -> bool {
    let mut owner = Owner::new(SimDisk::empty(), 2);
    for number in 0..2 {
        // Flush directly to the segment, whose last page has space for the following appends.
        owner.append(number, 9_000);
        owner.flush(number);
    }
    let reserve = RESERVE_PAGES * PAGE_BYTES;
    assert_eq!(owner.dir.fill_reserve(reserve).unwrap(), reserve);
    (0..flushes).for_each(|round| owner.append_and_flush(round % 2));
    owner.disk.limit_free_pages(pages);
    let lengths = HALVES.map(|path| bytes(&owner.disk, path));
    let (from, before, syncs) = (owner.disk.ops_count(), owner.ends(), owner.syncs());
    owner.append_and_flush(0);
    let used_journal = owner.syncs().1 > syncs.1;
    let lengthened = HALVES.map(|path| bytes(&owner.disk, path));
    assert!(
        lengthened == lengths || used_journal,
        "the journal was partially extended"
    );
    owner.append_and_flush(1);
    assert_eq!(owner.ends(), [before[0].next(), before[1].next()]);
    let cut = owner.logs[0].truncate_to(before[0]).unwrap();
    assert_eq!(cut, before[0]);
    assert!(owner.dir.context().health.failure().is_none());
    let after = [before[0], before[1].next()];
    cut_at_every_change(&owner.disk, from, &before, &after);
    assert_ends(
        &SimDisk::from_tree(owner.state_after_cut()),
        &after,
        "after a power cut",
    );
    used_journal
}

#[test]
fn journal_that_cannot_grow_is_bypassed() {
    let used_journal: Vec<bool> = (0..14)
        .map(|flushes| fill_up_after(flushes, flushes % 2))
        .collect();
    assert!(
        used_journal.contains(&true) && used_journal.contains(&false),
        "{used_journal:?}"
    );
}

#[test]
fn journal_that_could_not_grow_is_retried_later() {
    let mut owner = Owner::new(SimDisk::empty(), 1);
    // Use all the space that the journal has allocated.
    (0..2).for_each(|_| owner.append_and_flush(0));
    owner.append(0, 9_000);
    owner.flush(0);
    owner.disk.fill_up();
    let before = owner.syncs();
    owner.append_and_flush(0);
    assert_eq!(owner.syncs(), (before.0 + 1, before.1));
    owner.disk.free_pages();
    let mut flushes = 0;
    let before = owner.syncs();
    while owner.syncs().1 == before.1 {
        owner.append_and_flush(0);
        flushes += 1;
        assert!(
            flushes < 2 * BYPASSED_GROUPS,
            "the journal was never used again"
        );
    }
    assert!(flushes > BYPASSED_GROUPS, "tried again after {flushes}");
    let ends = owner.ends();
    let disk = SimDisk::from_tree(owner.cut());
    assert_ends(&disk, &ends, "after a power cut");
}

/// The segment blocks that a power cut freed may have been used by other files since.
#[test]
fn replay_without_free_space_fails_and_can_be_retried() {
    let (tree, ends) = six_groups();
    let disk = SimDisk::from_tree(tree);
    disk.fill_up();
    for _ in 0..2 {
        let error = open_dir(&disk).unwrap_err();
        assert!(
            matches!(&error, LogDirError::Io { source, .. } if source.kind() == std::io::ErrorKind::StorageFull),
            "{error:?}"
        );
    }
    disk.free_pages();
    cut_at_every_change(&disk, 1, &ends, &ends);
    drop(open_dir(&disk).unwrap());
    cut_at_every_change(&disk, 1, &ends, &ends);
}

#[test]
fn replay_uses_reserved_space_on_a_full_disk() {
    let (tree, ends) = six_groups();
    let disk = SimDisk::from_tree(tree);
    let file = disk.open(Path::new(RESERVE), OpenMode::OrCreate).unwrap();
    let reserve = RESERVE_PAGES * PAGE_BYTES;
    let pages = vec![1; usize::try_from(reserve).unwrap()];
    file.write_all_at(0, &pages).unwrap();
    drop(file);
    let disk = SimDisk::from_tree(disk.live());
    disk.fill_up();
    drop(open_dir(&disk).unwrap());
    // Each of the two segments needed one page.
    assert_eq!(bytes(&disk, RESERVE), reserve - 2 * PAGE_BYTES);
    cut_at_every_change(&disk, 1, &ends, &ends);
    let restarted = SimDisk::from_tree(disk.live());
    assert_ends(&restarted, &ends, "once more");
    assert_eq!(restarted.segment_writes(), 0, "only once");
}
