//! Tests that a store fails to open after losing synced data, and fails permanently when a leader's
//! log conflicts with its committed entries.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::Vote;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use trimaran_raft_store::{
    OpenError, StoreFault, StoreOptions, StoredMembership, StoredMeta, WriterStep,
};

use crate::support::{C, Directory, Store, append, directory, entry, log_id, open};

fn entries(term: u64, indexes: std::ops::Range<u64>) -> Vec<trimaran_raft_store::StoredEntry<C>> {
    indexes.map(|index| entry(term, index)).collect()
}

/// The database's write-ahead log.
fn wal(database: &Path) -> PathBuf {
    let logs = fs::read_dir(database)
        .unwrap()
        .map(|file| file.unwrap().path());
    logs.filter(|path| path.extension().is_some_and(|name| name == "log"))
        .max()
        .unwrap()
}

fn truncate_by(file: &Path, bytes: u64) {
    let file = fs::File::options().write(true).open(file).unwrap();
    file.set_len(file.metadata().unwrap().len() - bytes)
        .unwrap();
}

fn open_error(directory: &Directory) -> OpenError {
    Store::open(directory.path(), StoreOptions::default())
        .err()
        .expect("it must not open")
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[tokio::test]
async fn open_rejects_truncated_write_ahead_log() {
    let directory = directory();
    let store = open(directory.path());
    store.log().save_vote(&Vote::new(3, 1)).await.unwrap();
    for index in 0..20 {
        append(&mut store.log(), vec![entry(3, index)]).await;
    }
    store.close().await.unwrap();
    truncate_by(&wal(directory.path()), 100);
    let error = open_error(&directory);
    assert!(matches!(error, OpenError::LostTail { .. }), "{error}");
    assert!(
        error.to_string().contains("had synced entry 19 of term 3"),
        "{error}"
    );
}

#[tokio::test]
async fn open_rejects_lost_vote() {
    let directory = directory();
    let store = open(directory.path());
    append(&mut store.log(), entries(3, 0..3)).await;
    store.log().save_vote(&Vote::new(7, 1)).await.unwrap();
    store.close().await.unwrap();
    truncate_by(&wal(directory.path()), 10);
    let error = open_error(&directory);
    assert!(error.to_string().contains("the vote of term 7"), "{error}");
}

#[tokio::test]
async fn open_rejects_older_copy_of_the_database() {
    let directory = directory();
    let store = open(directory.path());
    append(&mut store.log(), entries(1, 0..5)).await;
    store.close().await.unwrap();
    let backup = directory.path().with_extension("backup");
    copy(directory.path(), &backup);
    let store = open(directory.path());
    append(&mut store.log(), entries(1, 5..6)).await;
    store.close().await.unwrap();
    fs::remove_dir_all(directory.path()).unwrap();
    fs::rename(&backup, directory.path()).unwrap();
    assert!(matches!(open_error(&directory), OpenError::LostTail { .. }));
    // A deleted database must not be recreated as an empty one either.
    fs::remove_dir_all(directory.path()).unwrap();
    assert!(matches!(open_error(&directory), OpenError::LostTail { .. }));
}

#[tokio::test]
async fn truncated_or_purged_entries_do_not_count_as_lost() {
    // Simulate a crash before the sync, and between the sync and the update of the synced-end file.
    for moment in [
        WriterStep::BeforeWrite,
        WriterStep::Written,
        WriterStep::Synced,
    ] {
        let directory = directory();
        let armed = Arc::new(AtomicBool::new(false));
        let hook = Arc::clone(&armed);
        let steps = move |step| match step == moment && hook.load(Ordering::SeqCst) {
            true => Err(io::Error::other("simulated crash")),
            false => Ok(()),
        };
        let options = StoreOptions {
            on_step: Some(Arc::new(steps)),
            ..StoreOptions::default()
        };
        let store = Store::open(directory.path(), options).unwrap();
        append(&mut store.log(), entries(1, 0..10)).await;
        armed.store(true, Ordering::SeqCst);
        let truncated = store.log().truncate_after(Some(log_id(1, 4))).await;
        assert!(truncated.is_err());
        drop(store);
        let store = open(directory.path());
        store
            .log()
            .truncate_after(Some(log_id(1, 4)))
            .await
            .unwrap();
        // A purge with a lower term may also replace a stale tail with a higher term.
        append(&mut store.log(), entries(5, 5..9)).await;
        store.log().purge(log_id(4, 100)).await.unwrap();
        store.close().await.unwrap();
        let state = open(directory.path()).log().get_log_state().await.unwrap();
        assert_eq!(state.last_log_id, Some(log_id(4, 100)));
    }
}

#[tokio::test]
async fn corrupt_synced_end_file_is_rejected_and_missing_one_is_created() {
    let directory = directory();
    let store = open(directory.path());
    append(&mut store.log(), entries(1, 0..3)).await;
    store.close().await.unwrap();
    let whole = fs::read(directory.synced_end_path()).unwrap();
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(directory.synced_end_path(), &damaged).unwrap();
        let error = open_error(&directory);
        assert!(matches!(error, OpenError::Format { .. }), "{error}");
    }
    // Stores written by earlier releases have no synced-end file.
    fs::remove_file(directory.synced_end_path()).unwrap();
    open(directory.path()).close().await.unwrap();
    assert_eq!(fs::read(directory.synced_end_path()).unwrap(), whole);
}

