//! The writer thread, which performs all writes to the database.
//!
//! It collects queued operations into one batch in call order, writes the batch, syncs once if
//! required, and completes the calls in the same order. Votes and appends therefore share one
//! order, and a crash preserves a prefix of it. A purge is atomic, because its marker and deletion
//! are one write-ahead log record.
//!
//! The writer updates the synced-end file after the sync and before completing the calls.
//!
//! After the first error, the writer writes nothing more and every call fails with that error.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use trimaran_disk_health::DiskCall;

use crate::batch::Batch;
use crate::database::{Database, DatabaseHandle, Family};
use crate::fault::{StoreFault, WriteError};
use crate::format::SyncedEnd;
use crate::format::{META_COMMITTED, META_LAST_PURGED, META_SNAPSHOT, META_VOTE, log_key};
use crate::options::{StoreOptions, WriterStep};
use crate::shared::Progress;
use crate::stored_types::StoredLogId;
use crate::synced_end_file::SyncedEndFile;
use crate::write_op::WriteOp;

/// Maximum size of a write group, so that a vote is not delayed by a long write.
const GROUP_BYTES_MAX: usize = 8 * 1024 * 1024;
const GROUP_OPS_MAX: usize = 256;

/// Maximum number of entries to delete individually. Larger deletions use a range tombstone, which
/// slows down all later iterators.
const POINT_DELETES_MAX: u64 = 64;

const RECORD_SYNCED_END: &str = "record the synced end";

/// How long a close waits for readers to release the database.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

pub(crate) struct Writer {
    pub(crate) ops: mpsc::Receiver<WriteOp>,
    pub(crate) database: DatabaseHandle,
    pub(crate) progress: Arc<Progress>,
    pub(crate) options: StoreOptions,
    /// The current snapshot's sequence number and last log id.
    pub(crate) current: Option<(u64, Option<StoredLogId>)>,
    /// Snapshots to be removed after the next switch.
    pub(crate) superseded: Vec<u64>,
    /// The last log id and vote written to the database.
    pub(crate) end: SyncedEnd,
    /// The RocksDB sequence number of the last change that this writer synced.
    pub(crate) synced_sequence: u64,
    pub(crate) synced_end_file: SyncedEndFile,
}

impl Writer {
    /// Runs until the store is closed or every handle is dropped.
    pub(crate) fn run(mut self) {
        while let Some(first) = trimaran_runtime::receive_next(&mut self.ops) {
            let mut bytes = first.bytes();
            let mut group = vec![first];
            while bytes < GROUP_BYTES_MAX
                && group.len() < GROUP_OPS_MAX
                && !matches!(group.last(), Some(WriteOp::Close { .. }))
                && let Ok(next) = self.ops.try_recv()
            {
                bytes = bytes.saturating_add(next.bytes());
                group.push(next);
            }
            if matches!(group.last(), Some(WriteOp::Close { .. })) {
                let close = group.pop();
                self.execute_group(group);
                self.close(close);
                return;
            }
            self.execute_group(group);
        }
    }

    fn execute_group(&mut self, group: Vec<WriteOp>) {
        if group.is_empty() {
            return;
        }
        let previous_snapshot = self.current;
        let (group, rejected) = self.reject_stale_snapshots(group);
        let result = self.progress.check().and_then(|()| {
            let database = self.database.get().ok_or(WriteError::Closed)?;
            self.write(&database, &group)
                .map_err(|fault| WriteError::Fault(self.progress.fail(fault)))
        });
        let sync_end_file = group.iter().any(WriteOp::syncs_end_file);
        if result.is_err() {
            self.current = previous_snapshot;
        }
        for op in group {
            op.complete(result.clone());
        }
        for op in rejected {
            op.complete(Err(WriteError::Superseded));
        }
        // Sync the file after completing the calls: it is already updated, and only a power failure
        // could revert it.
        if result.is_ok()
            && sync_end_file
            && let Err(error) = self.synced_end_file.sync()
        {
            self.progress
                .fail(StoreFault::new(RECORD_SYNCED_END, error));
        }
        // An aborted snapshot transfer also leaves chunks to delete.
        if result.is_ok() && !self.superseded.is_empty() {
            self.delete_superseded_snapshots();
        }
    }

    /// Separates out switches to snapshots older than the current one, and records which snapshots
    /// are superseded.
    fn reject_stale_snapshots(&mut self, group: Vec<WriteOp>) -> (Vec<WriteOp>, Vec<WriteOp>) {
        let (mut accepted, mut rejected) = (Vec::with_capacity(group.len()), Vec::new());
        for op in group {
            match &op {
                WriteOp::SnapshotSwitch {
                    sequence,
                    last_log_id: covers,
                    ..
                } => {
                    if self.current.is_some_and(|(_, current)| *covers < current) {
                        self.superseded.push(*sequence);
                        rejected.push(op);
                        continue;
                    }
                    if let Some((old, _)) = self.current.replace((*sequence, *covers)) {
                        self.superseded.push(old);
                    }
                }
                WriteOp::SnapshotDiscard { sequence } => self.superseded.push(*sequence),
                _ => {}
            }
            accepted.push(op);
        }
        (accepted, rejected)
    }

