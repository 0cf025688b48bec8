//! [`Model`]: the expected contents of a log as a plain `Vec` of batches, and the effect of each operation on them. It is independent of the log implementation.

use bytes::Bytes;
use proptest::sample::Index;
use trimaran_records::{
    BatchBuilder, BatchProducer, Compression, DecompressLimits, RecordBatch, TimestampType,
    decompress,
};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::operation::BatchSpec;
use crate::clean_rig::with_codec;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) key: Bytes,
    pub(super) value: Option<Bytes>,
}

#[derive(Debug, Clone)]
pub(super) struct Batch {
    pub(super) base: i64,
    pub(super) last: i64,
    pub(super) epoch: i32,
    /// The producer id and base sequence.
    pub(super) producer: Option<(i64, i32)>,
    pub(super) codec: Compression,
    /// The delete horizon, from which the batch's tombstones may be removed.
    pub(super) horizon: Option<i64>,
    pub(super) records: Vec<Record>,
    /// The batch as stored in the file.
    pub(super) bytes: Bytes,
    /// The append time, by the clock of the log that contains the batch.
    pub(super) appended_at: i64,
}

impl Batch {
    /// Converts a batch that was read from a log.
    pub(super) fn read(batch: &RecordBatch) -> Self {
        let header = batch.header();
        let plain = decompress(batch, &DecompressLimits::default()).unwrap();
        let records = plain.records().map(|record| {
            let record = record.unwrap();
            Record {
                offset: record.offset.0,
                timestamp: record.timestamp.0,
                key: record.key.unwrap(),
                value: record.value,
            }
        });
        let has_horizon = header.attributes.has_delete_horizon();
        let producer = header.producer;
        Self {
            base: header.base_offset.0,
            last: header.last_offset().0,
            epoch: header.leader_epoch.unwrap().0,
            producer: producer.map(|producer| (producer.id.0, producer.base_sequence)),
            codec: header.attributes.compression(),
            horizon: has_horizon.then_some(header.base_timestamp.0),
            records: records.collect(),
            bytes: batch.bytes().clone(),
            appended_at: 0,
        }
    }

    pub(super) const fn end(&self) -> i64 {
        self.last + 1
    }

    pub(super) fn has_tombstone(&self) -> bool {
        self.records.iter().any(|record| record.value.is_none())
    }
}

/// A producer's batch that is in the log or has been deleted from its start.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProducedBatch {
    pub(super) producer: i64,
    pub(super) sequence: i32,
    pub(super) base: i64,
    pub(super) last: i64,
}

impl ProducedBatch {
    pub(super) fn count(&self) -> i32 {
        i32::try_from(self.last - self.base + 1).unwrap()
    }
}

/// The expected log contents, where `durable_start ≤ log_start` and `committed ≤ log_end`. The
/// start exceeds `committed` only on a follower that began with the batch containing its leader's
/// start offset.
#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    /// The batches from `durable_start` on.
    pub(super) batches: Vec<Batch>,
    pub(super) log_start: i64,
    /// The highest log start offset so far. The history of epochs that began before it may be
    /// incomplete.
    pub(super) latest_start: i64,
    /// The persisted log start offset, which applies after a restart.
    pub(super) durable_start: i64,
    pub(super) log_end: i64,
    /// The high watermark: a batch boundary below which the log is never truncated.
    pub(super) committed: i64,
    /// An epoch that has no record yet, and its start offset.
    pub(super) assigned: Option<(i32, i64)>,
    /// The highest epoch assigned so far.
    pub(super) epoch: i32,
    pub(super) produced: Vec<ProducedBatch>,
    record_count: u32,
}

impl Model {
    /// Picks an offset from `low` to `high`, inclusive.
    pub(super) fn pick_offset(index: &Index, low: i64, high: i64) -> i64 {
        let span = usize::try_from(high.max(low) - low + 1).unwrap();
        low + i64::try_from(index.index(span)).unwrap()
    }

    /// Returns the batches that readers can see.
    pub(super) fn visible(&self) -> &[Batch] {
        let below = |batch: &Batch| batch.last < self.log_start;
        &self.batches[self.batches.partition_point(below)..]
    }

    /// Returns the timestamp and offset of each visible record in batches that end at or below
    /// `before`.
    pub(super) fn times(&self, before: i64) -> impl Iterator<Item = (i64, i64)> {
        let batches = self.visible().iter().filter(move |it| it.end() <= before);
        batches
            .flat_map(|batch| &batch.records)
            .filter(|record| record.offset >= self.log_start)
            .map(|record| (record.timestamp, record.offset))
    }

