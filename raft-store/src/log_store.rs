//! [`LogStore`]: the implementation of openraft's log storage.
//!
//! Entries are added to memory and queued for the writer under one lock, so they are readable when
//! `append` returns and have the same order in memory and on disk. openraft calls these methods
//! sequentially.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};

use crate::app_codec::AppCodec;
use crate::fault::WriteError;
use crate::format::{
    META_COMMITTED, META_LAST_PURGED, META_VOTE, encode_entry, encode_log_id, encode_vote, seal,
};
use crate::log_reader::LogReader;
use crate::shared::Shared;
use crate::stored_types::{StoredEntry, StoredLogId, StoredTypes, StoredVote};
use crate::write_op::WriteOp;

/// The log, vote and committed index of one raft node.
#[derive(Clone)]
pub struct LogStore<C: StoredTypes, K> {
    shared: Arc<Shared<C>>,
    codec: PhantomData<fn() -> K>,
}

impl<C: StoredTypes, K: AppCodec<C>> LogStore<C, K> {
    pub(crate) fn new(shared: Arc<Shared<C>>) -> Self {
        Self {
            shared,
            codec: PhantomData,
        }
    }

    /// Returns a log reader, like the one used by openraft's replication.
    pub fn reader(&self) -> LogReader<C, K> {
        LogReader::new(Arc::clone(&self.shared))
    }
}

impl<C: StoredTypes, K: AppCodec<C>> RaftLogStorage<C> for LogStore<C, K> {
    type LogReader = LogReader<C, K>;

    async fn get_log_state(&mut self) -> Result<LogState<C>, io::Error> {
        self.shared.progress.check()?;
        let log = self.shared.log.lock();
        Ok(LogState {
            last_purged_log_id: log.view.last_purged(),
            last_log_id: log.view.last(),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &StoredVote) -> Result<(), io::Error> {
        let value = seal(META_VOTE, &encode_vote(vote));
        self.shared
            .execute(|done| WriteOp::Vote {
                vote: *vote,
                value,
                done,
            })
            .await?;
        // Publish the vote only once it is durable, because readers treat it as proof of
        // leadership.
        self.shared.log.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<StoredLogId>) -> Result<(), io::Error> {
        let Some(log_id) = committed else {
            return Ok(());
        };
        let permit = self.shared.reserve().await?;
        let mut body = Vec::with_capacity(16);
        encode_log_id(&log_id, &mut body);
        permit.send(WriteOp::Committed {
            value: seal(META_COMMITTED, &body),
        });
        self.shared.log.lock().committed = Some(log_id);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<StoredLogId>, io::Error> {
        self.shared.progress.check()?;
        Ok(self.shared.log.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<C>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = StoredEntry<C>> + Send,
        I::IntoIter: Send,
    {
        let mut stored = Vec::new();
        let mut viewed = Vec::new();
        let mut bytes = 0_usize;
        for entry in entries {
            let value = encode_entry::<C, K>(&entry).map_err(io::Error::other)?;
            bytes = bytes.saturating_add(value.len());
            let memory_bytes = match &entry.payload {
                openraft::EntryPayload::Normal(data) => K::memory_bytes(data),
                _ => None,
            };
            let memory_bytes = memory_bytes.unwrap_or(value.len()) + size_of_val(&entry);
            viewed.push((entry.log_id, entry.clone(), memory_bytes));
            stored.push((entry.log_id.index, value));
        }
        let Some(last) = viewed.last().map(|(log_id, ..)| *log_id) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let budget = self.budget(bytes).await?;
        let permit = self.shared.reserve().await?;
        let mut log = self.shared.log.lock();
        let write = log.last_write.saturating_add(1);
        log.view
            .append(viewed, write, self.shared.progress.written())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.to_string()))?;
        log.last_write = write;
        let done = Box::new(move |result: Result<(), WriteError>| {
            callback.io_completed(result.map_err(io::Error::from));
        });
        permit.send(WriteOp::Append {
            entries: stored,
            last,
            write,
            budget,
            done,
        });
        Ok(())
    }

    async fn truncate_after(&mut self, keep: Option<StoredLogId>) -> Result<(), io::Error> {
        let permit = self.shared.reserve().await?;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        {
            let mut log = self.shared.log.lock();
            if let Some(fault) = log.truncation_conflict(keep) {
                return Err(WriteError::Fault(self.shared.progress.fail(fault)).into());
            }
            let removed = log.view.truncate_after(keep);
            permit.send(WriteOp::Truncate {
                from: removed.start,
                end: removed.end,
                last: log.view.last(),
                done: Box::new(move |result| drop(sender.send(result))),
            });
        }
        Ok(receiver.await.unwrap_or(Err(WriteError::Closed))?)
    }

    /// Returns without waiting for the disk, because Raft sends nothing, not even heartbeats,
    /// during this call. Entries that reappear after a crash are purged again, and a failure is
    /// reported by a later call.
    async fn purge(&mut self, up_to: StoredLogId) -> Result<(), io::Error> {
        let permit = self.shared.reserve().await?;
        let mut log = self.shared.log.lock();
        let Some(removed) = log.view.purge(up_to) else {
            return Ok(());
        };
        let mut body = Vec::with_capacity(16);
        encode_log_id(&up_to, &mut body);
        permit.send(WriteOp::Purge {
            last: log.view.last(),
            last_purged: seal(META_LAST_PURGED, &body),
            from: removed.start,
            end: removed.end,
        });
        Ok(())
    }
}

impl<C: StoredTypes, K> LogStore<C, K> {
    /// Reserves `bytes` of the pending-write budget. An append larger than the whole budget
    /// reserves all of it.
    async fn budget(&self, bytes: usize) -> Result<tokio::sync::OwnedSemaphorePermit, WriteError> {
        let all = budget_units(self.shared.options.pending_bytes_max);
        let requested = budget_units(bytes).min(all);
        Arc::clone(&self.shared.budget)
            .acquire_many_owned(requested)
            .await
            .map_err(|_| WriteError::Closed)
    }
}

/// Converts bytes to semaphore permits of 1 KiB each.
pub(crate) fn budget_units(bytes: usize) -> u32 {
    u32::try_from(bytes / 1024)
        .unwrap_or(u32::MAX >> 4)
        .clamp(1, u32::MAX >> 4)
}
