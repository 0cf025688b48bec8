//! [`FetchedPartition`]: one partition's data for a fetch, collected from as many reads as necessary.
//!
//! One read returns only contiguous bytes, which for the newest records may be a single append.
//! Combining reads matters because small responses make the client fetch more often, and each
//! request has a fixed cost for both sides.

use bytes::Bytes;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_commit_log::FileRange;
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_data_plane::partition::{PartitionError, last_batch};
use trimaran_records::BatchHeader;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::unless_stalled;
use crate::records::{PartitionRecords, RecordOps};

/// How the records of a fetch may reach the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// All records are read into memory.
    Copy,
    /// Verified records may be sent from their file.
    ZeroCopy,
}

/// One partition's data for a fetch.
#[derive(Debug)]
pub struct FetchedPartition {
    /// The partition's offsets, leader epoch and aborted transactions. The record bytes have been
    /// moved to `batches`.
    pub bounds: PartitionRecords,
    /// Consecutive buffers, each containing whole batches.
    pub batches: Vec<Bytes>,
    /// Set instead of `batches` if the records are to be sent from their file.
    pub file_range: Option<Box<FileRange>>,
}

impl FetchedPartition {
    pub(super) const EMPTY: Self = Self::without_records(PartitionRecords {
        bytes: Bytes::new(),
        high_watermark: Offset::ZERO,
        last_stable: Offset::ZERO,
        aborted: Vec::new(),
        log_start: Offset::ZERO,
        lost_from: None,
        leader_epoch: LeaderEpoch(0),
    });

    const fn without_records(bounds: PartitionRecords) -> Self {
        Self {
            bounds,
            batches: Vec::new(),
            file_range: None,
        }
    }

    /// Reads the records that are available now, up to the limit in `query`.
    pub(super) async fn read(
        ops: &RecordOps,
        id: TopicIdPartition,
        query: ReadQuery,
        delivery: Delivery,
    ) -> Result<Self, PartitionError> {
        let local = &ops.replicas;
        if delivery == Delivery::ZeroCopy
            && let Some((bounds, range)) = local.get(id).and_then(|it| it.locate_verified(&query))
        {
            let file_range = Some(Box::new(range));
            return Ok(Self {
                file_range,
                ..Self::without_records(bounds)
            });
        }
        let mut fetched = Self::without_records(local.read_replica(id, &query).await?);
        fetched.take_bytes();
        while let Some(next) = fetched.next_query(&query) {
            let bytes_max = next.bytes_max;
            // The caller abandons a read that stalls, which would also discard the earlier records.
            match unless_stalled(ops, id, query.offset, local.read_replica(id, &next)).await {
                Some(Ok(more)) if fetched.can_append(&more, bytes_max) => fetched.append(more),
                // If this read failed, the client gets the error when it fetches from that offset.
                _ => break,
            }
        }
        Ok(fetched)
    }

    /// Reads the available records and charges their size to `share`. If the budget is exhausted,
    /// drops the records, waits for memory and reads again, so that a waiting fetch holds no
    /// records.
    pub(super) async fn read_within_budget(
        ops: &RecordOps,
        id: TopicIdPartition,
        query: ReadQuery,
        delivery: Delivery,
        share: &mut ByteShare,
    ) -> Result<Self, PartitionError> {
        let fetched = Self::read(ops, id, query.clone(), delivery).await?;
        let bytes_max = fetched.bytes();
        if share.grow(bytes_max) {
            return Ok(fetched);
        }
        drop(fetched);
        share.grow_when_free(bytes_max).await;
        Self::read(ops, id, ReadQuery { bytes_max, ..query }, delivery).await
    }