#[tokio::test]
async fn truncating_committed_entries_is_a_permanent_fault() {
    let directory = directory();
    let store = open(directory.path());
    let mut log = store.log();
    append(&mut log, entries(1, 0..6)).await;
    log.save_committed(Some(log_id(1, 3))).await.unwrap();
    log.truncate_after(Some(log_id(1, 3))).await.unwrap();
    let error = log.truncate_after(Some(log_id(1, 2))).await.unwrap_err();
    let message = error.to_string();
    assert!(message.contains("contradicts entry 3"), "{message}");
    let fault = store.fault().borrow().clone().unwrap();
    assert!(matches!(
        *fault,
        StoreFault::Contradicted {
            index: 3,
            committed: 3
        }
    ));
    assert!(
        log.save_vote(&Vote::new(9, 1)).await.is_err(),
        "the first fault stays"
    );
    drop((log, store));
    let store = open(directory.path());
    let retained = store.log().reader().try_get_log_entries(..).await.unwrap();
    assert_eq!(retained, entries(1, 0..4));
    // The truncation is still rejected after a restart.
    assert!(store.log().truncate_after(None).await.is_err());
}

#[tokio::test]
async fn snapshot_conflicting_with_committed_entries_is_rejected() {
    let directory = directory();
    let store = open(directory.path());
    append(&mut store.log(), entries(1, 0..6)).await;
    store
        .log()
        .save_committed(Some(log_id(1, 4)))
        .await
        .unwrap();
    let covers = |term, index| StoredMeta::<C> {
        last_log_id: Some(log_id(term, index)),
        last_membership: StoredMembership::<C>::default(),
    };
    let snapshots = store.snapshots();
    assert!(snapshots.check_history(&covers(1, 2)).is_ok(), "an old one");
    assert!(
        snapshots.check_history(&covers(2, 5)).is_ok(),
        "a newer one"
    );
    let error = snapshots.check_history(&covers(2, 4)).unwrap_err();
    assert!(error.to_string().contains("contradicts entry 4"), "{error}");
    assert!(store.fault().borrow().is_some());
}

#[tokio::test]
async fn check_history_detects_conflicting_log_ids() {
    let leader = |term| Vote::new_committed(term, 2);
    for (leader_log_ids, contradicted) in [
        (vec![], None),
        (vec![log_id(1, 2), log_id(2, 3)], None),
        (vec![log_id(1, 2), log_id(2, 3), log_id(3, 4)], Some(4)),
        (vec![log_id(2, 4), log_id(3, 5)], None),
        (vec![log_id(1, 1), log_id(2, 2)], Some(2)),
        (vec![log_id(3, 4)], Some(4)),
    ] {
        let directory = directory();
        let store = open(directory.path());
        let mut log = store.log();
        log.save_vote(&leader(2)).await.unwrap();
        append(&mut log, entries(1, 0..3)).await;
        append(&mut log, entries(2, 3..6)).await;
        let history = log.reader();
        // Nothing is known to be committed yet.
        let ids = || leader_log_ids.iter().copied();
        history.check_history(&leader(3), ids()).await.unwrap();
        log.save_committed(Some(log_id(2, 4))).await.unwrap();
        // Log ids from a stale leader or a candidate are not checked.
        history.check_history(&leader(1), ids()).await.unwrap();
        history
            .check_history(&Vote::new(3, 2), ids())
            .await
            .unwrap();
        let result = history.check_history(&leader(3), ids()).await;
        let conflict_index = store.fault().borrow().as_ref().map(|fault| match **fault {
            StoreFault::Contradicted { index, .. } => index,
            _ => u64::MAX,
        });
        assert_eq!(conflict_index, contradicted, "{leader_log_ids:?}");
        assert_eq!(
            result.is_err(),
            contradicted.is_some(),
            "{leader_log_ids:?}"
        );
    }
}

#[tokio::test]
async fn check_history_detects_two_leaders_in_one_term() {
    let directory = directory();
    let store = open(directory.path());
    let history = store.log().reader();
    let check = async |vote| history.check_history(&vote, std::iter::empty()).await;
    store.log().save_vote(&Vote::new(4, 1)).await.unwrap();
    // The winner may differ from the candidate that this node voted for.
    check(Vote::new_committed(4, 2)).await.unwrap();
    let followed = Vote::new_committed(4, 2);
    store.log().save_vote(&followed).await.unwrap();
    check(followed).await.unwrap();
    check(Vote::new_committed(5, 3)).await.unwrap();
    let error = check(Vote::new_committed(4, 3)).await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("nodes 2 and 3 are both leader of term 4"),
        "{error}"
    );
    assert!(store.fault().borrow().is_some());
}
