//! Appends as a leader, which assigns offsets, and as a follower or a mirror, which preserve them.
//!
//! All batches of an append are written with one call per segment. Readers see them only after all
//! are written, and a failed write is rolled back.

use bytes::{Bytes, BytesMut};
use trimaran_records::{
    BatchError, BatchHeader, RecordBatch, TimestampType, split, stamp_in_place,
};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::disk::DirFailed;
use crate::log::Log;
use crate::log::TruncateError;
use crate::log::open::replay::read_producer_batch;
use crate::log::write::run::{Run, RunPlanner};
use crate::segment::damage::{Damage, epoch_text};
use crate::segment::producers::{
    AppendDecision, AppendValidator, BatchAuthor, ProducerBatch, ProducerStateError,
};
use crate::segment::scan::check_order;

/// The result of an append.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendInfo {
    /// The offset of the first record, which for a duplicate is its original offset. The log end
    /// offset if there were no batches.
    pub base_offset: Offset,
    /// The log end offset after the append.
    pub end: Offset,
    /// The result for each batch, in order.
    pub batches: Vec<AppendedBatch>,
    /// Bytes written.
    pub bytes: u64,
    /// Those bytes, if one segment has received them all.
    pub written: Option<Bytes>,
}

/// The offsets of one appended batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedBatch {
    /// Offset of its first record.
    pub base: Offset,
    /// Offset of its last record.
    pub last: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: Timestamp,
    /// Whether the batch was a duplicate and was not written again. The original is not necessarily
    /// durable yet.
    pub is_duplicate: bool,
}

impl AppendedBatch {
    const fn from_header(header: &BatchHeader) -> Self {
        Self {
            base: header.base_offset,
            last: header.last_offset(),
            max_timestamp: header.max_timestamp,
            is_duplicate: false,
        }
    }
}

/// Why nothing was appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The directory is out of service, possibly because of this append.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// Disk space or file descriptors are exhausted. The log is unchanged, and a retry may succeed.
    #[error("no free space is left for {bytes} bytes in {}: {cause}", dir.display())]
    NoSpace {
        /// The log's directory.
        dir: std::path::PathBuf,
        /// The size of the append.
        bytes: usize,
        /// Whether the disk or a quota is full, which affects the directory's other logs too.
        disk_is_full: bool,
        /// The I/O error.
        cause: String,
    },
    /// The leader's epoch is not the one that was assigned last.
    #[error("cannot append in leader epoch {epoch}: the log has {}", epoch_text(*latest))]
    WrongEpoch {
        /// The caller's epoch.
        epoch: LeaderEpoch,
        /// The log's latest epoch.
        latest: Option<LeaderEpoch>,
    },
    /// The batch is larger than `max.message.bytes` or the segment size.
    #[error("batch has {bytes} bytes, the limit is {bytes_max}")]
    BatchTooLarge {
        /// The size of the batch.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The batch violates its producer's state.
    #[error("batch {number} was rejected: {cause}")]
    Producer {
        /// The zero-based index of the batch in the append.
        number: usize,
        /// The rule that it breaks.
        cause: ProducerStateError,
    },
    /// The batch is invalid, or does not follow the log's last batch.
    #[error("batch {number} cannot be appended: {cause}")]
    Invalid {
        /// The zero-based index of the batch in the append.
        number: usize,
        /// The problem with the batch.
        cause: Damage,
    },
}

