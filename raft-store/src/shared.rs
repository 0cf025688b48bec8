//! [`Shared`]: the state shared by the writer thread, the log store and the readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, watch};

use crate::database::DatabaseHandle;
use crate::fault::{StoreFault, WriteError};
use crate::join_writer::JoinWriter;
use crate::log_view::LogView;
use crate::options::StoreOptions;
use crate::snapshot_store::CurrentSnapshot;
use crate::stored_types::{StoredEntry, StoredLogId, StoredTypes, StoredVote};
use crate::write_op::WriteOp;

/// Maximum operations queued for the writer; Raft blocks when the queue is full. During a slow
/// sync, a leader with faster followers queues an append and a committed index for each entry.
pub(crate) const QUEUE_LENGTH_MAX: usize = 4_096;

/// The store's first fault and the number of the last completed write.
pub(crate) struct Progress {
    fault: watch::Sender<Option<Arc<StoreFault>>>,
    written: AtomicU64,
}

impl Progress {
    pub(crate) fn new() -> Self {
        Self {
            fault: watch::Sender::new(None),
            written: AtomicU64::new(0),
        }
    }

    /// Records `fault` unless there is an earlier one, and returns the first fault.
    pub(crate) fn fail(&self, fault: StoreFault) -> Arc<StoreFault> {
        let mut first_fault = None;
        self.fault.send_if_modified(|current| {
            if let Some(first) = current {
                first_fault = Some(Arc::clone(first));
                return false;
            }
            tracing::error!(
                %fault,
                "the metadata log has failed, and this controller stops: check its disk"
            );
            let fault = Arc::new(fault);
            first_fault = Some(Arc::clone(&fault));
            *current = Some(fault);
            true
        });
        first_fault.expect("both branches set first_fault")
    }

    pub(crate) fn check(&self) -> Result<(), WriteError> {
        match &*self.fault.borrow() {
            Some(fault) => Err(WriteError::Fault(Arc::clone(fault))),
            None => Ok(()),
        }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Option<Arc<StoreFault>>> {
        self.fault.subscribe()
    }

    pub(crate) fn set_written(&self, write: u64) {
        self.written.fetch_max(write, Ordering::AcqRel);
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::Acquire)
    }
}

/// The log's state in memory.
pub(crate) struct LogMemory<C: StoredTypes> {
    pub(crate) view: LogView<StoredEntry<C>>,
    pub(crate) vote: Option<StoredVote>,
    pub(crate) committed: Option<StoredLogId>,
    /// The sequence number of the last append sent to the writer.
    pub(crate) last_write: u64,
}

impl<C: StoredTypes> LogMemory<C> {
    /// Returns a fault if truncating after `keep` would remove committed entries.
    pub(crate) fn truncation_conflict(&self, keep: Option<StoredLogId>) -> Option<StoreFault> {
        let (index, committed) = (
            self.view.first_truncated_index(keep)?,
            self.committed?.index,
        );
        (index <= committed).then_some(StoreFault::Contradicted { index, committed })
    }

    /// Returns a fault if a snapshot ending at `last` conflicts with committed entries, which means
    /// that it has a later term but does not extend past the committed index.
    pub(crate) fn snapshot_conflict(&self, last: Option<StoredLogId>) -> Option<StoreFault> {
        let (last, committed) = (last?, self.committed?);
        (last > committed && last.index <= committed.index).then_some(StoreFault::Contradicted {
            index: last.index,
            committed: committed.index,
        })
    }
}

pub(crate) struct Shared<C: StoredTypes> {
    pub(crate) database: DatabaseHandle,
    pub(crate) progress: Arc<Progress>,
    pub(crate) ops: mpsc::Sender<WriteOp>,
    pub(crate) budget: Arc<Semaphore>,
    pub(crate) options: StoreOptions,
    pub(crate) log: Mutex<LogMemory<C>>,
    pub(crate) snapshot: Mutex<Option<CurrentSnapshot<C>>>,
    pub(crate) next_snapshot: AtomicU64,
    /// Must be the last field, so that the queue is closed before the drop waits for the writer.
    pub(crate) _join_writer: JoinWriter,
}

impl<C: StoredTypes> Shared<C> {
    /// Reserves a slot in the writer's queue.
    pub(crate) async fn reserve(&self) -> Result<mpsc::Permit<'_, WriteOp>, WriteError> {
        self.progress.check()?;
        self.ops.reserve().await.map_err(|_| WriteError::Closed)
    }

    /// Sends an operation to the writer and waits for it to complete.
    pub(crate) async fn execute(
        &self,
        op: impl FnOnce(crate::write_op::WriteCallback) -> WriteOp,
    ) -> Result<(), WriteError> {
        let permit = self.reserve().await?;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        permit.send(op(Box::new(move |result| {
            // Ignore the error if the caller has stopped waiting.
            drop(sender.send(result));
        })));
        receiver.await.unwrap_or(Err(WriteError::Closed))
    }
}
