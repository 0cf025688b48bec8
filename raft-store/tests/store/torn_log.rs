//! Tests that recovery discards torn unsynced records but rejects corruption in synced records.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::Vote;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use trimaran_raft_store::{OpenError, StoreOptions, WriterStep};

use crate::support::{Directory, Store, append, directory, entry, log_id, open};

/// The ways in which a record can be corrupted on disk.
#[derive(Debug, Clone, Copy)]
enum Damage {
    /// The file is truncated at this byte.
    Cut,
    /// Some bits of this byte are flipped.
    Flip,
    /// The record is zeroed from this byte on, as if the file grew but its data was never written.
    Zeros,
}

/// A store that lost power after a record was written and before it was synced.
struct TornStore {
    directory: Directory,
    wal: PathBuf,
    /// The write-ahead log offsets of the last synced record and of the record after it.
    synced_from: usize,
    unsynced_from: usize,
    whole: Vec<u8>,
    synced_end_bytes: Vec<u8>,
}

fn wal(database: &Path) -> PathBuf {
    let files = fs::read_dir(database).unwrap();
    let logs = files.map(|file| file.unwrap().path());
    logs.filter(|path| path.extension().is_some_and(|name| name == "log"))
        .max()
        .unwrap()
}

fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

impl TornStore {
    /// Creates a store with a synced vote, four synced entries and one unsynced entry.
    async fn store() -> Self {
        let directory = directory();
        let ends = Arc::new(AtomicBool::new(false));
        let power = Arc::clone(&ends);
        let steps = move |step| match step == WriterStep::Written && power.load(Ordering::SeqCst) {
            true => Err(io::Error::other("the power is cut")),
            false => Ok(()),
        };
        let options = StoreOptions {
            on_step: Some(Arc::new(steps)),
            ..StoreOptions::default()
        };
        let store = Store::open(directory.path(), options).unwrap();
        let length = || fs::read(wal(directory.path())).unwrap().len();
        let mut log = store.log();
        log.save_vote(&Vote::new(3, 1)).await.unwrap();
        for index in 0..3 {
            append(&mut log, vec![entry(3, index)]).await;
        }
        let synced_from = length();
        append(&mut log, vec![entry(3, 3)]).await;
        let unsynced_from = length();
        ends.store(true, Ordering::SeqCst);
        log.append(vec![entry(3, 4)], IOFlushed::noop())
            .await
            .unwrap();
        assert!(log.save_vote(&Vote::new(9, 1)).await.is_err(), "no power");
        drop((log, store));
        let whole = fs::read(wal(directory.path())).unwrap();
        assert!(whole.len() > unsynced_from && unsynced_from > synced_from);
        let backup = directory.path().with_extension("kept");
        copy(directory.path(), &backup);
        Self {
            wal: wal(directory.path()),
            synced_from,
            unsynced_from,
            whole,
            synced_end_bytes: fs::read(directory.synced_end_path()).unwrap(),
            directory,
        }
    }

    /// Restores the state after the power failure, and applies `damage` to the write-ahead log.
    fn restore_with(&self, damage: Damage, at: usize, end: usize) {
        copy(
            &self.directory.path().with_extension("kept"),
            self.directory.path(),
        );
        fs::write(self.directory.synced_end_path(), &self.synced_end_bytes).unwrap();
        let mut log = self.whole.clone();
        match damage {
            Damage::Cut => log.truncate(at),
            Damage::Flip => log[at] ^= 0x55,
            Damage::Zeros => log[at..end].fill(0),
        }
        fs::write(&self.wal, log).unwrap();
    }

    fn open_error(&self) -> String {
        let opened = Store::open(self.directory.path(), StoreOptions::default());
        let error = opened.err().expect("it must not open");
        assert!(matches!(error, OpenError::LostTail { .. }), "{error}");
        error.to_string()
    }
}

async fn last(store: &Store) -> u64 {
    let state = store.log().get_log_state().await.unwrap();
    state.last_log_id.unwrap().index
}