    /// Returns this broker's local view of the partition's offsets, as a read would, but no
    /// records. It does not contact the controllers, because a response may cover hundreds of
    /// partitions and the controllers may be unavailable.
    pub(super) fn offsets_only(
        ops: &RecordOps,
        id: TopicIdPartition,
    ) -> Result<Self, PartitionError> {
        let offsets = ops.replicas.replica_state(id)?.offsets;
        let incomplete = offsets.lacks_start.then(|| ops.replicas.get(id)).flatten();
        Ok(Self::without_records(PartitionRecords {
            high_watermark: offsets.high_watermark,
            last_stable: offsets.end_for(Isolation::ReadCommitted),
            log_start: offsets.log_start,
            lost_from: incomplete.and_then(|handle| handle.status().lost_from),
            leader_epoch: offsets.leader_epoch,
            ..Self::EMPTY.bounds
        }))
    }

    pub(super) fn bytes(&self) -> usize {
        match &self.file_range {
            Some(range) => range.bytes(),
            None => self.batches.iter().map(Bytes::len).sum(),
        }
    }

    /// Returns the log start offset, the last stable offset and the high watermark.
    pub(super) const fn offsets(&self) -> [Offset; 3] {
        let bounds = &self.bounds;
        [bounds.log_start, bounds.last_stable, bounds.high_watermark]
    }

    /// Returns the number of records in the batches.
    pub(super) fn record_count(&self) -> usize {
        if let Some(offsets) = self.file_range.as_ref().map(|range| range.offsets()) {
            return usize::try_from(offsets.end.distance_from(offsets.start)).unwrap_or(0);
        }
        let mut count = 0;
        for buffer in &self.batches {
            let mut rest: &[u8] = buffer;
            while let Ok(header) = BatchHeader::parse(rest) {
                count += header.record_count as usize;
                rest = rest.get(header.total_bytes()..).unwrap_or_default();
            }
        }
        count
    }

    /// Returns the offset after the last record, or `None` if there are no records.
    pub(super) fn end(&self) -> Option<Offset> {
        if let Some(range) = &self.file_range {
            return Some(range.offsets().end);
        }
        let last = last_batch(self.batches.last()?)?;
        Some(last.next_offset())
    }

    /// Returns whether more records are visible after the fetched ones.
    pub(super) fn has_more_records(&self, isolation: Isolation) -> bool {
        self.end()
            .is_some_and(|end| self.is_visible(end, isolation))
    }

    /// Returns whether `offset` is below the end that is visible at this isolation level.
    pub(super) fn is_visible(&self, offset: Offset, isolation: Isolation) -> bool {
        offset < self.visible_end(isolation)
    }

    /// Drops the records when they do not fit, and keeps the offsets.
    pub(super) fn discard_records(&mut self) {
        self.batches = Vec::new();
        self.file_range = None;
        self.bounds.aborted = Vec::new();
    }

    pub(super) const fn visible_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.bounds.high_watermark,
            Isolation::ReadCommitted => self.bounds.last_stable,
        }
    }

    /// Returns the query for the next read, or `None` if no more records are visible or another
    /// batch of the same size as the last would not fit.
    fn next_query(&self, query: &ReadQuery) -> Option<ReadQuery> {
        let last = last_batch(self.batches.last()?)?;
        let bytes_max = query.bytes_max.checked_sub(self.bytes())?;
        let offset = last.next_offset();
        let is_worth_it =
            offset < self.visible_end(query.isolation) && last.total_bytes() <= bytes_max;
        is_worth_it.then_some(ReadQuery {
            offset,
            bytes_max,
            ..*query
        })
    }

    fn can_append(&self, more: &PartitionRecords, bytes_max: usize) -> bool {
        // A read always returns its first batch in full, even if that exceeds the limit.
        (1..=bytes_max).contains(&more.bytes.len()) && more.leader_epoch == self.bounds.leader_epoch
    }

    fn append(&mut self, mut more: PartitionRecords) {
        let mut aborted = std::mem::take(&mut self.bounds.aborted);
        more.aborted.retain(|it| !aborted.contains(it));
        aborted.append(&mut more.aborted);
        self.bounds = PartitionRecords { aborted, ..more };
        self.take_bytes();
    }

    fn take_bytes(&mut self) {
        let bytes = std::mem::take(&mut self.bounds.bytes);
        if !bytes.is_empty() {
            self.batches.push(bytes);
        }
    }
}
