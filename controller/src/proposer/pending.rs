//! [`Pending`]: the uncommitted decisions on top of the applied image. Pure.
//!
//! `W` is a waiter, stored with the entry that it waits for.

use std::collections::VecDeque;

use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::MetadataOffset;

use crate::decide::encoded_bytes_max;

/// The batch size limit; a single decision may exceed it. Small batches let leader changes
/// replicate while the next decision is made.
const BATCH_RECORDS_MAX: usize = 500;

/// The limit on a batch's encoded size; a single decision may exceed it. Without it, a few large
/// schemas would exceed the size limit of an entry.
const BATCH_BYTES_MAX: usize = 1024 * 1024;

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
    /// The decision joined the open batch.
    InBatch,
    /// The decision has no records, and waits for the last in-flight entry.
    AfterInFlight,
    /// The decision has no records and nothing is pending, so the waiter is returned to the caller.
    NothingPending(W),
    /// The records conflict with the view, which is a bug in the decision.
    Contradiction(W, String),
}

pub(super) struct Pending<W> {
    pub(super) term: u64,
    view: MetadataImage,
    batch: Option<Batch<W>>,
    /// An upper bound on the encoded size of the open batch.
    batch_bytes: usize,
    in_flight: VecDeque<Vec<W>>,
}

impl<W> Pending<W> {
    /// Creates an empty pending state on top of the applied image.
    pub(super) fn begin(term: u64, image: MetadataImage) -> Self {
        Self {
            term,
            view: image,
            batch: None,
            batch_bytes: 0,
            in_flight: VecDeque::new(),
        }
    }

    /// Returns the image with all pending records applied.
    pub(super) fn view(&self) -> &MetadataImage {
        &self.view
    }

    /// Returns whether the batch is full and must be proposed before another decision is added.
    pub(super) fn is_batch_full(&self) -> bool {
        self.batch
            .as_ref()
            .is_some_and(|batch| batch.records.len() >= BATCH_RECORDS_MAX)
    }

    /// Returns whether the open batch has capacity for `records` more records.
    pub(super) fn fits(&self, records: usize) -> bool {
        self.batch
            .as_ref()
            .is_none_or(|batch| batch.records.len().saturating_add(records) <= BATCH_RECORDS_MAX)
    }

    /// Returns whether the open batch has capacity for the encoded size of `records`.
    pub(super) fn fits_bytes(&self, records: &[MetadataRecord]) -> bool {
        self.batch.is_none() || self.batch_bytes + bytes_max(records) <= BATCH_BYTES_MAX
    }

    /// Enqueues a decision that was made on [`Self::view`].
    pub(super) fn enqueue(&mut self, records: Vec<MetadataRecord>, waiter: W) -> EnqueueOutcome<W> {
        if records.is_empty() {
            if let Some(batch) = &mut self.batch {
                batch.waiters.push(waiter);
                return EnqueueOutcome::InBatch;
            }
            return match self.in_flight.back_mut() {
                Some(waiters) => {
                    waiters.push(waiter);
                    EnqueueOutcome::AfterInFlight
                }
                None => EnqueueOutcome::NothingPending(waiter),
            };
        }
        let base_offset = self.view.position.next_offset;
        let view = match self.view.replay_pending(&records) {
            Ok(view) => view,
            Err(error) => return EnqueueOutcome::Contradiction(waiter, error.to_string()),
        };
        if let Some(cause) = describe_unsupported_record(&records, view.metadata_version()) {
            return EnqueueOutcome::Contradiction(waiter, cause);
        }
        self.view = view;
        self.batch_bytes += bytes_max(&records);
        let batch = self.batch.get_or_insert_with(|| Batch {
            base_offset,
            records: Vec::new(),
            waiters: Vec::new(),
        });
        batch.records.extend(records);
        batch.waiters.push(waiter);
        EnqueueOutcome::InBatch
    }

    /// Removes the open batch so that it can be proposed. The caller holds its waiters until it
    /// calls [`Self::mark_in_flight`].
    pub(super) fn take_batch(&mut self) -> Option<Batch<W>> {
        self.batch_bytes = 0;
        self.batch.take()
    }

    /// Records that an entry was submitted to Raft.
    pub(super) fn mark_in_flight(&mut self, waiters: Vec<W>) {
        self.in_flight.push_back(waiters);
    }

    /// Removes the oldest in-flight entry and returns its waiters.
    pub(super) fn pop_in_flight(&mut self) -> Vec<W> {
        self.in_flight.pop_front().unwrap_or_default()
    }

    /// Returns the number of in-flight entries.
    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }
}

fn bytes_max(records: &[MetadataRecord]) -> usize {
    records.iter().map(encoded_bytes_max).sum()
}

/// Describes the first record that is newer than `level`, if any. It must never enter the log,
/// because nodes of earlier releases would exit.
fn describe_unsupported_record(
    records: &[MetadataRecord],
    level: MetadataVersion,
) -> Option<String> {
    let record = records
        .iter()
        .find(|record| record.metadata_version() > level)?;
    let (name, needed) = (record.record_type().name(), record.metadata_version());
    Some(format!(
        "record {name} requires metadata.version {needed}, but the cluster is at {level}"
    ))
}

#[cfg(test)]
mod pending_test;
