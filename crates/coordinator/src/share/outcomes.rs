//! [`Outcomes`]: how the finished records of a partition ended, for workers that repeat a request.
//!
//! Nearly every record is accepted at its first delivery, by the only worker that has held it. Only
//! the latest exceptions are stored.

use std::collections::VecDeque;

use trimaran_types::Offset;

use super::messages::{Holder, OffsetRange};

/// The most ranges that are stored. Every write of the partition's progress includes them.
const EXCEPTIONS_MAX: usize = 64;

/// How a record ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordOutcome {
    /// The worker of its only delivery accepted it.
    AcceptedAtOnce,
    AcceptedBy(Holder),
    GivenUp,
}

/// The outcomes of a partition's finished records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcomes {
    /// From this offset on, `exceptions` is complete.
    pub(crate) known_from: Offset,
    /// The ranges, oldest first, each with the holder that accepted it, or `None` if it was given up.
    pub(crate) exceptions: VecDeque<(OffsetRange, Option<Holder>)>,
}

impl Outcomes {
    pub(crate) const fn known_from(offset: Offset) -> Self {
        Self {
            known_from: offset,
            exceptions: VecDeque::new(),
        }
    }

    /// Returns the outcome of a finished record, unless it has been forgotten.
    pub(super) fn of(&self, offset: Offset) -> Option<RecordOutcome> {
        match self
            .exceptions
            .iter()
            .rfind(|(it, _)| (it.first..it.end).contains(&offset))
        {
            Some((_, holder)) => {
                Some(holder.map_or(RecordOutcome::GivenUp, RecordOutcome::AcceptedBy))
            }
            None => (offset >= self.known_from).then_some(RecordOutcome::AcceptedAtOnce),
        }
    }

    pub(super) fn accept(&mut self, range: OffsetRange, holder: Holder, delivery_count: u16) {
        // A requeued record counts its deliveries from 0 again.
        let was_requeued = self
            .exceptions
            .iter()
            .any(|(it, _)| it.first < range.end && range.first < it.end);
        if delivery_count > 1 || was_requeued || range.first < self.known_from {
            self.push(range, Some(holder));
        }
    }

    pub(super) fn give_up(&mut self, range: OffsetRange) {
        self.push(range, None);
    }

    fn push(&mut self, range: OffsetRange, holder: Option<Holder>) {
        match self.exceptions.back_mut() {
            Some((last, it)) if *it == holder && last.end == range.first => last.end = range.end,
            _ => self.exceptions.push_back((range, holder)),
        }
        if self.exceptions.len() > EXCEPTIONS_MAX
            && let Some((oldest, _)) = self.exceptions.pop_front()
        {
            self.known_from = self.known_from.max(oldest.end);
        }
    }
}
