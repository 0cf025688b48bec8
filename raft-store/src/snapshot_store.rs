//! [`SnapshotStore`]: holds the current snapshot and replaces it atomically.
//!
//! A new snapshot is stored alongside the old one. One synced write then updates the pointer, after
//! which the old snapshot is deleted. After a crash at any step, the pointer refers to a complete
//! snapshot. The next open removes leftover chunks.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::app_codec::AppCodec;
use crate::fault::{StoreFault, WriteError};
use crate::shared::Shared;
use crate::snapshot_body::SnapshotBody;
use crate::snapshot_writer::SnapshotWriter;
use crate::stored_types::{StoredMeta, StoredTypes};
use crate::write_op::WriteOp;

/// The latest durable snapshot, which the node would load after a restart.
#[derive(Clone)]
pub struct CurrentSnapshot<C: StoredTypes> {
    /// The last log id and membership that the snapshot covers.
    pub meta: StoredMeta<C>,
    /// The snapshot's bytes.
    pub body: SnapshotBody,
}

/// The snapshots of one raft node. Cheap to clone.
#[derive(Clone)]
pub struct SnapshotStore<C: StoredTypes, K> {
    shared: Arc<Shared<C>>,
    codec: PhantomData<fn() -> K>,
}

impl<C: StoredTypes, K: AppCodec<C>> SnapshotStore<C, K> {
    pub(crate) fn new(shared: Arc<Shared<C>>) -> Self {
        Self {
            shared,
            codec: PhantomData,
        }
    }

    /// Returns the current snapshot, if there is one.
    pub fn current(&self) -> Option<CurrentSnapshot<C>> {
        self.shared.snapshot.lock().clone()
    }

    /// Returns a writer that stages a new snapshot alongside the current one.
    pub fn writer(&self) -> SnapshotWriter<C> {
        let sequence = self.shared.next_snapshot.fetch_add(1, Ordering::AcqRel);
        SnapshotWriter::new(Arc::clone(&self.shared), sequence)
    }

    /// Checks a leader's snapshot against the committed log before it is installed.
    ///
    /// # Errors
    /// Fails if the snapshot conflicts with committed entries. The fault is permanent, and the
    /// process should exit.
    pub fn check_history(&self, meta: &StoredMeta<C>) -> Result<(), WriteError> {
        match self.shared.log.lock().snapshot_conflict(meta.last_log_id) {
            Some(fault) => Err(WriteError::Fault(self.shared.progress.fail(fault))),
            None => Ok(()),
        }
    }

    /// Records that the application's state has diverged from the leader's. The fault is permanent,
    /// and the process should exit.
    pub fn diverged(&self, cause: String) -> WriteError {
        WriteError::Fault(self.shared.progress.fail(StoreFault::Diverged(cause)))
    }

    /// Durably makes `body`, described by `meta`, the current snapshot. Does nothing if it is
    /// already current.
    ///
    /// # Errors
    /// Returns `Superseded` if the current snapshot is newer. Also fails if the store has failed or
    /// is closed.
    pub async fn switch_to(
        &self,
        meta: &StoredMeta<C>,
        body: &SnapshotBody,
    ) -> Result<(), io::Error> {
        let pointer = body.pointer;
        if self
            .current()
            .is_some_and(|current| current.body.pointer == pointer)
        {
            return Ok(());
        }
        let value = pointer.encode::<C, K>(meta).map_err(io::Error::other)?;
        let covers = meta.last_log_id;
        let current = CurrentSnapshot {
            meta: meta.clone(),
            body: SnapshotBody {
                pointer,
                database: body.database.clone(),
                guard: None,
            },
        };
        let shared = Arc::clone(&self.shared);
        let guard = body.guard.clone();
        self.shared
            .execute(|done| WriteOp::SnapshotSwitch {
                value,
                sequence: pointer.sequence,
                last_log_id: covers,
                // The writer runs these callbacks in switch order, so the in-memory snapshot always
                // matches the one on disk.
                done: Box::new(move |result: Result<(), WriteError>| {
                    if result.is_ok() {
                        *shared.snapshot.lock() = Some(current);
                        if let Some(guard) = guard {
                            guard.switched.store(true, Ordering::Release);
                        }
                    }
                    done(result);
                }),
            })
            .await?;
        Ok(())
    }

    /// Stores `bytes` as a snapshot that covers `meta` and switches to it.
    pub async fn save(
        &self,
        meta: &StoredMeta<C>,
        bytes: &[u8],
    ) -> Result<SnapshotBody, io::Error> {
        let mut writer = self.writer();
        writer.write(bytes).await?;
        let body = writer.finish().await?;
        self.switch_to(meta, &body).await?;
        Ok(body)
    }
}
