//! Helpers for the cleaner tests: keyed batches, and a cleaner pass that runs on the test's thread.

use bytes::Bytes;
use trimaran_commit_log::{
    CleanControl, CleanError, CleanJob, CleanReport, CleanedSegment, Cleaner, CleanerSettings,
    CompactionSettings, Log, LogReader, ProducerPosition, ReplaceError, ReplacedFiles,
};
use trimaran_records::{
    BatchBuilder, BatchProducer, Codec, DecompressLimits, RecordBatch, TimestampType, compress,
    decompress,
};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::rig::NOW;

/// A key and a value or a tombstone.
pub(crate) type Keyed<'a> = (&'a str, Option<&'a str>);

/// A record's offset, key and value.
pub(crate) type StoredRecord = (i64, String, Option<String>);

pub(crate) fn keyed(records: &[Keyed<'_>]) -> RecordBatch {
    build_batch(None, records)
}

fn build_batch(producer: Option<BatchProducer>, records: &[Keyed<'_>]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    if let Some(producer) = producer {
        builder = builder.producer(producer);
    }
    for (key, value) in records {
        let (key, value) = (Some(key.as_bytes()), value.map(str::as_bytes));
        builder.push(NOW, key, value, &[]).unwrap();
    }
    builder.build().unwrap()
}

/// Returns the batch uncompressed or in the codec that `number` selects.
pub(crate) fn with_codec(batch: &RecordBatch, number: i64) -> RecordBatch {
    let codec = match number.rem_euclid(5) {
        0 => return batch.clone(),
        1 => Codec::Gzip { level: 1 },
        2 => Codec::Snappy,
        3 => Codec::Lz4,
        _ => Codec::Zstd { level: 1 },
    };
    compress(batch, codec, &DecompressLimits::default()).unwrap()
}

/// Builds a batch for producer `id` in epoch 0, with the given base sequence and attribute bits.
pub(crate) fn producer_batch(
    id: i64,
    sequence: i32,
    bits: u8,
    records: &[Keyed<'_>],
) -> RecordBatch {
    let producer = BatchProducer {
        id: ProducerId(id),
        epoch: ProducerEpoch(0),
        base_sequence: sequence,
    };
    let mut raw = build_batch(Some(producer), records).into_bytes().to_vec();
    raw[22] |= bits;
    let crc = crc32c::crc32c(&raw[21..]);
    raw[17..21].copy_from_slice(&crc.to_be_bytes());
    RecordBatch::parse(Bytes::from(raw)).unwrap()
}

pub(crate) const TRANSACTIONAL: u8 = 1 << 4;
const CONTROL: u8 = 1 << 5;

/// The keys of transaction markers: version 0, followed by type 0 (abort) or 1 (commit).
pub(crate) const ABORT: &str = "\0\0\0\0";
pub(crate) const COMMIT: &str = "\0\0\0\u{1}";

/// Builds a transaction marker. Its value is a version and a coordinator epoch.
pub(crate) fn marker(id: i64, key: &str) -> RecordBatch {
    producer_batch(
        id,
        -1,
        TRANSACTIONAL | CONTROL,
        &[(key, Some("\0\0\0\0\0\0"))],
    )
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Reads every batch from the log start offset, using small reads.
pub(crate) fn batches(reader: &LogReader) -> Vec<RecordBatch> {
    crate::batches::batches(reader, 200).unwrap()
}

pub(crate) fn records(reader: &LogReader) -> Vec<StoredRecord> {
    let mut all = Vec::new();
    for batch in batches(reader) {
        let plain = decompress(&batch, &DecompressLimits::default()).unwrap();
        for record in plain.records() {
            let record = record.unwrap();
            let key = text(&record.key.unwrap());
            all.push((record.offset.0, key, record.value.map(|value| text(&value))));
        }
    }
    all
}

/// A cleaner control that swaps in segments directly, on the calling thread.
pub(crate) struct InlineControl<'a> {
    pub(crate) log: &'a mut Log,
    /// The pass is stopped after this many progress callbacks.
    pub(crate) steps_max: usize,
    pub(crate) before_swap: fn(&mut Log),
    pub(crate) purge_limit: Option<Offset>,
}

impl CleanControl for InlineControl<'_> {
    fn throttle(&mut self, bytes: u64) -> Option<std::time::Duration> {
        assert!(bytes > 0);
        self.steps_max = self.steps_max.saturating_sub(1);
        (self.steps_max > 0).then_some(std::time::Duration::ZERO)
    }

    fn purge_limit(&mut self) -> Option<Offset> {
        self.purge_limit
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError> {
        (self.before_swap)(self.log);
        self.log.replace_segments(&cleaned)
    }
}

/// The parameters of a cleaner pass.
#[derive(Clone)]
pub(crate) struct CleanerPass {
    pub(crate) settings: CompactionSettings,
    pub(crate) cleaner: CleanerSettings,
    /// Overrides the log's own producer state.
    pub(crate) producer_ends: Option<Vec<ProducerPosition>>,
    pub(crate) now: Timestamp,
    pub(crate) limit: Offset,
    pub(crate) steps_max: usize,
    pub(crate) before_swap: fn(&mut Log),
    pub(crate) purge_limit: Option<Offset>,
}

impl Default for CleanerPass {
    fn default() -> Self {
        Self {
            settings: CompactionSettings {
                dirty_ratio_min: 0.0,
                delete_retention_ms: 1000,
                ..CompactionSettings::default()
            },
            cleaner: CleanerSettings {
                map_bytes_max: 1 << 20,
                io_bytes: 300,
            },
            producer_ends: None,
            now: NOW,
            limit: Offset(i64::MAX),
            steps_max: usize::MAX,
            before_swap: |_| {},
            purge_limit: None,
        }
    }
}

impl CleanerPass {
    /// Plans and runs the pass. Returns `None` if no cleaning is due.
    pub(crate) fn run(&self, log: &mut Log) -> Option<Result<CleanReport, CleanError>> {
        let reader = log.reader();
        let limit = self.limit.min(log.flushed_end());
        let plan = reader.plan_cleaning(limit, &self.settings, self.now)?;
        if !plan.is_due(&self.settings) {
            return None;
        }
        let config = log.config().clone();
        let ends = self.producer_ends.clone();
        let ends = ends.unwrap_or_else(|| log.producer_positions());
        let job = CleanJob {
            log: &reader,
            config: &config,
            plan,
            settings: &self.settings,
            producer_ends: &ends,
            now: self.now,
        };
        let mut control = InlineControl {
            log,
            steps_max: self.steps_max,
            before_swap: self.before_swap,
            purge_limit: self.purge_limit,
        };
        Some(Cleaner::new(self.cleaner).clean(&job, &mut control))
    }
}
