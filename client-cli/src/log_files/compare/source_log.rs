//! [`SourceLog`]: the records of the compared log, and the header that identifies their restored copies.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use trimaran_commit_log::{BatchOutcome, SetAsideLog};
use trimaran_records::{DecompressLimits, Record, RecordBatch, decompress};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use crate::failure::{Failure, Result};
use crate::log_files::read_error;
use crate::partition_reader::ReadRecord;

/// The last header of a restored record. Its value is `TOPIC_ID:PARTITION:LEADER_EPOCH:OFFSET`, which is
/// the same in every replica of the original record.
pub(super) const ORIGIN_HEADER: &str = "trimaran-origin";

/// A record of the compared log.
#[derive(Debug, Clone)]
pub(super) struct LocalRecord {
    pub(super) offset: Offset,
    pub(super) epoch: LeaderEpoch,
    pub(super) outcome: BatchOutcome,
    pub(super) record: Record,
}

impl LocalRecord {
    /// Returns the headers as the HTTP API represents them.
    pub(super) fn headers(&self) -> impl Iterator<Item = (String, Option<&[u8]>)> {
        self.record.headers.iter().map(|header| {
            let name = String::from_utf8_lossy(&header.key).into_owned();
            (name, header.value.as_deref())
        })
    }

    /// Returns whether `other` has the same timestamp, key, value and headers.
    pub(super) fn has_content_of(&self, other: &ReadRecord) -> bool {
        let headers = other.headers.iter();
        let headers = headers.map(|(name, value)| (name.clone(), value.as_deref()));
        self.record.timestamp == other.timestamp
            && self.record.key.as_deref() == other.key.as_deref()
            && self.record.value.as_deref() == other.value.as_deref()
            && self.headers().eq(headers)
    }

    pub(super) fn key(&self) -> Option<&Bytes> {
        self.record.key.as_ref()
    }

    /// Returns the value of [`ORIGIN_HEADER`].
    pub(super) fn origin(&self, prefix: &str) -> String {
        format!("{prefix}{}:{}", self.epoch, self.offset)
    }
}

/// Returns the offset and the epoch of the original, if `record` was restored from a log with this prefix.
pub(super) fn original_of(record: &ReadRecord, prefix: &str) -> Option<(Offset, LeaderEpoch)> {
    let (_, value) = record.headers.last().filter(|it| it.0 == ORIGIN_HEADER)?;
    let value = std::str::from_utf8(value.as_deref()?).ok()?;
    let (epoch, offset) = value.strip_prefix(prefix)?.split_once(':')?;
    Some((
        Offset(offset.parse().ok()?),
        LeaderEpoch(epoch.parse().ok()?),
    ))
}

/// The compared log, which is read record by record.
#[derive(Debug)]
pub(super) struct SourceLog {
    /// The offset from which the log had records before any compaction.
    pub(super) start: Option<Offset>,
    log: SetAsideLog,
    pub(super) path: PathBuf,
    pub(super) topic_id: Option<TopicId>,
    partition: PartitionIndex,
    batches: VecDeque<(RecordBatch, BatchOutcome)>,
    records: VecDeque<LocalRecord>,
    /// The size of the batches since the last rewind that have valid checksums but cannot be decoded.
    undecodable_bytes: u64,
}

impl SourceLog {
    pub(super) fn new(log: SetAsideLog, path: &Path, partition: PartitionIndex) -> Self {
        Self {
            start: log.start(),
            topic_id: log.topic_id(),
            log,
            path: path.to_owned(),
            partition,
            batches: VecDeque::new(),
            records: VecDeque::new(),
            undecodable_bytes: 0,
        }
    }

    /// Returns the part of [`ORIGIN_HEADER`] that all records of the log share.
    pub(super) fn origin_prefix(&self) -> String {
        let topic_id = self.topic_id.map(|id| id.to_string());
        format!("{}:{}:", topic_id.unwrap_or_default(), self.partition)
    }

    /// Returns the bytes whose records cannot be read. The log must have been read to its end.
    pub(super) fn unreadable_bytes(&self) -> u64 {
        self.log.damaged_bytes() + self.undecodable_bytes
    }

    pub(super) fn rewind(&mut self) {
        self.log.rewind();
        self.batches.clear();
        self.records.clear();
        self.undecodable_bytes = 0;
    }

    /// Returns the first offset and the oldest timestamp, or `None` if the log has no records.
    pub(super) fn first_and_oldest(&mut self) -> Result<Option<(Offset, Timestamp)>> {
        self.rewind();
        let mut found = None;
        while let Some(local) = self.next_record()? {
            let (_, oldest) = found.get_or_insert((local.offset, local.record.timestamp));
            *oldest = local.record.timestamp.min(*oldest);
        }
        Ok(found)
    }

    pub(super) fn next_record(&mut self) -> Result<Option<LocalRecord>> {
        while self.records.is_empty() {
            if self.batches.is_empty() {
                let read = self.log.read();
                self.batches = read.map_err(|error| self.failure(&error))?.into();
            }
            let Some((batch, outcome)) = self.batches.pop_front() else {
                return Ok(None);
            };
            match decode(&batch, outcome) {
                Some(records) => self.records = records,
                None => self.undecodable_bytes += batch.bytes().len() as u64,
            }
        }
        Ok(self.records.pop_front())
    }

    fn failure(&self, error: &std::io::Error) -> Failure {
        read_error(&self.path, error)
    }
}

fn decode(batch: &RecordBatch, outcome: BatchOutcome) -> Option<VecDeque<LocalRecord>> {
    let epoch = batch.header().leader_epoch.unwrap_or(LeaderEpoch::FIRST);
    let plain = decompress(batch, &DecompressLimits::default()).ok()?;
    let records = plain.records().map(|record| {
        record.ok().map(|record| LocalRecord {
            offset: record.offset,
            epoch,
            outcome,
            record,
        })
    });
    records.collect()
}
