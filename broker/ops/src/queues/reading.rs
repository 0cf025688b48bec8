//! Reads the batches that contain leased offsets.
//!
//! The coordinator leases offsets without knowing the log. Some have no record for a worker:
//! transaction markers, aborted records, and records that compaction or retention has removed. The
//! reader reports those, and any that it did not read.

use std::collections::VecDeque;
use std::time::Duration;

use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_coordinator::{Disposition, Lease, OffsetRange};
use trimaran_records::{DecompressLimits, FilteredBatch, Record, RecordBatch, decompress, split};
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::QueueOps;
use crate::aborted_batches::AbortedBatches;
use crate::records::PartitionRecords;
use crate::{OpError, OpResult, Reason};

/// The assumed size of a record before the first read, in bytes.
const FIRST_BYTES_PER_RECORD: usize = 128;
const READ_BYTES_MIN: usize = 1024;
/// The size of a read that looks for the end of a gap.
const GAP_READ_BYTES: usize = 1024 * 1024;
/// How many bytes of decompressed batches a task holds at once, apart from the last batch.
pub(super) const DECODED_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The most reads that follow a gap beyond the leased offsets.
const GAP_READS_MAX: usize = 16;
/// How long a read continues once it has a record. Many small objects in a bucket could otherwise take longer than the
/// worker waits, so that its leases expire at every delivery.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

/// A smaller batch is sent whole, even if most of it is not leased.
const TRIMMED_BYTES_MIN: usize = 64 * 1024;

/// What the coordinator must learn about leased offsets of a partition that a worker does not receive.
pub(super) type Corrections = (TopicIdPartition, Vec<(OffsetRange, Disposition)>);

/// The records of one partition that a worker has leased.
#[derive(Debug)]
pub(super) struct LeasedBatches {
    /// The partition.
    pub partition: TopicIdPartition,
    /// Whole batches in offset order. They may also contain records outside `leases`.
    pub batches: Vec<RecordBatch>,
    /// The leased offsets that lie within those batches, in order.
    pub leases: Vec<Lease>,
    /// What the coordinator must learn about the other leased offsets.
    pub(super) corrections: Vec<(OffsetRange, Disposition)>,
    /// Why some leased offsets could not be read.
    pub error: Option<OpError>,
}

impl LeasedBatches {
    /// Returns the number of leased offsets.
    pub(super) fn leased_count(&self) -> usize {
        usize::try_from(self.leases.iter().map(|it| it.range.count()).sum::<u64>())
            .unwrap_or(usize::MAX)
    }

    /// Returns the stored size of the batches, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.batches.iter().map(|it| it.bytes().len()).sum()
    }

    /// Returns the lease that contains `offset`.
    pub(super) fn lease_at(&self, offset: Offset) -> Option<&Lease> {
        let index = self.leases.partition_point(|it| it.range.end <= offset);
        self.leases.get(index).filter(|it| it.range.first <= offset)
    }

    /// Returns the leased offsets within `extent`.
    pub(super) fn leases_within(&self, extent: OffsetRange) -> impl Iterator<Item = OffsetRange> {
        let index = self
            .leases
            .partition_point(|it| it.range.end <= extent.first);
        let ranges = self.leases.iter().skip(index).map(|it| it.range);
        let ranges = ranges.take_while(move |it| it.first < extent.end);
        ranges.map(move |it| OffsetRange::new(it.first.max(extent.first), it.end.min(extent.end)))
    }

    /// Returns the corrections that give all of `leases` back.
    pub(super) fn all_unsent(&self) -> Corrections {
        let ranges = self.leases.iter().map(|it| (it.range, Disposition::Unsent));
        (self.partition, ranges.collect())
    }

    /// Decodes the leased records, except those of undecodable batches. Once `bytes_left` of decoded
    /// batches are used up, it moves the remaining leases to `corrections`.
    pub(super) fn decode(&mut self, bytes_left: &mut usize) -> Vec<Record> {
        let mut records = Vec::new();
        for batch in std::mem::take(&mut self.batches) {
            if *bytes_left == 0 {
                self.return_from(batch.header().base_offset);
                break;
            }
            if let Ok(plain) = decompress(&batch, &DecompressLimits::default()) {
                *bytes_left = bytes_left.saturating_sub(plain.bytes().len());
                let decoded = plain.records().map_while(Result::ok);
                records.extend(decoded.filter(|it| self.lease_at(it.offset).is_some()));
            }
        }
        records
    }

    fn return_from(&mut self, first: Offset) {
        let unsent = self.leases_within(OffsetRange::new(first, Offset(i64::MAX)));
        let unsent: Vec<_> = unsent.map(|it| (it, Disposition::Unsent)).collect();
        self.corrections.extend(unsent);
        self.leases.retain_mut(|lease| {
            lease.range.end = lease.range.end.min(first);
            lease.range.count() > 0
        });
    }
}

