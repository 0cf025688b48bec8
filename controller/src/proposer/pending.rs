//! [`Pending`]: the uncommitted decisions on top of the applied image. Pure.
//!
//! `W` is a waiter, stored with the entry that it waits for.

use std::collections::VecDeque;

use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::MetadataOffset;

/// The batch size limit; a single decision may exceed it. Small batches let leader changes
/// replicate while the next decision is made.
const PACKED_RECORDS_MAX: usize = 500;

/// The records of one entry to be proposed.
#[derive(Debug)]
pub(super) struct Batch<W> {
    pub(super) base_offset: MetadataOffset,
    pub(super) records: Vec<MetadataRecord>,
    pub(super) waiters: Vec<W>,
}

/// The result of adding a decision.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum EnqueueOutcome<W> {
    /// Into the batch that is being packed.
    InBatch,
    /// Behind the last entry in flight: it changes nothing itself.
    BehindInFlight,
    /// Nowhere: it changes nothing and nothing is pending.
    NothingPending(W),
    /// The records conflict with the view, which is a bug in the decision.
    Contradiction(W, String),
}

pub(super) struct Pending<W> {
    pub(super) term: u64,
    view: MetadataImage,
    batch: Option<Batch<W>>,
    in_flight: VecDeque<Vec<W>>,
}

impl<W> Pending<W> {
    /// Begins on the applied image, with nothing in flight.
    pub(super) fn begin(term: u64, image: MetadataImage) -> Self {
        Self {
            term,
            view: image,
            batch: None,
            in_flight: VecDeque::new(),
        }
    }

    /// The image as it will be when all that is pending is committed.
    pub(super) fn view(&self) -> &MetadataImage {
        &self.view
    }

    /// Whether the batch must be taken before a further decision may join.
    pub(super) fn is_batch_full(&self) -> bool {
        self.batch
            .as_ref()
            .is_some_and(|batch| batch.records.len() >= PACKED_RECORDS_MAX)
    }

    /// Whether so many more records may join the batch that is being packed.
    pub(super) fn fits(&self, records: usize) -> bool {
        self.batch
            .as_ref()
            .is_none_or(|batch| batch.records.len().saturating_add(records) <= PACKED_RECORDS_MAX)
    }

    /// Places a decision that was made on [`Self::view`].
    pub(super) fn enqueue(&mut self, records: Vec<MetadataRecord>, waiter: W) -> EnqueueOutcome<W> {
        if records.is_empty() {
            if let Some(batch) = &mut self.batch {
                batch.waiters.push(waiter);
                return EnqueueOutcome::InBatch;
            }
            return match self.in_flight.back_mut() {
                Some(waiters) => {
                    waiters.push(waiter);
                    EnqueueOutcome::BehindInFlight
                }
                None => EnqueueOutcome::NothingPending(waiter),
            };
        }
        let base_offset = self.view.position.next_offset;
        let view = match self.view.replay_pending(&records) {
            Ok(view) => view,
            Err(error) => return EnqueueOutcome::Contradiction(waiter, error.to_string()),
        };
        if let Some(cause) = too_new(&records, view.metadata_version()) {
            return EnqueueOutcome::Contradiction(waiter, cause);
        }
        self.view = view;
        let batch = self.batch.get_or_insert_with(|| Batch {
            base_offset,
            records: Vec::new(),
            waiters: Vec::new(),
        });
        batch.records.extend(records);
        batch.waiters.push(waiter);
        EnqueueOutcome::InBatch
    }

    /// The packed batch, to be proposed; its waiters stay with the caller until [`Self::sent`].
    pub(super) fn take_batch(&mut self) -> Option<Batch<W>> {
        self.batch.take()
    }

    /// Notes that an entry was handed to raft.
    pub(super) fn sent(&mut self, waiters: Vec<W>) {
        self.in_flight.push_back(waiters);
    }

    /// Removes the oldest in-flight entry and returns its waiters.
    pub(super) fn resolved(&mut self) -> Vec<W> {
        self.in_flight.pop_front().unwrap_or_default()
    }

    /// Entries in flight.
    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }
}

/// Describes the first record that is newer than `level`, if any. It must never enter the log,
/// because nodes of earlier releases would exit.
fn too_new(records: &[MetadataRecord], level: MetadataVersion) -> Option<String> {
    let record = records
        .iter()
        .find(|record| record.metadata_version() > level)?;
    let (name, needed) = (record.record_type().name(), record.metadata_version());
    Some(format!(
        "a record {name} of metadata.version {needed} in a cluster that is at {level}"
    ))
}
