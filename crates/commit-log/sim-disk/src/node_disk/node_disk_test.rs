//! Tests of [`NodeDisk`].

use std::collections::BTreeSet;
use std::io::ErrorKind;

use trimaran_commit_log::{DiskFile, OpenMode};

use super::*;

const PATH: &str = "/data/file";

/// Returns a disk with one durable file that contains `synced`, and a handle to that file.
fn disk_with_file(seed: u64) -> (NodeDisk, Arc<dyn DiskFile>) {
    let disk = NodeDisk::new(seed);
    let mount = disk.mount();
    mount.create_dir(Path::new("/data")).unwrap();
    let file = mount.open(Path::new(PATH), OpenMode::Empty).unwrap();
    file.write_all_at(0, b"synced").unwrap();
    file.sync_data().unwrap();
    mount.sync_dir(Path::new("/")).unwrap();
    mount.sync_dir(Path::new("/data")).unwrap();
    (disk, file)
}

fn content(disk: &NodeDisk) -> Vec<u8> {
    disk.read(Path::new(PATH)).unwrap()
}

#[test]
fn power_cut_keeps_synced_data_and_a_seeded_part_of_the_rest() {
    let after_cut = |seed| {
        let (disk, file) = disk_with_file(seed);
        file.write_all_at(6, b"!").unwrap();
        disk.cut_power();
        content(&disk)
    };
    let outcomes: Vec<_> = (0..64).map(after_cut).collect();
    assert_eq!(outcomes, (0..64).map(after_cut).collect::<Vec<_>>());
    let expected = [&b"synced"[..], b"synced\0", b"synced!"].map(<[u8]>::to_vec);
    assert_eq!(BTreeSet::from_iter(outcomes), BTreeSet::from(expected));
}

#[test]
fn unsynced_replacement_leaves_the_old_or_the_new_file() {
    let after_cut = |seed| {
        let (disk, _) = disk_with_file(seed);
        let (mount, temporary) = (disk.mount(), Path::new("/data/file.tmp"));
        let file = mount.open(temporary, OpenMode::Empty).unwrap();
        file.write_all_at(0, b"new").unwrap();
        file.sync_data().unwrap();
        mount.rename(temporary, Path::new(PATH)).unwrap();
        assert_eq!(disk.used_bytes(), 4096);
        disk.cut_power();
        assert_eq!(disk.used_bytes(), 4096 * disk.files().len() as u64);
        content(&disk)
    };
    let outcomes: BTreeSet<_> = (0..64).map(after_cut).collect();
    let expected = [b"new".to_vec(), b"synced".to_vec()];
    assert_eq!(outcomes, BTreeSet::from(expected));
}

#[test]
fn handles_of_an_ended_process_fail() {
    for end in [NodeDisk::kill, NodeDisk::cut_power, NodeDisk::wipe] {
        let (disk, file) = disk_with_file(1);
        let (old_mount, root) = (disk.mount(), Path::new("/"));
        end(&disk);
        assert!(file.write_all_at(0, b"late").is_err());
        assert!(file.sync_data().is_err());
        assert!(old_mount.list(root).is_err());
        assert!(disk.mount().list(root).is_ok());
    }
}

#[test]
fn kill_keeps_unsynced_data_and_wipe_keeps_nothing() {
    let (disk, file) = disk_with_file(1);
    file.write_all_at(6, b"!").unwrap();
    disk.kill();
    assert_eq!(content(&disk), b"synced!");
    disk.wipe();
    assert_eq!((disk.files(), disk.used_bytes()), (Vec::new(), 0));
}

#[test]
fn full_disk_writes_what_fits_and_removal_frees_space() {
    let (disk, file) = disk_with_file(1);
    let (mount, data) = (disk.mount(), Path::new("/data"));
    disk.limit_free_bytes(4096);
    let error = file.write_all_at(6, &[1; 10_000]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::StorageFull);
    assert_eq!(disk.files(), [(PathBuf::from(PATH), 8192)]);
    assert_eq!(mount.space(data), Some((8192, 0)));
    mount.remove_dir(data).unwrap();
    assert_eq!(mount.space(data), Some((8192, 8192)));
}

#[test]
fn failed_sync_loses_data_even_if_a_retry_succeeds() {
    let (disk, file) = disk_with_file(1);
    disk.fail(FailingCalls::Syncs, 1);
    file.write_all_at(6, b"!").unwrap();
    assert!(file.sync_data().is_err());
    disk.heal();
    file.sync_data().unwrap();
    assert_eq!(content(&disk), b"synced!");
    file.drop_page_cache();
    assert_eq!(content(&disk), b"synced");
}

#[test]
fn flipped_bit_survives_a_power_cut() {
    let (disk, _) = disk_with_file(1);
    assert!(disk.flip_bit(Path::new(PATH), 8 + 5));
    assert!(!disk.flip_bit(Path::new(PATH), 6 * 8));
    assert_eq!(content(&disk), b"sYnced");
    disk.cut_power();
    assert_eq!(content(&disk), b"sYnced");
}

#[test]
fn removed_file_is_freed_once_its_directory_is_synced() {
    let (disk, _) = disk_with_file(1);
    let file = Arc::downgrade(&disk.file(Path::new(PATH)).unwrap());
    disk.mount().remove_file(Path::new(PATH)).unwrap();
    assert!(file.upgrade().is_some());
    disk.mount().sync_dir(Path::new("/data")).unwrap();
    assert!(file.upgrade().is_none());
}

#[test]
fn a_new_directory_can_be_lost_with_its_synced_entries() {
    let entries_after_cut = |seed| {
        let disk = NodeDisk::new(seed);
        disk.mount().create_dir(Path::new("/data/logs")).unwrap();
        disk.mount().sync_dir(Path::new("/data")).unwrap();
        disk.cut_power();
        disk.mount().list(Path::new("/")).unwrap().len()
    };
    let counts: BTreeSet<_> = (0..64).map(entries_after_cut).collect();
    assert_eq!(counts, BTreeSet::from([0, 1]));
}

#[test]
fn restored_snapshot_is_durable_and_independent_of_later_writes() {
    let (disk, file) = disk_with_file(1);
    let snapshot = disk.snapshot();
    file.write_all_at(0, b"LATER!").unwrap();
    file.sync_data().unwrap();
    disk.restore(&snapshot);
    assert!(file.write_all_at(0, b"x").is_err());
    disk.cut_power();
    assert_eq!(content(&disk), b"synced");

    let file = disk.mount().open(Path::new(PATH), OpenMode::Existing);
    file.unwrap().write_all_at(0, b"AGAIN!").unwrap();
    disk.restore_file(&snapshot, Path::new(PATH));
    assert_eq!(content(&disk), b"synced");
}

#[test]
fn lost_file_does_not_return_after_a_power_cut() {
    for seed in 0..16 {
        let (disk, _) = disk_with_file(seed);
        disk.lose(Path::new(PATH));
        disk.cut_power();
        assert_eq!((disk.files(), disk.used_bytes()), (Vec::new(), 0));
    }
}

#[test]
fn revisions_follow_changes_and_ignore_reads() {
    let (disk, file) = disk_with_file(1);
    let before = (disk.revision(), disk.file_revisions());
    disk.mount().list(Path::new("/data")).unwrap();
    assert_eq!((disk.revision(), disk.file_revisions()), before);
    file.truncate(2).unwrap();
    assert_ne!(disk.file_revisions(), before.1);
    let truncated = disk.revision();
    let renamed = Path::new("/data/renamed");
    disk.mount().rename(Path::new(PATH), renamed).unwrap();
    assert!(before.0 < truncated && truncated < disk.revision());
}
