//! [`RaftStore`]: opens and closes a store, and provides its log and snapshot handles.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, watch};

use crate::app_codec::AppCodec;
use crate::database::{Database, DatabaseError, DatabaseHandle, Family};
use crate::fault::{StoreFault, WriteError};
use crate::format::{
    self, META_COMMITTED, META_FORMAT, META_LAST_PURGED, META_SNAPSHOT, META_VOTE, SnapshotPointer,
    SyncedEnd,
};
use crate::join_writer::JoinWriter;
use crate::log_store::{LogStore, budget_units};
use crate::log_view::LogView;
use crate::memory_disk::MemoryDisk;
use crate::open_error::OpenError;
use crate::options::StoreOptions;
use crate::range::{INDEX_MAX, TERM_MAX};
use crate::shared::{LogMemory, Progress, QUEUE_LENGTH_MAX, Shared};
use crate::snapshot_body::SnapshotBody;
use crate::snapshot_store::{CurrentSnapshot, SnapshotStore};
use crate::stored_types::{StoredLogId, StoredTypes};
use crate::synced_end_file::SyncedEndFile;
use crate::verified_open;
use crate::write_op::WriteOp;
use crate::writer::Writer;

use openraft::LogId;
use openraft::vote::leader_id_std::CommittedLeaderId;

/// An open store. Its log and snapshot handles remain usable, and its directory remains locked,
/// until it is closed.
pub struct RaftStore<C: StoredTypes, K> {
    shared: Arc<Shared<C>>,
    codec: std::marker::PhantomData<fn() -> K>,
}

impl<C: StoredTypes, K> Clone for RaftStore<C, K> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            codec: std::marker::PhantomData,
        }
    }
}

impl<C: StoredTypes, K: AppCodec<C>> RaftStore<C, K> {
    /// Opens or creates the store in `path` and verifies every log entry. The store also uses a
    /// small file next to `path`. Blocks the calling thread.
    ///
    /// # Errors
    /// Fails if the store is locked by another process, corrupt, missing synced data, or written by
    /// a newer release.
    pub fn open(path: &Path, options: StoreOptions) -> Result<Self, OpenError> {
        let database = verified_open::open(path, |database| {
            Ok(synced_end(&recover_log::<C>(database, &options)?))
        })?;
        Self::start(Database::Rocks(database), options, |recovered| {
            SyncedEndFile::open(path, recovered)
        })
    }

    /// Opens or creates the store on a disk in memory, and disconnects any store that was opened
    /// on it before. Blocks the calling thread.
    ///
    /// # Errors
    /// Fails if the disk is failing, or if the store is corrupt or missing synced data.
    pub fn open_in_memory(disk: &MemoryDisk, options: StoreOptions) -> Result<Self, OpenError> {
        let database = disk.open_database().map_err(DatabaseError::Memory)?;
        Self::start(Database::Memory(database.clone()), options, |recovered| {
            SyncedEndFile::open_in_memory(database, recovered)
        })
    }

    /// Recovers the state of `database` and starts the writer.
    fn start(
        database: Database,
        options: StoreOptions,
        open_synced_end_file: impl FnOnce(SyncedEnd) -> Result<SyncedEndFile, OpenError>,
    ) -> Result<Self, OpenError> {
        ensure_format_marker(&database)?;
        let log = recover_log::<C>(&database, &options)?;
        let pointer = match database.meta_value(META_SNAPSHOT)? {
            Some(value) => Some(
                SnapshotPointer::decode::<C, K>(&value)
                    .map_err(OpenError::format("the snapshot pointer"))?,
            ),
            None => None,
        };
        let current = pointer.as_ref().map(|(pointer, _)| pointer.sequence);
        let next_snapshot = remove_stale_snapshot_chunks(&database, current)?;
        let recovered_end = synced_end(&log);
        let synced_end_file = open_synced_end_file(recovered_end)?;

        let handle = DatabaseHandle::new(database);
        let progress = Arc::new(Progress::new());
        let (ops, receiver) = mpsc::channel(QUEUE_LENGTH_MAX);
        let writer = Writer {
            ops: receiver,
            database: handle.clone(),
            progress: Arc::clone(&progress),
            options: options.clone(),
            current: pointer
                .as_ref()
                .map(|(pointer, meta)| (pointer.sequence, meta.last_log_id)),
            superseded: Vec::new(),
            end: recovered_end,
            synced_sequence: 0,
            synced_end_file,
        };
        let join_writer = JoinWriter::spawn(writer).map_err(OpenError::Thread)?;
        let snapshot = pointer.map(|(pointer, meta)| {
            let body = SnapshotBody {
                pointer,
                database: handle.clone(),
                guard: None,
            };
            CurrentSnapshot { meta, body }
        });
        let budget = Semaphore::new(budget_units(options.pending_bytes_max) as usize);
        let shared = Shared {
            database: handle,
            progress,
            ops,
            budget: Arc::new(budget),
            options,
            log: Mutex::new(log),
            snapshot: Mutex::new(snapshot),
            next_snapshot: AtomicU64::new(next_snapshot),
            _join_writer: join_writer,
        };
        Ok(Self {
            shared: Arc::new(shared),
            codec: std::marker::PhantomData,
        })
    }

    /// Returns a handle to the log, which implements openraft's log storage.
    pub fn log(&self) -> LogStore<C, K> {
        LogStore::new(Arc::clone(&self.shared))
    }

    /// Returns a handle to the snapshot store.
    pub fn snapshots(&self) -> SnapshotStore<C, K> {
        SnapshotStore::new(Arc::clone(&self.shared))
    }

