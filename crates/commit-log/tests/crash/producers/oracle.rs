//! [`ProducerOracle`]: an independent implementation of the producer state rules (KIP-98). It uses only the batches, without snapshots or indexes.

use std::collections::BTreeMap;

use trimaran_commit_log::{Log, Sequence};
use trimaran_records::RecordBatch;
use trimaran_types::Offset;

/// The number of a producer's most recent batches for which duplicates are detected.
pub(crate) const DEDUP_WINDOW: usize = 5;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) epoch: i16,
    /// The base offset, last offset and base sequence of each batch in this epoch.
    pub(crate) batches: Vec<(i64, i64, i32)>,
    /// The first offset of the producer's open transaction.
    pub(crate) open: Option<i64>,
}

impl Producer {
    fn last_sequence(&self) -> Sequence {
        let last = self.batches.last();
        last.map_or(Sequence::NONE, |(base, last, first)| {
            Sequence(first + i32::try_from(last - base).unwrap())
        })
    }

    /// Returns the base sequence of the producer's next batch.
    pub(crate) fn next_sequence(&self) -> i32 {
        self.last_sequence().0 + 1
    }
}

/// The expected state of all producers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ProducerOracle {
    pub(crate) producers: BTreeMap<i64, Producer>,
    /// Each aborted transaction's producer id, first offset, marker offset and subsequent last
    /// stable offset.
    pub(crate) aborted: Vec<[i64; 4]>,
    pub(crate) committed: usize,
}

impl ProducerOracle {
    pub(crate) fn from_batches<'a>(batches: impl IntoIterator<Item = &'a RecordBatch>) -> Self {
        let mut oracle = Self::default();
        for batch in batches {
            oracle.push(batch);
        }
        oracle
    }

    fn push(&mut self, batch: &RecordBatch) {
        let header = batch.header();
        let Some(sent) = header.producer else {
            return;
        };
        let (base, last) = (header.base_offset.0, header.last_offset().0);
        let producer = self.producers.entry(sent.id.0).or_default();
        if producer.epoch != sent.epoch.0 {
            producer.epoch = sent.epoch.0;
            producer.batches.clear();
        }
        if !header.attributes.is_control() {
            producer.batches.push((base, last, sent.base_sequence));
            if header.attributes.is_transactional() {
                producer.open.get_or_insert(base);
            }
            return;
        }
        let Some(first) = producer.open.take() else {
            return;
        };
        // A marker's key is its version followed by its type, where 0 means abort.
        let record = batch.records().unwrap().next().unwrap().unwrap();
        if record.key.unwrap()[..] == [0, 0, 0, 0] {
            let stable = self.first_open().unwrap_or(last + 1);
            self.aborted.push([sent.id.0, first, last, stable]);
        } else {
            self.committed += 1;
        }
    }

    fn first_open(&self) -> Option<i64> {
        self.producers.values().filter_map(|it| it.open).min()
    }

    /// Checks the log's producer state against the oracle.
    pub(crate) fn check(&self, log: &mut Log) -> Result<(), String> {
        let ends: Vec<_> = log
            .producer_positions()
            .iter()
            .map(|end| {
                let last = end.last_offset.map(|at| at.0);
                (end.producer.0, end.epoch.0, last, end.last_sequence)
            })
            .collect();
        let expected: Vec<_> = self
            .producers
            .iter()
            .map(|(id, it)| {
                let last = it.batches.last().map(|batch| batch.1);
                (*id, it.epoch, last, it.last_sequence())
            })
            .collect();
        if ends != expected {
            return Err(format!(
                "the producers are {ends:?}, but the records imply {expected:?}"
            ));
        }
        let end = log.log_end();
        // Commit the whole log, so that completed transactions no longer hold back the last stable
        // offset.
        log.on_high_watermark(end);
        let unstable = log.first_unstable_offset().map(|at| at.0);
        if unstable != self.first_open() {
            let expected = self.first_open();
            return Err(format!(
                "the first unstable offset is {unstable:?}, but the records imply {expected:?}"
            ));
        }
        for (from, before) in [(0, end.0), (end.0 / 3, end.0 / 2), (end.0 / 2, end.0)] {
            let actual: Vec<_> = log
                .reader()
                .aborted_transactions(Offset(from), Offset(before))
                .map_err(|error| format!("aborted transactions: {error}"))?
                .iter()
                .map(|it| [it.producer.0, it.first.0, it.last.0, it.last_stable.0])
                .collect();
            let overlaps = |it: &&[i64; 4]| it[2] >= from && it[1] < before;
            let expected: Vec<_> = self.aborted.iter().filter(overlaps).copied().collect();
            if actual != expected {
                return Err(format!(
                    "aborted in {from}..{before}: {actual:?}, but the records imply {expected:?}"
                ));
            }
        }
        Ok(())
    }
}
