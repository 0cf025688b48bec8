//! Maintains a log's producer state across segment rolls and truncations, and exposes it to readers
//! and the cleaner.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use trimaran_records::{BatchHeader, RecordBatch};
use trimaran_types::{Offset, ProducerId, Timestamp};

use crate::disk::{DirFailed, DiskDir, DiskFile, is_exhausted};
use crate::log::Log;
use crate::log::open::replay::{ProducerReplay, read_producer_batch};
use crate::log::reader::{ReadError, find_batch};
use crate::segment::producers::{
    AppendValidator, BatchAuthor, EvictableProducer, Evictions, ProducerAccount, ProducerPosition,
    ProducerStateError, ProducerStates, SnapshotProducer, format_snapshot, parse_snapshot,
};

impl Log {
    /// Returns the position of every tracked producer, sorted by id.
    pub fn producer_positions(&self) -> Vec<ProducerPosition> {
        self.producers.positions()
    }

    /// Returns the state of one producer.
    pub fn producer(&self, producer: ProducerId) -> Option<SnapshotProducer> {
        self.producers.find(producer)
    }

    /// Returns the state of all producers, sorted by id.
    pub fn all_producers(&self) -> Vec<SnapshotProducer> {
        self.producers.all()
    }

    /// Returns the number of tracked producers.
    pub fn producer_count(&self) -> usize {
        self.producers.len()
    }

    /// Charges the memory of a Kafka producer to its principal.
    pub fn charge_producer(&mut self, producer: ProducerId, account: ProducerAccount) {
        self.producers.charge(producer, account);
    }

    /// Lists the producers that have no open transaction.
    pub fn evictable_producers(&self) -> Vec<EvictableProducer> {
        self.producers.evictable().collect()
    }

    /// Evicts as many of each account's least recently active producers as `quotas` says.
    pub fn evict_producers(&mut self, quotas: &BTreeMap<Option<ProducerAccount>, usize>) {
        self.producers.evict(quotas);
    }

    /// Returns the evictions since the last call, including those at the log's own limit.
    pub const fn take_producer_evictions(&mut self) -> Option<Evictions> {
        self.producers.take_evictions()
    }