    /// Returns a watch that changes to `Some` on the store's first fault. The process should then
    /// exit.
    pub fn fault(&self) -> watch::Receiver<Option<Arc<StoreFault>>> {
        self.shared.progress.watch()
    }

    /// Flushes queued writes, syncs, closes the database and releases its lock. All later calls
    /// fail.
    pub async fn close(&self) -> Result<(), WriteError> {
        let Ok(permit) = self.shared.ops.reserve().await else {
            return Ok(());
        };
        let (sender, receiver) = tokio::sync::oneshot::channel();
        permit.send(WriteOp::Close {
            done: Box::new(move |result| drop(sender.send(result))),
        });
        // If the writer has already exited, the store is closed and this call succeeds.
        receiver.await.unwrap_or(Ok(()))
    }
}

/// Returns the last log id and the vote of `log`.
fn synced_end<C: StoredTypes>(log: &LogMemory<C>) -> SyncedEnd {
    SyncedEnd {
        last: log.view.last(),
        vote: log.vote,
    }
}

fn ensure_format_marker(database: &Database) -> Result<(), OpenError> {
    if let Some(value) = database.meta_value(META_FORMAT)? {
        format::open(META_FORMAT, &value).map_err(OpenError::format("the format marker"))?;
        return Ok(());
    }
    let mut is_empty = true;
    database.walk_log(0, None, |_, _| {
        is_empty = false;
        false
    })?;
    if !is_empty || database.meta_value(META_VOTE)?.is_some() {
        return Err(OpenError::Unmarked);
    }
    let mut batch = database.batch();
    batch.put(Family::Meta, META_FORMAT, &format::seal(META_FORMAT, &[]));
    batch.write()?;
    database.sync()?;
    Ok(())
}

fn recover_log<C: StoredTypes>(
    database: &Database,
    options: &StoreOptions,
) -> Result<LogMemory<C>, OpenError> {
    let vote = match database.meta_value(META_VOTE)? {
        Some(value) => {
            let body = format::open(META_VOTE, &value).map_err(OpenError::format("the vote"))?;
            Some(format::decode_vote(body).map_err(OpenError::format("the vote"))?)
        }
        None => None,
    };
    let committed = stored_log_id(database, META_COMMITTED)?;
    let last_purged = stored_log_id(database, META_LAST_PURGED)?;
    let (first, next, last) = scan_log(database, last_purged)?;
    check_range("the vote", vote.map(|vote| (vote.leader_id.term, 0)))?;
    for (what, log_id) in [
        ("the last entry", last),
        ("the last purged entry", last_purged),
        ("the committed entry", committed),
    ] {
        check_range(what, log_id.map(|id| (id.leader_id.term, id.index)))?;
    }
    let recent = options.recent_entries_bytes_max;
    let view = LogView::new(first, next, last_purged, last.or(last_purged), recent);
    Ok(LogMemory {
        view,
        vote,
        committed,
        last_write: 0,
    })
}

fn check_range(what: &'static str, term_and_index: Option<(u64, u64)>) -> Result<(), OpenError> {
    match term_and_index {
        Some((term, index)) if term > TERM_MAX || index > INDEX_MAX => {
            Err(OpenError::OutOfRange { what, term, index })
        }
        _ => Ok(()),
    }
}

fn stored_log_id(database: &Database, key: &[u8]) -> Result<Option<StoredLogId>, OpenError> {
    let name = String::from_utf8_lossy(key).into_owned();
    let Some(value) = database.meta_value(key)? else {
        return Ok(None);
    };
    format::open(key, &value)
        .and_then(format::decode_log_id)
        .map(Some)
        .map_err(OpenError::format(name))
}

/// Verifies every entry and checks that the log has no gaps. Returns the first index, the next
/// index and the last log id.
fn scan_log(
    database: &Database,
    last_purged: Option<StoredLogId>,
) -> Result<(u64, u64, Option<StoredLogId>), OpenError> {
    let start = last_purged.map_or(0, |log_id| log_id.index.saturating_add(1));
    let mut expected = last_purged.map(|_| start);
    let mut first = start;
    let mut last = None;
    let mut failure = None;
    database.walk_log(start, None, |index, value| {
        match expected {
            Some(expected) if expected != index => {
                failure = Some(OpenError::Hole {
                    expected,
                    found: index,
                });
                return false;
            }
            Some(_) => {}
            None => first = index,
        }
        match format::decode_entry_term(index, value) {
            Ok(term) => {
                last = Some(LogId {
                    leader_id: CommittedLeaderId::new(term),
                    index,
                })
            }
            Err(cause) => {
                failure = Some(OpenError::Format {
                    what: format!("entry {index}"),
                    cause,
                });
                return false;
            }
        }
        expected = Some(index.saturating_add(1));
        true
    })?;
    match failure {
        Some(failure) => Err(failure),
        None => Ok((
            first,
            last.map_or(first, |last| last.index.saturating_add(1)),
            last,
        )),
    }
}

/// Removes the chunks of every snapshot except the current one, and returns the next unused
/// sequence number.
fn remove_stale_snapshot_chunks(
    database: &Database,
    current: Option<u64>,
) -> Result<u64, OpenError> {
    let sequences = database.snapshot_sequences()?;
    let mut batch = database.batch();
    for sequence in sequences
        .iter()
        .filter(|sequence| Some(**sequence) != current)
    {
        batch.delete_snapshot(*sequence);
    }
    batch.write()?;
    let highest = sequences.into_iter().chain(current).max();
    Ok(highest.map_or(1, |highest| highest.saturating_add(1)))
}
