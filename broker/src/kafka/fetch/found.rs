//! [`Found`]: what a partition has for one answer, in as many reads as it takes.
//!
//! One read gives what lies together, of the newest records perhaps one append. A client that is given little asks
//! the sooner again, and a request costs both sides as much, however little it brings.

use bytes::Bytes;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_data_plane::partition::{PartitionError, last_batch};
use trimaran_records::BatchHeader;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::Context;
use crate::routing::Records;

/// What a partition has for one answer.
pub(super) struct Found {
    /// Where the partition stands; its bytes have gone to `batches`.
    pub(super) bounds: Records,
    /// Whole batches, one piece behind the other.
    pub(super) batches: Vec<Bytes>,
}

impl Found {
    pub(super) const NOTHING: Self = Self::without_records(Records {
        bytes: Bytes::new(),
        high_watermark: Offset::ZERO,
        last_stable: Offset::ZERO,
        aborted: Vec::new(),
        log_start: Offset::ZERO,
        leader_epoch: LeaderEpoch(0),
    });

    const fn without_records(bounds: Records) -> Self {
        let batches = Vec::new();
        Self { bounds, batches }
    }

    /// Reads what is there now, as much as `from` asks for.
    pub(super) async fn read(
        context: &Context,
        id: TopicIdPartition,
        from: ReadQuery,
    ) -> Result<Self, PartitionError> {
        let local = context.service.router().local();
        let mut found = Self::without_records(local.read_replica(id, from.clone()).await?);
        found.take_bytes();
        while let Some(next) = found.next(&from) {
            let bytes_max = next.bytes_max;
            match local.read_replica(id, next).await {
                Ok(more) if found.is_joined_by(&more, bytes_max) => found.add(more),
                // Whatever it is, the client hears it when it asks from there on.
                _ => break,
            }
        }
        Ok(found)
    }

    /// The same once there is room for it in `share`. Who waits for that holds no records.
    pub(super) async fn read_when_free(
        context: &Context,
        id: TopicIdPartition,
        from: ReadQuery,
        share: &mut ByteShare,
    ) -> Result<Self, PartitionError> {
        let found = Self::read(context, id, from.clone()).await?;
        let bytes_max = found.bytes();
        if share.grow(bytes_max) {
            return Ok(found);
        }
        drop(found);
        share.grow_when_free(bytes_max).await;
        Self::read(context, id, ReadQuery { bytes_max, ..from }).await
    }

    /// No records, and where the log begins and ends as far as this broker knows, which is what a read tells, too.
    /// An answer may have it of hundreds of partitions, and the controllers may be away.
    pub(super) fn bounds(context: &Context, id: TopicIdPartition) -> Result<Self, PartitionError> {
        let offsets = context.service.router().local().replica_state(id)?.offsets;
        Ok(Self::without_records(Records {
            high_watermark: offsets.high_watermark,
            last_stable: offsets.end_for(Isolation::ReadCommitted),
            log_start: offsets.log_start,
            leader_epoch: offsets.leader_epoch,
            ..Self::NOTHING.bounds
        }))
    }

    pub(super) fn bytes(&self) -> usize {
        self.batches.iter().map(Bytes::len).sum()
    }

    /// The log start, the last stable offset and the high watermark.
    pub(super) const fn offsets(&self) -> [Offset; 3] {
        let bounds = &self.bounds;
        [bounds.log_start, bounds.last_stable, bounds.high_watermark]
    }

    /// How many records there are.
    pub(super) fn count(&self) -> usize {
        let mut count = 0;
        for piece in &self.batches {
            let mut rest: &[u8] = piece;
            while let Ok(header) = BatchHeader::parse(rest) {
                count += header.record_count as usize;
                rest = rest.get(header.total_bytes()..).unwrap_or_default();
            }
        }
        count
    }

    /// Where the records end, if there are any.
    pub(super) fn end(&self) -> Option<Offset> {
        let last = last_batch(self.batches.last()?)?;
        Some(last.next_offset())
    }

    /// Whether its reader may see more than is here.
    pub(super) fn has_more_behind(&self, isolation: Isolation) -> bool {
        self.end().is_some_and(|end| self.has(end, isolation))
    }

    /// Whether its reader may see a record at this offset or behind it.
    pub(super) fn has(&self, offset: Offset, isolation: Isolation) -> bool {
        offset < self.visible_end(isolation)
    }

    /// There is no room for the records.
    pub(super) fn leave_records(&mut self) {
        self.batches = Vec::new();
        self.bounds.aborted = Vec::new();
    }

    const fn visible_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.bounds.high_watermark,
            Isolation::ReadCommitted => self.bounds.last_stable,
        }
    }

    /// Where to read on; `None` where there is nothing, or no room for a batch like the last one.
    fn next(&self, from: &ReadQuery) -> Option<ReadQuery> {
        let last = last_batch(self.batches.last()?)?;
        let bytes_max = from.bytes_max.checked_sub(self.bytes())?;
        let offset = last.next_offset();
        let is_worth_it =
            offset < self.visible_end(from.isolation) && last.total_bytes() <= bytes_max;
        is_worth_it.then_some(ReadQuery {
            offset,
            bytes_max,
            ..*from
        })
    }

    fn is_joined_by(&self, more: &Records, bytes_max: usize) -> bool {
        // The first batch of a read is whole, however large it is.
        (1..=bytes_max).contains(&more.bytes.len()) && more.leader_epoch == self.bounds.leader_epoch
    }

    fn add(&mut self, mut more: Records) {
        let mut aborted = std::mem::take(&mut self.bounds.aborted);
        more.aborted.retain(|it| !aborted.contains(it));
        aborted.append(&mut more.aborted);
        self.bounds = Records { aborted, ..more };
        self.take_bytes();
    }

    fn take_bytes(&mut self) {
        let bytes = std::mem::take(&mut self.bounds.bytes);
        if !bytes.is_empty() {
            self.batches.push(bytes);
        }
    }
}
