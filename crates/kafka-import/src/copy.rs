//! [`LogCopier`]: appends the batches of one Kafka log to a new log, as a follower would.
//!
//! The batches keep their bytes. The new log derives its indexes, leader epochs, producer state and
//! aborted transactions from them, so none of Kafka's derived files is trusted.

use std::sync::{Arc, mpsc};

use trimaran_commit_log::{Flusher, Log, LogConfig, LogDir};
use trimaran_records::{Attributes, BatchHeader, RecordBatch, TimestampType, stamp_in_place};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::error::{ImportError, Result};
use crate::internal_topics::InternalPartition;
use crate::source::{BatchReader, SourceLog};

/// The number of bytes that are appended at once.
const APPEND_BYTES: usize = 1024 * 1024;
/// The bounds of `segment.bytes` in a [`LogConfig`].
const SEGMENT_BYTES_MIN: u64 = 1024;
const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;
/// The longest gap without a placeholder batch. A segment starts at the end of the previous one, and its
/// index holds offsets only up to 2^31 beyond that.
const GAP_MAX: u32 = 1 << 30;

/// The result of copying one log.
#[derive(Debug)]
pub(crate) struct CopiedLog {
    pub(crate) end: Offset,
    pub(crate) latest_epoch: LeaderEpoch,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    pub(crate) torn_bytes: u64,
    /// The first offset of the earliest open transaction.
    pub(crate) first_unstable_offset: Option<Offset>,
}

pub(crate) struct LogCopier<'a> {
    source: &'a SourceLog,
    log: Log,
    flusher: Flusher,
    /// The batches that have not been appended yet. `copied` includes them.
    pending: Vec<u8>,
    copied: CopiedLog,
}

impl<'a> LogCopier<'a> {
    pub(crate) fn open(log_dir: &LogDir, source: &'a SourceLog) -> Result<Self> {
        let path = log_dir.partition_dir(&source.partition);
        let params = log_dir.open_params(&source.partition, source.topic_id);
        let opened = Log::open(
            log_dir.context(),
            &path,
            log_config(SEGMENT_BYTES_MAX),
            params,
        );
        let (mut log, _) = opened.map_err(ImportError::write(&path))?;
        if source.start > Offset::ZERO {
            let started = log.truncate_fully_and_start_at(source.start);
            started.map_err(ImportError::write(&path))?;
        }
        Ok(Self {
            source,
            log,
            flusher: Flusher::without_threads(Arc::clone(&log_dir.context().health)),
            pending: Vec::new(),
            copied: CopiedLog {
                end: source.start,
                latest_epoch: LeaderEpoch::FIRST,
                records: 0,
                bytes: 0,
                torn_bytes: 0,
                first_unstable_offset: None,
            },
        })
    }