#[tokio::test]
async fn recovery_discards_torn_unsynced_record() {
    let torn = TornStore::store().await;
    let end = torn.whole.len();
    for at in torn.unsynced_from..end {
        for damage in [Damage::Cut, Damage::Flip, Damage::Zeros] {
            torn.restore_with(damage, at, end);
            let store = open(torn.directory.path());
            // Zeroing changes nothing if the original bytes were zeros.
            let is_whole = fs::read(&torn.wal).is_ok_and(|log| log == torn.whole);
            assert!(is_whole || last(&store).await == 3, "{damage:?} at {at}");
            let vote = store.log().reader().read_vote().await.unwrap();
            assert_eq!(vote, Some(Vote::new(3, 1)));
        }
    }
    // Entries appended after recovery are durable.
    torn.restore_with(Damage::Flip, end - 1, end);
    let store = open(torn.directory.path());
    append(&mut store.log(), vec![entry(4, 4)]).await;
    store.close().await.unwrap();
    let store = open(torn.directory.path());
    let entries = store.log().reader().try_get_log_entries(3..).await.unwrap();
    assert_eq!(entries, [entry(3, 3), entry(4, 4)]);
    assert_eq!(last(&store).await, log_id(4, 4).index);
}

#[tokio::test]
async fn corrupt_synced_record_fails_open_without_modifying_the_store() {
    let torn = TornStore::store().await;
    for at in torn.synced_from..torn.unsynced_from {
        torn.restore_with(Damage::Flip, at, 0);
        let message = torn.open_error();
        assert!(message.contains("contains entry 2 of term 3"), "{message}");
        assert!(
            message.contains("had synced entry 3 of term 3"),
            "{message}"
        );
        assert_eq!(torn.open_error(), message, "the error is permanent");
    }
    // Restoring the original bytes makes the store usable again.
    fs::write(&torn.wal, &torn.whole).unwrap();
    assert_eq!(last(&open(torn.directory.path())).await, 4);
}

#[tokio::test]
async fn sync_marks_detect_loss_when_synced_end_file_is_stale() {
    let torn = TornStore::store().await;
    let older = {
        let other = directory();
        open(other.path()).close().await.unwrap();
        fs::read(other.synced_end_path()).unwrap()
    };
    for at in torn.synced_from..torn.unsynced_from {
        torn.restore_with(Damage::Flip, at, 0);
        fs::write(torn.directory.synced_end_path(), &older).unwrap();
        let message = torn.open_error();
        assert!(message.contains("later records"), "{message}");
    }
    // Without a synced-end file, RocksDB decides from the position of the corruption.
    fs::remove_file(torn.directory.synced_end_path()).unwrap();
    let opened = Store::open(torn.directory.path(), StoreOptions::default());
    assert!(matches!(opened.err(), Some(OpenError::Database(_))));
}

#[tokio::test]
async fn damaged_record_type_in_the_manifest_or_the_log_is_an_error_and_no_endless_loop() {
    let directory = directory();
    let (original, damaged) = (
        directory.path().to_owned(),
        directory.path().with_file_name("damaged"),
    );
    let store = open(&original);
    for index in 0..3 {
        append(&mut store.log(), vec![entry(1, index)]).await;
    }
    store.close().await.unwrap();
    drop(store);
    let files = fs::read_dir(&original)
        .unwrap()
        .map(|file| file.unwrap().path());
    let manifest = files
        .filter(|it| it.to_string_lossy().contains("MANIFEST-"))
        .max();
    for file in [manifest.unwrap(), wal(&original)] {
        copy(&original, &damaged);
        let mut bytes = fs::read(&file).unwrap();
        let second_record = 7 + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
        bytes[second_record + 6] ^= 4;
        fs::write(damaged.join(file.file_name().unwrap()), bytes).unwrap();
        assert!(
            Store::open(&damaged, StoreOptions::default()).is_err(),
            "{file:?}"
        );
    }
}