    /// Returns the first offset of the earliest transaction that is open or whose marker is not
    /// below the high watermark. `read_committed` consumers stop there, or at the high watermark.
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.producers.first_unstable()
    }

    /// Records the high watermark. Transactions that ended below it become stable.
    pub fn on_high_watermark(&mut self, high_watermark: Offset) {
        self.producers.prune_ended_before(high_watermark);
    }

    /// Returns, for each group of client batches, the producer error with which
    /// [`Log::append_as_leader`] would reject it after the preceding accepted groups. Writes
    /// nothing. `now` is the wall clock.
    #[must_use]
    pub fn validate_producer_batches(
        &mut self,
        groups: &[&[RecordBatch]],
        now: Timestamp,
    ) -> Vec<Option<ProducerStateError>> {
        let has_producer = |batch: &RecordBatch| batch.header().producer.is_some();
        if !groups.iter().any(|group| group.iter().any(has_producer)) {
            return vec![None; groups.len()];
        }
        for group in groups {
            self.prepare_producers(group, now);
        }
        let mut validator = AppendValidator::new(&self.producers, BatchAuthor::Client);
        let mut next = self.log_end;
        groups
            .iter()
            .map(|group| {
                let before = validator.clone();
                for batch in *group {
                    let header = BatchHeader {
                        base_offset: next,
                        ..*batch.header()
                    };
                    let result = read_producer_batch(&header, batch)
                        .map_or(Ok(()), |batch| validator.check(&batch).map(drop));
                    if let Err(error) = result {
                        validator = before;
                        return Some(error);
                    }
                    next = header.next_offset();
                }
                None
            })
            .collect()
    }

    /// Writes an unsynced producer snapshot for the segment that starts at `base`. A full disk only
    /// slows down the next start; any other error fails the directory.
    pub(crate) fn snapshot_producers(&mut self, base: Offset) -> Option<Arc<dyn DiskFile>> {
        let disk = Arc::clone(&self.context().disk);
        let dir = self.dir().to_owned();
        let written = self
            .snapshots
            .write(disk.as_ref(), &dir, &self.producers, base);
        match written {
            Ok(file) => Some(file),
            Err(error) if !is_exhausted(&error) => {
                let health = &self.context().health;
                health.fail("write a producer snapshot in", &dir, &error);
                None
            }
            Err(error) => {
                // Recovery falls back to an earlier snapshot.
                tracing::warn!(
                    dir = %dir.display(),
                    %error,
                    "cannot write a producer snapshot; the next start reads more of the log"
                );
                if let Err(error) = self.snapshots.remove(disk.as_ref(), &dir, base) {
                    self.context()
                        .health
                        .fail("remove a snapshot of", &dir, &error);
                }
                None
            }
        }
    }

    /// Rebuilds the producer state as of log end offset `end`.
    pub(crate) fn producers_before(&mut self, end: Offset) -> Result<ProducerStates, ReadError> {
        if self.producers.is_empty() {
            return Ok(ProducerStates::default());
        }
        let disk = Arc::clone(&self.context().disk);
        let dir = self.dir().to_owned();
        let segments: Vec<_> = {
            let state = self.shared.read();
            let views = state.segments.iter();
            views.map(|view| (view.base, view.bytes)).collect()
        };
        let loaded = self
            .snapshots
            .load(disk.as_ref(), &dir, end)
            .map_err(|source| ReadError::Io {
                path: dir.clone(),
                source,
            })?;
        // Segments before the one with the log start offset were deleted but may partly remain, so
        // a snapshot from before it is stale.
        let first = segments.partition_point(|(base, _)| *base <= self.log_start);
        let first = segments[first.saturating_sub(1)].0;
        let loaded = loaded.filter(|(_, end)| *end >= first);
        let (mut states, from) = loaded.unwrap_or_else(|| (ProducerStates::default(), first));
        // If the index lookup fails, the replay scans the segment from its start.
        let is_inside = from < end && !segments.iter().any(|(base, _)| *base == from);
        let first_batch = match is_inside {
            true => find_batch(&self.shared, from).ok().flatten(),
            false => None,
        };
        let replay = ProducerReplay {
            disk: disk.as_ref(),
            dir: &dir,
            segments: &segments,
            first_batch: first_batch.map(|located| located.positioned),
            verified_from: Offset(i64::MAX),
            gaps_allowed: self.config.compacted,
        };
        replay.run(from, end, &mut states, &mut |_, _| {})?;
        Ok(states)
    }

    /// Returns a snapshot of the producers at the log start offset, for a replica that begins there.
    ///
    /// # Errors
    /// Fails if the snapshot or the batches before that offset cannot be read.
    pub fn export_start_producers(&mut self) -> Result<Vec<u8>, ReadError> {
        Ok(format_snapshot(&self.producers_before(self.log_start)?))
    }

    /// Returns a snapshot of the idempotency keys whose records were deleted, which a new replica cannot
    /// learn from the log. It is empty if there are none, and needs no disk access.
    pub fn export_deleted_keys(&self) -> Vec<u8> {
        let keys = self.producers.keys_before(self.log_start);
        if keys.is_empty() {
            Vec::new()
        } else {
            format_snapshot(&keys)
        }
    }

    /// Durably gives an empty log the producers that another log has exported. Ignores
    /// an invalid snapshot, and a log that has records.
    ///
    /// # Errors
    /// Fails if the snapshot cannot be synced, which takes the directory out of service.
    pub fn import_start_producers(&mut self, snapshot: &[u8]) -> Result<(), DirFailed> {
        let Some(producers) = parse_snapshot(snapshot).filter(|_| self.bytes() == 0) else {
            return Ok(());
        };
        self.producers = producers;
        let Some(file) = self.snapshot_producers(self.log_end) else {
            return self.context().health.check();
        };
        let context = self.context();
        let sync_entry = |()| context.open_dir(self.dir())?.sync();
        match file.sync_data().and_then(sync_entry) {
            Err(error) if !is_exhausted(&error) => {
                Err(context
                    .health
                    .fail("sync a snapshot in", self.dir(), &error))
            }
            _ => Ok(()),
        }
    }

    /// Durably removes the snapshots beyond `end`.
    pub(crate) fn remove_snapshots_beyond(
        &mut self,
        end: Offset,
        dir_handle: &dyn DiskDir,
    ) -> io::Result<()> {
        let disk = Arc::clone(&self.context().disk);
        let dir = self.dir().to_owned();
        if self.snapshots.remove_beyond(disk.as_ref(), &dir, end)? {
            dir_handle.sync()?;
        }
        Ok(())
    }

    /// Expires and backfills producers before client batches are validated.
    pub(crate) fn prepare_producers(&mut self, batches: &[RecordBatch], now: Timestamp) {
        if batches
            .iter()
            .any(|batch| batch.header().producer.is_some())
        {
            self.expire_producers(now);
            self.backfill_producers(batches);
        }
    }

    /// Removes producers that have been inactive for too long.
    pub fn expire_producers(&mut self, now: Timestamp) {
        self.producers
            .expire(now, self.config.producer_id_expiration_ms);
    }
}