    fn write(&mut self, database: &Database, group: &[WriteOp]) -> Result<(), StoreFault> {
        self.run_step_hook(WriterStep::BeforeWrite)?;
        let (mut end, mut lowest) = (self.end, self.end);
        for op in group {
            end = op.end_after(end);
            lowest.last = lowest.last.min(end.last);
        }
        self.synced_end_file
            .lower(lowest)
            .map_err(|error| StoreFault::new(RECORD_SYNCED_END, error))?;
        // A snapshot's chunks must be durable before the pointer refers to them.
        if group
            .iter()
            .any(|op| matches!(op, WriteOp::SnapshotSwitch { .. }))
        {
            self.sync(database)?;
        }
        let mut batch = database.batch();
        batch.mark_synced(self.synced_sequence);
        let mut written = 0;
        for op in group {
            add_to_batch(&mut batch, op);
            if let WriteOp::Append { write, .. } = op {
                written = *write;
            }
        }
        if !batch.is_empty() {
            let result = self.options.monitor.time(DiskCall::Write, || batch.write());
            result.map_err(|error| StoreFault::new("write", error))?;
        }
        self.progress.set_written(written);
        self.end = end;
        self.run_step_hook(WriterStep::Written)?;
        if group.iter().any(WriteOp::requires_sync) {
            self.sync(database)?;
            self.run_step_hook(WriterStep::Synced)?;
            self.synced_end_file
                .raise(end)
                .map_err(|error| StoreFault::new(RECORD_SYNCED_END, error))?;
        }
        Ok(())
    }

    fn sync(&mut self, database: &Database) -> Result<(), StoreFault> {
        let start = Instant::now();
        let synced = self
            .options
            .monitor
            .time(DiskCall::Sync, || database.sync());
        self.synced_sequence = synced.map_err(|error| StoreFault::new("sync", error))?;
        if let Some(on_sync) = &self.options.on_sync {
            on_sync(start.elapsed());
        }
        Ok(())
    }

    /// Deletes superseded snapshots without syncing. The next open removes any that reappear after
    /// a crash.
    fn delete_superseded_snapshots(&mut self) {
        let Some(database) = self.database.get() else {
            return;
        };
        let mut batch = database.batch();
        for sequence in self.superseded.drain(..) {
            batch.delete_snapshot(sequence);
        }
        let swept = batch
            .write()
            .map_err(|error| StoreFault::new("remove an old snapshot", error))
            .and_then(|()| self.run_step_hook(WriterStep::Swept));
        if let Err(fault) = swept {
            self.progress.fail(fault);
        }
    }

    fn run_step_hook(&self, run_step_hook: WriterStep) -> Result<(), StoreFault> {
        match &self.options.on_step {
            Some(hook) => {
                hook(run_step_hook).map_err(|error| StoreFault::new("run a test hook", error))
            }
            None => Ok(()),
        }
    }

    /// Syncs and closes the database, releases its lock, and then notifies the caller.
    fn close(&mut self, close: Option<WriteOp>) {
        let mut result = self.progress.check();
        if let Some(database) = self.database.take() {
            if result.is_ok() {
                let synced = database.sync().map(drop);
                let recorded = synced
                    .map_err(|error| StoreFault::new("sync", error))
                    .and_then(|()| {
                        self.synced_end_file
                            .raise(self.end)
                            .and_then(|()| self.synced_end_file.sync())
                            .map_err(|error| StoreFault::new(RECORD_SYNCED_END, error))
                    });
                result = recorded.map_err(|fault| WriteError::Fault(self.progress.fail(fault)));
            }
            wait_for_readers(&database);
            drop(database);
        }
        if let Some(close) = close {
            close.complete(result);
        }
    }
}

fn add_to_batch(batch: &mut Batch<'_>, op: &WriteOp) {
    match op {
        WriteOp::Vote { value, .. } => batch.put(Family::Meta, META_VOTE, value),
        WriteOp::Append { entries, .. } => {
            for (index, value) in entries {
                batch.put(Family::Log, &log_key(*index), value);
            }
        }
        WriteOp::Truncate { from, end, .. } => delete_entries(batch, *from, *end),
        WriteOp::Purge {
            last_purged,
            from,
            end,
            ..
        } => {
            batch.put(Family::Meta, META_LAST_PURGED, last_purged);
            delete_entries(batch, *from, *end);
        }
        WriteOp::Committed { value } => batch.put(Family::Meta, META_COMMITTED, value),
        WriteOp::SnapshotChunk { key, value, .. } => batch.put(Family::Snapshot, key, value),
        WriteOp::SnapshotSwitch { value, .. } => {
            batch.put(Family::Meta, META_SNAPSHOT, value);
        }
        WriteOp::SnapshotDiscard { .. } | WriteOp::Close { .. } => {}
    }
}

fn delete_entries(batch: &mut Batch<'_>, from: u64, end: u64) {
    if end.saturating_sub(from) > POINT_DELETES_MAX {
        batch.delete_range(Family::Log, &log_key(from), &log_key(end));
    } else {
        for index in from..end {
            batch.delete(Family::Log, &log_key(index));
        }
    }
}

/// Waits up to `CLOSE_WAIT` for readers to release the database. Each reader holds it for only one
/// read.
fn wait_for_readers(database: &Arc<Database>) {
    let mut waited = Duration::ZERO;
    let pause = Duration::from_millis(1);
    while Arc::strong_count(database) > 1 && waited < CLOSE_WAIT {
        trimaran_runtime::sleep(pause);
        waited += pause;
    }
}