/// The limits of reading one partition's leases.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadLimits {
    pub(super) isolation: Isolation,
    /// The read stops once it has this many bytes, but always reads whole batches.
    pub(super) bytes_max: usize,
    pub(super) timeout: Duration,
}

/// Sorts leased offsets into those with a batch and those without, as the log is read in order.
#[derive(Debug)]
struct LeaseScan {
    result: LeasedBatches,
    pending: VecDeque<Lease>,
    /// The offset after the last batch that was read.
    position: Offset,
    /// The start of the gap that ends at `position`, if it contains leased offsets.
    gap_start: Option<Offset>,
}

impl LeaseScan {
    /// Removes and returns the pending offsets before `end`.
    fn take_before(&mut self, end: Offset) -> Vec<Lease> {
        let mut taken = Vec::new();
        while let Some(lease) = self.pending.front_mut().filter(|it| it.range.first < end) {
            let range = OffsetRange::new(lease.range.first, lease.range.end.min(end));
            taken.push(Lease { range, ..*lease });
            lease.range.first = range.end;
            if lease.range.count() == 0 {
                self.pending.pop_front();
            }
        }
        taken
    }

    /// Records that there is nothing to deliver from `position` up to `end`.
    fn skip_to(&mut self, end: Offset) {
        if !self.take_before(end).is_empty() {
            self.gap_start.get_or_insert(self.position);
        }
        self.position = self.position.max(end);
    }

    fn close_gap(&mut self) {
        if let Some(first) = self.gap_start.take() {
            let gap = OffsetRange::new(first, self.position);
            self.result.corrections.push((gap, Disposition::Missing));
        }
    }

    fn expire_before(&mut self, log_start: Offset) {
        self.close_gap();
        self.take_before(log_start);
        let expired = OffsetRange::new(Offset::ZERO, log_start);
        self.result
            .corrections
            .push((expired, Disposition::Expired));
    }

    /// Adds the batches of a read that started at `position`, and returns the size of those it keeps.
    fn add(&mut self, read: PartitionRecords, readable_end: Offset) -> OpResult<usize> {
        if read.bytes.is_empty() {
            // Compaction has removed all remaining records.
            self.skip_to(readable_end);
        }
        let (aborted, mut kept_bytes) = (AbortedBatches::new(&read.aborted), 0);
        for batch in split(read.bytes) {
            let batch = batch.map_err(|error| {
                let message = format!("the log is damaged at offset {}: {error}", self.position);
                OpError::new(KafkaError::CorruptMessage, message).with_reason(Reason::CorruptLog)
            })?;
            let header = *batch.header();
            if header.attributes.is_control()
                || header.record_count == 0
                || aborted.contains(&header)
            {
                self.skip_to(header.next_offset());
                continue;
            }
            self.skip_to(header.base_offset);
            self.close_gap();
            self.position = header.next_offset().min(readable_end);
            let leases = self.take_before(self.position);
            if !leases.is_empty() {
                kept_bytes += batch.bytes().len();
                self.result.batches.push(batch);
                leases.into_iter().for_each(|lease| self.keep(lease));
            }
            if self.pending.is_empty() {
                break;
            }
        }
        Ok(kept_bytes)
    }

    fn keep(&mut self, lease: Lease) {
        match self.result.leases.last_mut() {
            Some(last)
                if (last.range.end, last.delivery_count)
                    == (lease.range.first, lease.delivery_count) =>
            {
                last.range.end = lease.range.end;
            }
            _ => self.result.leases.push(lease),
        }
    }

    fn finish(mut self) -> LeasedBatches {
        self.close_gap();
        let unsent = self
            .pending
            .iter()
            .map(|it| (it.range, Disposition::Unsent));
        self.result.corrections.extend(unsent);
        self.result
    }
}

/// Returns a batch with only the records at `leased`, if that is smaller than `batch`.
fn trim(batch: &RecordBatch, leased: &[OffsetRange]) -> Option<RecordBatch> {
    let mut trimmed = FilteredBatch::new(batch.header());
    for record in decompress(batch, &DecompressLimits::default())
        .ok()?
        .views()
    {
        let record = record.ok()?;
        let Some(range) = leased.get(leased.partition_point(|it| it.end <= record.offset)) else {
            break;
        };
        if range.first <= record.offset {
            trimmed.push(&record);
        }
        if trimmed.records().len() >= batch.bytes().len() / 2 {
            return None;
        }
    }
    trimmed.build().ok()
}