    /// Copies and syncs the log. `on_read` receives the number of source bytes since its last call.
    pub(crate) fn run(
        mut self,
        mut internal: Option<&mut InternalPartition>,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<CopiedLog> {
        let source = self.source;
        let mut reader = BatchReader::new(&source.segments, source.start, source.tail_rule);
        let (mut current_segment, mut read_bytes, mut reported_bytes) = (None, 0, 0);
        while let Some((mut batch, segment)) = reader.next_batch()? {
            read_bytes += batch.bytes().len() as u64;
            if let Some(internal) = &mut internal {
                let filtered = internal.filter(batch);
                batch = filtered.map_err(|error| ImportError::damaged(&source.path, error))?;
            }
            let base = batch.header().base_offset;
            if base.distance_from(self.copied.end) > i64::from(GAP_MAX) {
                self.fill_gap(base)?;
            }
            // Retention deletes whole segments, so the new log rolls where Kafka's did.
            if current_segment.replace(segment) == Some(segment) {
                self.push(&batch)?;
            } else {
                self.append(SEGMENT_BYTES_MAX)?;
                self.push(&batch)?;
                self.append(SEGMENT_BYTES_MIN)?;
            }
            if self.pending.is_empty() || self.pending.len() >= APPEND_BYTES {
                self.append(SEGMENT_BYTES_MAX)?;
                on_read(read_bytes - std::mem::replace(&mut reported_bytes, read_bytes));
            }
        }
        let (end, synced) = (reader.end().max(source.start), source.recovery_point);
        if end < synced {
            let cause = format!("the log ends at offset {end}, but had reached offset {synced}");
            return Err(ImportError::damaged(&source.path, cause));
        }
        // Compaction may have removed the last records, whose offsets must not be used again.
        self.fill_gap(end)?;
        self.append(SEGMENT_BYTES_MAX)?;
        on_read(source.bytes() - reported_bytes);
        self.copied.torn_bytes = reader.torn_bytes();
        self.copied.first_unstable_offset = self.log.first_unstable_offset();
        let path = self.log.dir().to_owned();
        self.log.close().map_err(ImportError::write(&path))?;
        Ok(self.copied)
    }

    /// Adds a batch to the pending ones. Old releases of Kafka wrote no leader epoch or a falling one, which
    /// a log rejects; the checksum does not cover that field.
    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let (header, copied) = (batch.header(), &mut self.copied);
        if !header.is_dense() {
            self.log
                .allow_gaps()
                .map_err(ImportError::write(self.log.dir()))?;
        }
        let epoch = header.leader_epoch.unwrap_or(LeaderEpoch::FIRST);
        copied.latest_epoch = copied.latest_epoch.max(epoch);
        copied.end = header.next_offset();
        copied.bytes += batch.bytes().len() as u64;
        if !header.attributes.is_control() {
            copied.records += u64::from(header.record_count);
        }
        let position = self.pending.len();
        self.pending.extend_from_slice(batch.bytes());
        stamp_in_place(
            &mut self.pending[position..],
            header.base_offset,
            copied.latest_epoch,
        );
        Ok(())
    }

    /// Covers the offsets before `end` with empty batches, like those that compaction leaves.
    fn fill_gap(&mut self, end: Offset) -> Result<()> {
        while self.copied.end < end {
            let length = u32::try_from(end.distance_from(self.copied.end));
            let header = BatchHeader {
                base_offset: self.copied.end,
                batch_length: 0,
                leader_epoch: None,
                crc: 0,
                attributes: Attributes::plain(TimestampType::CreateTime),
                last_offset_delta: length.unwrap_or(GAP_MAX).min(GAP_MAX) - 1,
                base_timestamp: Timestamp(-1),
                max_timestamp: Timestamp(-1),
                producer: None,
                record_count: 0,
            };
            let batch = RecordBatch::assemble(&header, &[]);
            self.push(&batch.map_err(ImportError::write(self.log.dir()))?)?;
        }
        Ok(())
    }

    /// Appends the pending batches, and rolls a segment that would exceed `segment_bytes`.
    fn append(&mut self, segment_bytes: u64) -> Result<()> {
        let (log, batches) = (&mut self.log, std::mem::take(&mut self.pending));
        let path = log.dir().to_owned();
        log.set_config(log_config(segment_bytes))
            .map_err(ImportError::write(&path))?;
        let appended = log.append_as_follower(batches.into(), crate::now());
        log.on_high_watermark(appended.map_err(ImportError::write(&path))?.end);
        if log.is_flush_due()
            && let Some(request) = log.begin_flush()
        {
            let (token, (sender, result)) = (request.token(), mpsc::channel());
            self.flusher
                .submit(request, Box::new(move |it| drop(sender.send(it))));
            self.flusher.run_pending();
            let flushed = result.try_recv().map_err(ImportError::write(&path))?;
            flushed.map_err(ImportError::write(&path))?;
            log.flushed(&token);
        }
        Ok(())
    }
}

fn log_config(segment_bytes: u64) -> LogConfig {
    LogConfig {
        segment_bytes,
        segment_ms: u64::MAX,
        flush_messages: u64::MAX,
        tail_bytes_max: 0,
        preallocate: false,
        ..LogConfig::default()
    }
}
