//! Tests that a crash at any step of a snapshot installation leaves either the old or the new
//! snapshot.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use trimaran_raft_store::{SnapshotReadError, StoreOptions, StoredMembership, StoredMeta};

use crate::support::{C, Store, directory, log_id, open};

const DIRECTORY_ENV_VAR: &str = "TRIMARAN_TEST_SNAPSHOT_DIRECTORY";
const STEP_ENV_VAR: &str = "TRIMARAN_TEST_SNAPSHOT_STEP";

fn meta(index: u64) -> StoredMeta<C> {
    StoredMeta::<C> {
        last_log_id: Some(log_id(1, index)),
        last_membership: StoredMembership::<C>::default(),
    }
}

fn snapshot_bytes(seed: u8) -> Vec<u8> {
    (0..2_500_000_u32)
        .map(|position| seed.wrapping_add((position % 251) as u8))
        .collect()
}

#[test]
fn interrupted_switch_leaves_old_or_new_snapshot() {
    if let Ok(path) = std::env::var(DIRECTORY_ENV_VAR) {
        return run_child(&path);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (mut old_count, mut new_count) = (0, 0);
    for step in 1..100 {
        let directory = directory();
        runtime.block_on(async {
            let store = open(directory.path());
            store
                .snapshots()
                .save(&meta(10), &snapshot_bytes(1))
                .await
                .unwrap();
            store.close().await.unwrap();
        });
        let status = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", std::thread::current().name().unwrap()])
            .env(DIRECTORY_ENV_VAR, directory.path())
            .env(STEP_ENV_VAR, step.to_string())
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .status()
            .unwrap();
        let index = runtime.block_on(verify_current_snapshot(directory.path()));
        if index == 10 {
            assert_eq!(new_count, 0, "step {step} went back to the old snapshot");
            old_count += 1;
        } else {
            new_count += 1;
        }
        if status.success() {
            assert!(
                old_count >= 6 && new_count >= 2,
                "{old_count} old, {new_count} new"
            );
            return;
        }
    }
    panic!("the child process never completed");
}

async fn verify_current_snapshot(path: &Path) -> u64 {
    let store = open(path);
    let current = store
        .snapshots()
        .current()
        .expect("a current snapshot exists");
    let index = current.meta.last_log_id.unwrap().index;
    let seed = match index {
        10 => 1,
        20 => 2,
        other => panic!("unexpected snapshot at index {other}"),
    };
    assert_eq!(current.body.read_all().await.unwrap(), snapshot_bytes(seed));
    store.close().await.unwrap();
    index
}

/// The part of the test that runs in a child process.
fn run_child(path: &str) {
    let stop_at: u32 = std::env::var(STEP_ENV_VAR).unwrap().parse().unwrap();
    let completed_steps = AtomicU32::new(0);
    let steps = move |_| {
        if completed_steps.fetch_add(1, Ordering::SeqCst) + 1 == stop_at {
            std::process::abort();
        }
        Ok(())
    };
    let options = StoreOptions {
        on_step: Some(Arc::new(steps)),
        ..StoreOptions::default()
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let store = Store::open(Path::new(path), options).unwrap();
        store
            .snapshots()
            .save(&meta(20), &snapshot_bytes(2))
            .await
            .unwrap();
        store.close().await.unwrap();
    });
}

#[tokio::test]
async fn an_older_snapshot_never_replaces_a_newer_one() {
    let directory = directory();
    let store = open(directory.path());
    let snapshots = store.snapshots();
    snapshots.save(&meta(20), b"new").await.unwrap();
    let error = snapshots.save(&meta(10), b"old").await.unwrap_err();
    assert_eq!(error.to_string(), "a newer snapshot is already in place");
    let current = snapshots.current().unwrap();
    assert_eq!(current.body.read_all().await.unwrap(), b"new");
    snapshots.switch_to(&meta(20), &current.body).await.unwrap();
}

#[tokio::test]
async fn superseded_snapshot_is_unreadable_after_close() {
    let directory = directory();
    let store = open(directory.path());
    let snapshots = store.snapshots();
    let old = snapshots.save(&meta(10), &snapshot_bytes(1)).await.unwrap();
    snapshots.save(&meta(20), b"new").await.unwrap();
    // The writer thread deletes the old snapshot after the switch, and closing waits for both.
    store.close().await.unwrap();
    assert!(matches!(
        old.read_all().await,
        Err(SnapshotReadError::Closed)
    ));
    let store = open(directory.path());
    let mut abandoned = store.snapshots().writer();
    abandoned.write(&snapshot_bytes(3)).await.unwrap();
    drop(abandoned);
    store.snapshots().save(&meta(30), b"newest").await.unwrap();
    assert_eq!(store.snapshots().current().unwrap().body.length(), 6);
}

#[tokio::test]
async fn empty_snapshot_survives_reopen() {
    let directory = directory();
    let store = open(directory.path());
    store.snapshots().save(&meta(1), b"").await.unwrap();
    store.close().await.unwrap();
    let store = open(directory.path());
    let current = store.snapshots().current().unwrap();
    assert_eq!(
        (
            current.body.chunks(),
            current.body.read_all().await.unwrap()
        ),
        (0, Vec::new())
    );
}