impl QueueOps {
    /// Removes other workers' records from large batches, which would otherwise be sent once for each lease.
    pub(super) async fn trim_batches(&self, read: &mut LeasedBatches) {
        for mut batch in std::mem::take(&mut read.batches) {
            let extent = OffsetRange::new(batch.header().base_offset, batch.header().next_offset());
            let leased: Vec<_> = read.leases_within(extent).collect();
            if batch.bytes().len() >= TRIMMED_BYTES_MIN
                && leased.iter().map(|it| it.count()).sum::<u64>() < extent.count() / 2
            {
                let whole = batch.clone();
                let trimmed = self
                    .codecs
                    .run(usize::MAX, move || trim(&whole, &leased))
                    .await;
                batch = trimmed.ok().flatten().unwrap_or(batch);
            }
            read.batches.push(batch);
        }
    }

    /// Reads the batches of `leases`, which belong to `partition` and are in offset order.
    pub(super) async fn read_leases(
        &self,
        partition: TopicIdPartition,
        leases: Vec<Lease>,
        limits: ReadLimits,
    ) -> LeasedBatches {
        let mut scan = LeaseScan {
            result: LeasedBatches {
                partition,
                batches: Vec::new(),
                leases: Vec::new(),
                corrections: Vec::new(),
                error: None,
            },
            pending: leases.into(),
            position: Offset::ZERO,
            gap_start: None,
        };
        let scanning = self.scan_leases(&mut scan, limits.isolation, limits.bytes_max);
        let result = tokio::time::timeout(limits.timeout, scanning).await;
        scan.result.error = result.ok().and_then(Result::err);
        scan.finish()
    }

    async fn scan_leases(
        &self,
        scan: &mut LeaseScan,
        isolation: Isolation,
        mut bytes_left: usize,
    ) -> OpResult<()> {
        let partition = scan.result.partition;
        let (mut bytes_per_record, mut gap_reads) = (FIRST_BYTES_PER_RECORD, 0);
        let started = tokio::time::Instant::now();
        while bytes_left > 0 && (scan.result.leases.is_empty() || started.elapsed() < READ_TIME_MAX)
        {
            let bytes_max = if let Some(next) = scan.pending.front().map(|it| it.range) {
                if next.first != scan.position {
                    scan.close_gap();
                    scan.position = next.first;
                }
                let count = usize::try_from(next.count()).unwrap_or(usize::MAX);
                let bytes = count.saturating_mul(bytes_per_record);
                bytes.max(READ_BYTES_MIN).min(bytes_left)
            } else if scan.gap_start.is_some() && gap_reads < GAP_READS_MAX {
                // Otherwise a long gap would take one request to the coordinator for each lease.
                gap_reads += 1;
                (READ_BYTES_MIN << gap_reads).min(GAP_READ_BYTES)
            } else {
                break;
            };
            let offset = scan.position;
            let query = ReadQuery {
                offset,
                bytes_max,
                bytes_min: 1,
                wait_ms: 0,
                isolation,
            };
            let read = match self.router.read(partition, query).await {
                Ok(read) => read,
                Err(error) if error.kafka_error() == KafkaError::OffsetOutOfRange => {
                    let log_start = self.router.log_start(partition).await?;
                    if log_start <= offset {
                        return Err(OpError::from(error).with_retriable(true));
                    }
                    scan.expire_before(log_start);
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let (read_bytes, readable_end) = (read.bytes.len(), readable_end(&read, isolation));
            if readable_end <= offset {
                // The end of a gap, or a new leader whose high watermark has not caught up yet.
                break;
            }
            bytes_left = bytes_left.saturating_sub(scan.add(read, readable_end)?);
            let offsets =
                usize::try_from(scan.position.distance_from(offset)).unwrap_or(usize::MAX);
            bytes_per_record = read_bytes.div_ceil(offsets.max(1));
        }
        Ok(())
    }
}

/// Returns the end of the records that a reader with this isolation level may see.
const fn readable_end(read: &PartitionRecords, isolation: Isolation) -> Offset {
    match isolation {
        Isolation::ReadUncommitted => read.high_watermark,
        Isolation::ReadCommitted => read.last_stable,
    }
}
