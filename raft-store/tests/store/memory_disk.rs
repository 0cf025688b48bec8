//! Tests which data a store on a `MemoryDisk` keeps after a kill, a power failure, a disk failure
//! and a wipe.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use openraft::Vote;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use trimaran_raft_store::{
    MemoryDisk, StoreOptions, StoredEntry, StoredMembership, StoredMeta, WriterStep,
};

use crate::support::{C, Store, append, entry, log_id, submit};

fn open(disk: &MemoryDisk) -> Store {
    Store::open_in_memory(disk, StoreOptions::default()).unwrap()
}

/// Opens a store whose disk loses power when the writer first reaches `step`.
fn open_with_power_failure(disk: &MemoryDisk, step: WriterStep, surviving_writes: usize) -> Store {
    let hook_disk = disk.clone();
    let on_step = move |reached: WriterStep| -> io::Result<()> {
        if reached == step {
            hook_disk.lose_power(surviving_writes);
        }
        Ok(())
    };
    let options = StoreOptions {
        on_step: Some(Arc::new(on_step)),
        ..StoreOptions::default()
    };
    Store::open_in_memory(disk, options).unwrap()
}

fn entries(indexes: Range<u64>) -> Vec<StoredEntry<C>> {
    indexes.map(|index| entry(1, index)).collect()
}

/// Returns a disk with the synced entries `0..count` and a vote.
async fn disk_with_entries(count: u64) -> MemoryDisk {
    let disk = MemoryDisk::default();
    let mut log = open(&disk).log();
    log.save_vote(&Vote::new(1, 7)).await.unwrap();
    append(&mut log, entries(0..count)).await;
    disk
}

async fn read_log(store: &Store) -> Vec<StoredEntry<C>> {
    store.log().reader().try_get_log_entries(..).await.unwrap()
}

/// Saves the committed indexes 0, 1 and 2 in three writes, none of which the store syncs.
async fn write_committed_indexes(store: &Store, disk: &MemoryDisk) {
    for (earlier_writes, index) in (0..3).enumerate() {
        let committed = Some(log_id(1, index));
        store.log().save_committed(committed).await.unwrap();
        let written = async {
            while disk.unsynced_writes() == earlier_writes {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let timeout = Duration::from_secs(30);
        tokio::time::timeout(timeout, written).await.unwrap();
    }
}

#[tokio::test]
async fn power_failure_loses_an_append_only_if_it_is_unsynced() {
    for (step, surviving_writes, expected_end) in [
        (WriterStep::BeforeWrite, 1, 2),
        (WriterStep::Written, 0, 2),
        (WriterStep::Written, 1, 4),
        (WriterStep::Synced, 0, 4),
    ] {
        let disk = disk_with_entries(2).await;
        let mut log = open_with_power_failure(&disk, step, surviving_writes).log();
        let error = submit(&mut log, entries(2..4)).await.await.unwrap_err();
        assert!(error.to_string().contains("lost power"), "{error}");

        let store = open(&disk);
        assert_eq!(
            read_log(&store).await,
            entries(0..expected_end),
            "{step:?} with {surviving_writes} surviving writes"
        );
        let vote = store.log().reader().read_vote().await.unwrap();
        assert_eq!(vote, Some(Vote::new(1, 7)));
    }
}

#[tokio::test]
async fn power_failure_keeps_a_prefix_of_the_unsynced_writes() {
    for (surviving_writes, expected) in [(0, None), (1, Some(0)), (2, Some(1)), (9, Some(2))] {
        let disk = disk_with_entries(3).await;
        write_committed_indexes(&open(&disk), &disk).await;
        disk.lose_power(surviving_writes);

        let store = open(&disk);
        let committed = store.log().read_committed().await.unwrap();
        assert_eq!(committed, expected.map(|index| log_id(1, index)));
        assert_eq!(read_log(&store).await, entries(0..3));
    }
}

#[tokio::test]
async fn restart_after_a_kill_keeps_and_syncs_the_unsynced_writes() {
    let disk = disk_with_entries(3).await;
    write_committed_indexes(&open(&disk), &disk).await;
    drop(open(&disk));
    disk.lose_power(0);
    let committed = open(&disk).log().read_committed().await.unwrap();
    assert_eq!(committed, Some(log_id(1, 2)));
}

#[tokio::test]
async fn power_failure_reverts_an_unsynced_truncation() {
    let disk = disk_with_entries(4).await;
    let mut log = open_with_power_failure(&disk, WriterStep::Written, 0).log();
    log.truncate_after(Some(log_id(1, 1))).await.unwrap_err();
    assert_eq!(read_log(&open(&disk)).await, entries(0..4));
}

#[tokio::test]
async fn synced_deletions_and_snapshots_survive_a_power_failure() {
    let disk = disk_with_entries(300).await;
    let store = open(&disk);
    let mut log = store.log();
    let snapshots = store.snapshots();
    for (index, bytes) in [(50, b"old"), (99, b"new")] {
        let meta = StoredMeta::<C> {
            last_log_id: Some(log_id(1, index)),
            last_membership: StoredMembership::<C>::default(),
        };
        snapshots.save(&meta, bytes).await.unwrap();
    }
    log.purge(log_id(1, 99)).await.unwrap();
    // The first truncation deletes a range, and the second one deletes individual keys.
    log.truncate_after(Some(log_id(1, 199))).await.unwrap();
    log.truncate_after(Some(log_id(1, 197))).await.unwrap();
    disk.lose_power(0);

    let store = open(&disk);
    assert_eq!(read_log(&store).await, entries(100..198));
    let snapshot = store.snapshots().current().unwrap();
    assert_eq!(snapshot.meta.last_log_id, Some(log_id(1, 99)));
    assert_eq!(snapshot.body.read_all().await.unwrap(), b"new");
}

#[tokio::test]
async fn failing_disk_rejects_writes_and_keeps_its_data() {
    let disk = disk_with_entries(2).await;
    let mut log = open(&disk).log();
    disk.set_failing(true);
    let error = submit(&mut log, entries(2..3)).await.await.unwrap_err();
    assert!(error.to_string().contains("disk has failed"), "{error}");
    assert!(Store::open_in_memory(&disk, StoreOptions::default()).is_err());
    disk.replace_file("name", "text".to_owned()).unwrap_err();

    disk.set_failing(false);
    assert_eq!(read_log(&open(&disk)).await, entries(0..2));
    assert_eq!(disk.read_file("name"), None);
}

#[tokio::test]
async fn wipe_deletes_all_data_and_disconnects_the_store() {
    let disk = disk_with_entries(2).await;
    disk.replace_file("name", "text".to_owned()).unwrap();
    disk.lose_power(0);
    assert_eq!(disk.read_file("name").as_deref(), Some("text"));
    assert!(disk.has_store());

    let mut log = open(&disk).log();
    disk.wipe();
    submit(&mut log, entries(2..3)).await.await.unwrap_err();
    assert_eq!(disk.read_file("name"), None);
    assert!(!disk.has_store());
    assert!(read_log(&open(&disk)).await.is_empty());
}