    /// Returns each epoch that has records, with its end offset.
    pub(super) fn epochs(&self) -> Vec<(i32, i64)> {
        let mut ends: Vec<(i32, i64)> = Vec::new();
        for batch in self.visible() {
            match ends.last_mut() {
                Some(last) if last.0 == batch.epoch => continue,
                Some(last) => last.1 = batch.base,
                None => {}
            }
            ends.push((batch.epoch, self.log_end));
        }
        if let (Some(last), Some((epoch, start))) = (ends.last_mut(), self.assigned)
            && epoch > last.0
        {
            last.1 = start;
        }
        ends
    }

    pub(super) fn next_sequence(&self, producer: i64) -> i32 {
        let last = self
            .produced
            .iter()
            .rfind(|produced| produced.producer == producer);
        last.map_or(0, |produced| produced.sequence + produced.count())
    }

    /// Builds a batch from `spec`, adds it to the model and returns it for appending to the log.
    pub(super) fn produce(
        &mut self,
        spec: &BatchSpec,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> RecordBatch {
        let base = self.log_end;
        let producer = spec.producer.map(|id| (id, self.next_sequence(id)));
        let records: Vec<Record> = (base..)
            .zip(&spec.records)
            .map(|(offset, record)| {
                self.record_count += 1;
                let value = format!("{}{}", self.record_count, "-".repeat(record.bytes));
                Record {
                    offset,
                    timestamp: now.0 + record.ms,
                    key: format!("k{}", record.key).into(),
                    value: (!record.is_tombstone).then(|| value.into()),
                }
            })
            .collect();
        let batch = with_codec(&build_batch(producer, &records), spec.codec);
        self.push(Batch {
            base,
            last: base + i64::try_from(records.len()).unwrap() - 1,
            epoch: epoch.0,
            producer,
            codec: batch.header().attributes.compression(),
            horizon: None,
            records,
            bytes: batch.clone().stamped(Offset(base), epoch).into_bytes(),
            appended_at: now.0,
        });
        batch
    }

    pub(super) fn push(&mut self, batch: Batch) {
        self.log_end = batch.end();
        let (base, last) = (batch.base, batch.last);
        self.produced
            .extend(batch.producer.map(|(producer, sequence)| ProducedBatch {
                producer,
                sequence,
                base,
                last,
            }));
        self.epoch = self.epoch.max(batch.epoch);
        if self.assigned.is_some_and(|(epoch, _)| epoch <= batch.epoch) {
            self.assigned = None;
        }
        self.batches.push(batch);
    }

    /// Returns the log end offset after a truncation to `to`, which is the end of the last batch
    /// entirely below it.
    pub(super) fn end_of_truncation(&self, to: i64) -> i64 {
        let before = self.batches.iter().rfind(|batch| batch.last < to);
        before.map_or(self.committed, |it| it.end().max(self.committed))
    }

    pub(super) fn truncate(&mut self, end: i64) {
        self.batches.retain(|batch| batch.base < end);
        self.produced.retain(|produced| produced.base < end);
        self.log_end = end;
        self.log_start = self.log_start.min(end);
        self.durable_start = self.durable_start.min(end);
        self.assigned = None;
    }

    /// Removes all records and restarts the log at `at`.
    pub(super) fn truncate_fully(&mut self, at: i64) {
        *self = Self {
            log_start: at,
            durable_start: at,
            log_end: at,
            committed: at,
            epoch: self.epoch,
            record_count: self.record_count,
            ..Self::default()
        };
    }

    pub(super) fn raise_start(&mut self, to: i64) {
        self.log_start = self.log_start.max(to);
        self.latest_start = self.latest_start.max(to);
    }

    /// Records that the log start offset has been persisted.
    pub(super) fn persist_start(&mut self) {
        self.durable_start = self.log_start;
        self.batches.retain(|batch| batch.last >= self.log_start);
    }

    /// Discards the state that does not survive a restart.
    pub(super) fn on_process_exit(&mut self) {
        self.assigned = None;
        self.log_start = self.durable_start;
    }

    /// Removes the unsynced records from `end` on, which a crash lost.
    pub(super) fn lose_from(&mut self, end: i64) {
        let is_boundary = |batch: &Batch| batch.end() == end || batch.base == end;
        assert!(
            end == self.durable_start || self.batches.iter().any(is_boundary),
            "ends inside a batch, at {end}"
        );
        self.truncate(end);
    }
}

/// Builds an uncompressed batch of these records.
pub(super) fn build_batch(producer: Option<(i64, i32)>, records: &[Record]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    if let Some((id, base_sequence)) = producer {
        builder = builder.producer(BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(0),
            base_sequence,
        });
    }
    for record in records {
        let (key, value) = (Some(&record.key[..]), record.value.as_deref());
        builder
            .push(Timestamp(record.timestamp), key, value, &[])
            .unwrap();
    }
    builder.build().unwrap()
}
