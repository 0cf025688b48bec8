//! [`AppendValidator`] validates the batches of one append in order.
//!
//! Each batch is validated as if the preceding ones were already in the log, so duplicates within
//! one append are detected. The producer state itself changes only after all batches are written.

use std::collections::HashMap;

use trimaran_types::ProducerId;

use super::batch::ProducerBatch;
use super::check::{AppendDecision, BatchAuthor, ProducerStateError, check};
use super::entry::ProducerEntry;
use super::states::ProducerStates;

/// Validates the batches of one append.
#[derive(Debug, Clone)]
pub(crate) struct AppendValidator<'a> {
    states: &'a ProducerStates,
    origin: BatchAuthor,
    changed: HashMap<ProducerId, ProducerEntry>,
    added: usize,
}

impl<'a> AppendValidator<'a> {
    pub(crate) fn new(states: &'a ProducerStates, origin: BatchAuthor) -> Self {
        Self {
            states,
            origin,
            changed: HashMap::new(),
            added: 0,
        }
    }

    /// Validates the next batch, which carries the offsets that it would be assigned.
    pub(crate) fn check(
        &mut self,
        batch: &ProducerBatch,
    ) -> Result<AppendDecision, ProducerStateError> {
        let existing = match self.changed.get(&batch.producer) {
            Some(entry) => Some(entry),
            None => self.states.get(batch.producer),
        };
        let decision = check(existing, batch, self.origin)?;
        if decision == AppendDecision::New {
            let mut entry = match existing {
                Some(entry) => entry.clone(),
                None if !self.states.has_capacity_for(self.added + 1) => {
                    return Err(ProducerStateError::TooManyProducers);
                }
                None => {
                    self.added += 1;
                    ProducerEntry::new(batch.epoch)
                }
            };
            entry.apply(batch);
            self.changed.insert(batch.producer, entry);
        }
        Ok(decision)
    }
}