impl Log {
    /// Appends client batches in order under `epoch`. `now` is the wall clock, used for segment
    /// age, producer expiry and, depending on [`LogConfig::timestamp_type`], record timestamps.
    ///
    /// A duplicate of one of a producer's last five batches is not written again, and its original
    /// offsets are returned (invariant P-ONCE). The caller must still wait for those offsets before
    /// acknowledging it, because the original may not be durable yet.
    ///
    /// [`LogConfig::timestamp_type`]: crate::LogConfig::timestamp_type
    ///
    /// # Errors
    /// See [`AppendError`]; nothing was appended.
    pub fn append_as_leader(
        &mut self,
        batches: Vec<RecordBatch>,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<AppendInfo, AppendError> {
        self.prepare_producers(&batches, now);
        self.append(batches, epoch, now, BatchAuthor::Client)
    }

    /// Appends a coordinator's batches: transaction markers, and records whose sequence numbers are
    /// not checked.
    ///
    /// # Errors
    /// See [`AppendError`]; nothing was appended.
    pub fn append_as_coordinator(
        &mut self,
        batches: Vec<RecordBatch>,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<AppendInfo, AppendError> {
        // Nothing else expires the producers of the group coordinator's log.
        self.expire_producers(now);
        self.append(batches, epoch, now, BatchAuthor::Coordinator)
    }

    fn append(
        &mut self,
        batches: Vec<RecordBatch>,
        epoch: LeaderEpoch,
        now: Timestamp,
        origin: BatchAuthor,
    ) -> Result<AppendInfo, AppendError> {
        self.context().health.check()?;
        let latest = self.latest_epoch();
        if latest != Some(epoch) {
            return Err(AppendError::WrongEpoch { epoch, latest });
        }
        let segment_bytes = usize::try_from(self.config.segment_bytes).unwrap_or(usize::MAX);
        let bytes_max = self.config.batch_bytes_max.min(segment_bytes);
        let mut next_offset = self.log_end;
        let mut planner = RunPlanner::new(self, now);
        let mut groups: Vec<UnstampedRun> = Vec::new();
        let mut appended_batches = Vec::with_capacity(batches.len());
        let mut validator = AppendValidator::new(&self.producers, origin);
        for (number, batch) in batches.into_iter().enumerate() {
            validate_produced_batch(number, &batch, bytes_max, next_offset)?;
            let batch = match self.config.timestamp_type {
                TimestampType::CreateTime => batch,
                TimestampType::LogAppendTime => batch.with_append_time(now),
            };
            let header = BatchHeader {
                base_offset: next_offset,
                leader_epoch: Some(epoch),
                ..*batch.header()
            };
            let producer = read_producer_batch(&header, &batch);
            let decision = producer
                .map_or(Ok(AppendDecision::New), |batch| validator.check(&batch))
                .map_err(|cause| AppendError::Producer { number, cause })?;
            if let AppendDecision::Duplicate(original) = decision {
                appended_batches.push(AppendedBatch {
                    base: original.first_offset(),
                    last: original.last_offset,
                    max_timestamp: original.timestamp,
                    is_duplicate: true,
                });
                continue;
            }
            appended_batches.push(AppendedBatch::from_header(&header));
            if planner.starts_run(&header, next_offset) {
                groups.push(UnstampedRun {
                    rolls: planner.last_rolls(),
                    headers: Vec::new(),
                    batches: Vec::new(),
                    producers: Vec::new(),
                });
            }
            let group = groups.last_mut().expect("the first batch starts a run");
            next_offset = header.next_offset();
            group.producers.extend(producer);
            group.headers.push(header);
            group.batches.push(batch);
        }
        let runs = groups.into_iter().map(|group| group.stamp(epoch)).collect();
        self.write_batches(runs, appended_batches, now, true)
    }

    /// Writes the runs that hold the new ones among `batches`.
    fn write_batches(
        &mut self,
        runs: Vec<Run>,
        batches: Vec<AppendedBatch>,
        now: Timestamp,
        is_leader: bool,
    ) -> Result<AppendInfo, AppendError> {
        let written = match &runs[..] {
            [only] => Some(only.bytes.clone()),
            _ => None,
        };
        let bytes = self.write_runs(runs, now, is_leader)?;
        Ok(AppendInfo {
            base_offset: batches.first().map_or(self.log_end, |batch| batch.base),
            end: self.log_end,
            batches,
            bytes,
            written,
        })
    }

    /// Appends batches fetched from the leader, preserving their offsets and epochs. In an empty
    /// log, the first batch may start below the log start offset; its earlier records are then
    /// stored but not readable.
    ///
    /// An offset gap shows that the leader's log was compacted, because an uncompacted log never
    /// serves one. This log then durably allows gaps before the batch is written.
    ///
    /// # Errors
    /// See [`AppendError`]; nothing was appended.
    pub fn append_as_follower(
        &mut self,
        bytes: Bytes,
        now: Timestamp,
    ) -> Result<AppendInfo, AppendError> {
        self.context().health.check()?;
        if bytes.is_empty() {
            return self.write_batches(Vec::new(), Vec::new(), now, false);
        }
        let log_start = self.log_start;
        let Some(batch_start) = self.straddling_batch_base(&bytes) else {
            return self.append_replicated(bytes, now);
        };
        self.restart_at(batch_start)?;
        let appended = self.append_replicated(bytes, now);
        match &appended {
            Ok(_) => self.advance_log_start(log_start),
            Err(_) => self.restart_at(log_start)?,
        }
        appended
    }

    /// Returns the first batch's base offset if this log is empty and starts inside that batch
    /// (KIP-107).
    fn straddling_batch_base(&self, bytes: &Bytes) -> Option<Offset> {
        let header = BatchHeader::parse(bytes).ok()?;
        let is_empty = self.log_start == self.log_end && self.active.bytes == 0;
        (is_empty && header.base_offset < self.log_end && self.log_end < header.next_offset())
            .then_some(header.base_offset)
    }

    /// Moves the start of an empty log, which keeps the idempotency keys that it has imported.
    fn restart_at(&mut self, offset: Offset) -> Result<(), AppendError> {
        let keys = self.export_deleted_keys();
        self.empty_and_start_at(offset)?;
        Ok(self.import_start_producers(&keys)?)
    }

    fn empty_and_start_at(&mut self, offset: Offset) -> Result<(), AppendError> {
        self.truncate_fully_and_start_at(offset)
            .map_err(|error| match error {
                TruncateError::DirFailed(failed) => failed.into(),
                TruncateError::Read(_) | TruncateError::Io { .. } => AppendError::NoSpace {
                    dir: self.dir().to_owned(),
                    bytes: 0,
                    disk_is_full: false,
                    cause: error.to_string(),
                },
            })
    }

    fn append_replicated(
        &mut self,
        bytes: Bytes,
        now: Timestamp,
    ) -> Result<AppendInfo, AppendError> {
        // Drop a trailing epoch without records: its leader wrote nothing, and the current leader
        // may send records of earlier epochs.
        self.epochs.truncate_from(self.log_end);
        self.append_in_order(bytes, now, false)
    }

    /// Appends batches of another cluster under `epoch`, and changes nothing else in them. Their sizes
    /// and producers are not checked. The first must begin at the log end offset, and later ones may
    /// leave gaps.
    ///
    /// # Errors
    /// See [`AppendError`]; nothing was appended.
    pub fn append_as_mirror(
        &mut self,
        batches: &[RecordBatch],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<AppendInfo, AppendError> {
        self.context().health.check()?;
        let (latest, expected) = (self.latest_epoch(), self.log_end);
        if latest != Some(epoch) {
            return Err(AppendError::WrongEpoch { epoch, latest });
        }
        let found = batches
            .first()
            .map_or(expected, |it| it.header().base_offset);
        if found != expected {
            let cause = Damage::OffsetOutOfOrder { expected, found };
            return Err(AppendError::Invalid { number: 0, cause });
        }
        let mut joined = BytesMut::with_capacity(batches.iter().map(|it| it.bytes().len()).sum());
        for batch in batches {
            let start = joined.len();
            joined.extend_from_slice(batch.bytes());
            stamp_in_place(&mut joined[start..], batch.header().base_offset, epoch);
        }
        self.append_in_order(joined.freeze(), now, true)
    }

    fn append_in_order(
        &mut self,
        bytes: Bytes,
        now: Timestamp,
        is_leader: bool,
    ) -> Result<AppendInfo, AppendError> {
        let mut next_offset = self.log_end;
        let mut latest_epoch = self.latest_epoch();
        let mut planner = RunPlanner::new(self, now);
        let mut runs: Vec<Run> = Vec::new();
        let mut appended_batches = Vec::new();
        let (mut position, mut has_gap) = (0, false);
        for (number, batch) in split(bytes.clone()).enumerate() {
            let invalid = |cause| AppendError::Invalid { number, cause };
            let batch = batch.map_err(|error| invalid(error.into()))?;
            let (header, epoch) =
                check_order(*batch.header(), next_offset, latest_epoch, true).map_err(invalid)?;
            has_gap |= header.base_offset > next_offset;
            let end = position + header.total_bytes();
            if planner.starts_run(&header, next_offset) {
                let rolls = planner.last_rolls();
                runs.push(Run {
                    rolls,
                    base: next_offset,
                    headers: Vec::new(),
                    bytes: bytes.slice(position..position),
                    spare_bytes: 0,
                    producers: Vec::new(),
                });
            }
            let run = runs.last_mut().expect("the first batch starts a run");
            let start = end - header.total_bytes() - run.bytes.len();
            run.bytes = bytes.slice(start..end);
            run.headers.push(header);
            run.producers.extend(read_producer_batch(&header, &batch));
            appended_batches.push(AppendedBatch::from_header(&header));
            (position, next_offset, latest_epoch) = (end, header.next_offset(), Some(epoch));
        }
        if has_gap {
            self.allow_leader_gaps()?;
        }
        let appended = self.write_batches(runs, appended_batches, now, is_leader)?;
        self.expire_producers(now);
        Ok(appended)
    }
}

fn validate_produced_batch(
    number: usize,
    batch: &RecordBatch,
    bytes_max: usize,
    next_offset: Offset,
) -> Result<(), AppendError> {
    let invalid = |error: BatchError| AppendError::Invalid {
        number,
        cause: error.into(),
    };
    let header = batch.header();
    let bytes = batch.bytes().len();
    if bytes > bytes_max {
        return Err(AppendError::BatchTooLarge { bytes, bytes_max });
    }
    let (count, delta) = (
        header.record_count.cast_signed(),
        header.last_offset_delta.cast_signed(),
    );
    if !header.is_dense() {
        return Err(invalid(BatchError::RecordCount {
            count,
            last_offset_delta: delta,
            bytes,
        }));
    }
    // Keep offsets below `i64::MAX`, so that the log end offset is always representable.
    if next_offset.0 >= i64::MAX - 1 - i64::from(delta) {
        return Err(invalid(BatchError::OffsetOutOfBounds {
            base_offset: next_offset.0,
            last_offset_delta: delta,
        }));
    }
    Ok(())
}

/// The batches of one write, before their offsets and epoch are set.
struct UnstampedRun {
    rolls: bool,
    headers: Vec<BatchHeader>,
    batches: Vec<RecordBatch>,
    producers: Vec<ProducerBatch>,
}

impl UnstampedRun {
    /// Sets the offsets and epoch: in place for a single batch that fills most of an unshared
    /// buffer, and otherwise in a copy.
    fn stamp(mut self, epoch: LeaderEpoch) -> Run {
        let bytes = if self.batches.len() == 1 {
            let mut bytes = self.batches.remove(0).into_exclusive_bytes();
            stamp_in_place(&mut bytes, self.headers[0].base_offset, epoch);
            bytes
        } else {
            let total = self.batches.iter().map(|batch| batch.bytes().len()).sum();
            let mut joined = BytesMut::with_capacity(total);
            for (batch, header) in self.batches.iter().zip(&self.headers) {
                let start = joined.len();
                joined.extend_from_slice(batch.bytes());
                stamp_in_place(&mut joined[start..], header.base_offset, epoch);
            }
            joined
        };
        Run {
            rolls: self.rolls,
            base: self.headers[0].base_offset,
            headers: self.headers,
            spare_bytes: bytes.capacity() - bytes.len(),
            bytes: bytes.freeze(),
            producers: self.producers,
        }
    }
}
