//! The decisions of a reversal. [`ReversalFacts`] admits a topic, and [`PartitionReversal`] is the state machine with
//! which a leader saves records before it has them truncated (P-MIRROR). A consistent failover uses it too.

use std::collections::VecDeque;
use std::ops::Range;

use trimaran_metadata::record::CopyEnd;
use trimaran_types::{Offset, TopicId};

use super::ending::first_diverged;

/// What is known about a topic that is to follow its former copy.
#[derive(Debug, Clone)]
pub struct ReversalFacts {
    /// The ids of the original and of the copy, according to the request.
    pub requested_ids: (Option<TopicId>, TopicId),
    /// The id of the topic of this name here.
    pub local_id: Option<TopicId>,
    /// The id of the topic of this name in the new source.
    pub source_id: Option<TopicId>,
    /// Where the copy of each partition ended.
    pub ends: Vec<Offset>,
    /// Where this cluster's own copy of the new source's topic ended, if it has had one.
    pub own_ends: Vec<Option<Offset>>,
}

/// Why a topic must not be reversed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReversalError {
    /// The request went to another cluster.
    #[error(
        "this cluster does not have its original; send the reversal to the mirror's former source, or create a new mirror there if the topic was deleted"
    )]
    NotTheOriginal,
    /// The request names another source.
    #[error(
        "the source does not have the promoted topic; name the cluster that is writable now as the source"
    )]
    NotTheCopy,
    /// The request is from before a round trip, and would remove everything since.
    #[error(
        "it was promoted here after the other cluster's copy had ended; if the reversal is intended, delete this cluster's mirror first"
    )]
    Outdated,
}

impl ReversalFacts {
    /// Returns the id of the topic to reverse.
    ///
    /// # Errors
    /// Fails unless the two topics are the original and its latest copy.
    pub fn admit(&self) -> Result<TopicId, ReversalError> {
        let (original, copy) = self.requested_ids;
        let id = self
            .local_id
            .filter(|id| Some(*id) == original)
            .ok_or(ReversalError::NotTheOriginal)?;
        if self.source_id != Some(copy) {
            return Err(ReversalError::NotTheCopy);
        }
        if self
            .own_ends
            .iter()
            .zip(&self.ends)
            .any(|(own, end)| *own > Some(*end))
        {
            return Err(ReversalError::Outdated);
        }
        Ok(id)
    }
}

/// How much of a log can stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommonPart {
    /// Everything before the end of the copy.
    Intact,
    /// Everything before the end of the copy, unless a later record may have replaced one in a compaction.
    Compacted,
    /// Nothing, once a second copy is complete.
    Unusable,
}

/// What the leader must do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReversalStep {
    /// Read what earlier attempts have committed, and call [`PartitionReversal::on_progress`].
    ReadProgress,
    /// Commit the diverged records at the start of this range, and call [`PartitionReversal::on_saved`].
    Save(Range<Offset>),
    /// Have the log truncated.
    Truncate {
        /// The new log end offset.
        offset: Offset,
        /// The number of saved records.
        records: u64,
        /// Whether the remaining records must be replaced with a second copy.
        copies_again: bool,
    },
}

/// The reversal of one partition. It keeps nothing that the next leader could not derive again.
#[derive(Debug)]
pub struct PartitionReversal {
    /// The offsets that may have unsaved records, in order.
    unsaved: VecDeque<Range<Offset>>,
    /// The number of saved records, once it is known.
    records: Option<u64>,
    cut_at: Offset,
    copies_again: bool,
}

impl PartitionReversal {
    /// Begins with a log to which nothing can be appended.
    pub fn new(log: Range<Offset>, copy: &CopyEnd, common: CommonPart) -> Self {
        let diverged = first_diverged(copy);
        let head = log.start
            ..copy
                .start
                .unwrap_or(Offset::ZERO)
                .min(diverged)
                .min(log.end);
        let tail = diverged.max(log.start)..log.end;
        let is_usable = match common {
            CommonPart::Intact => true,
            CommonPart::Compacted => diverged >= log.end,
            CommonPart::Unusable => false,
        };
        let has_common_records = log.start < copy.offset.min(log.end);
        Self {
            unsaved: [head, tail]
                .into_iter()
                .filter(|range| !range.is_empty())
                .collect(),
            records: None,
            cut_at: if is_usable || has_common_records {
                copy.offset
            } else {
                Offset::ZERO
            },
            copies_again: !is_usable && has_common_records,
        }
    }

    /// Returns the next step. The log is truncated only when nothing is left to save.
    pub fn step(&self) -> ReversalStep {
        match (self.unsaved.front(), self.records) {
            (Some(_), None) => ReversalStep::ReadProgress,
            (Some(range), Some(_)) => ReversalStep::Save(range.clone()),
            (None, records) => ReversalStep::Truncate {
                offset: self.cut_at,
                records: records.unwrap_or(0),
                copies_again: self.copies_again,
            },
        }
    }

    /// Continues after `records` saved records, of which the last had the offset `last_saved`.
    ///
    /// # Panics
    /// Panics unless the step was `ReadProgress`.
    pub fn on_progress(&mut self, records: u64, last_saved: Option<Offset>) {
        assert_eq!(self.step(), ReversalStep::ReadProgress);
        self.records = Some(records);
        self.advance(last_saved.map_or(Offset::ZERO, Offset::next));
    }

    /// Notes that `records` more are committed, and that none before `next` is unsaved.
    ///
    /// # Panics
    /// Panics unless the step was `Save`, and has advanced.
    pub fn on_saved(&mut self, records: u64, next: Offset) {
        assert!(
            matches!(self.step(), ReversalStep::Save(range) if range.start < next),
            "{self:?} cannot advance to {next}"
        );
        self.records = self.records.map(|earlier| earlier + records);
        self.advance(next);
    }

    fn advance(&mut self, next: Offset) {
        for range in &mut self.unsaved {
            range.start = range.start.max(next);
        }
        self.unsaved.retain(|range| !range.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::ProducerId;

    use super::*;

    fn copy(start: i64, end: i64) -> CopyEnd {
        CopyEnd {
            offset: Offset(end),
            open_transactions: Vec::new(),
            start: Some(Offset(start)),
            last_crc: None,
        }
    }

    fn truncation(offset: i64, records: u64, copies_again: bool) -> ReversalStep {
        ReversalStep::Truncate {
            offset: Offset(offset),
            records,
            copies_again,
        }
    }

    #[test]
    fn both_ends_that_the_copy_lacks_are_saved_once_before_the_truncation() {
        let copy = CopyEnd {
            open_transactions: vec![(ProducerId(1), Offset(40))],
            ..copy(10, 50)
        };
        let mut reversal = PartitionReversal::new(Offset(2)..Offset(60), &copy, CommonPart::Intact);
        reversal.on_progress(3, Some(Offset(4)));
        for (range, records, next) in [(5..10, 5, 12), (40..60, 7, 55), (55..60, 5, 60)] {
            assert_eq!(
                reversal.step(),
                ReversalStep::Save(Offset(range.start)..Offset(range.end))
            );
            reversal.on_saved(records, Offset(next));
        }
        assert_eq!(reversal.step(), truncation(50, 20, false));
    }

    #[test]
    fn a_compacted_log_is_copied_again_if_it_has_diverged_at_all() {
        let begin =
            |end, common| PartitionReversal::new(Offset(0)..Offset(end), &copy(0, 50), common);
        assert_eq!(
            begin(50, CommonPart::Compacted).step(),
            truncation(50, 0, false)
        );
        assert_eq!(
            begin(50, CommonPart::Unusable).step(),
            truncation(50, 0, true)
        );
        assert_eq!(
            begin(0, CommonPart::Unusable).step(),
            truncation(0, 0, false)
        );
        let mut diverged = begin(51, CommonPart::Compacted);
        diverged.on_progress(0, None);
        diverged.on_saved(0, Offset(51));
        assert_eq!(diverged.step(), truncation(50, 0, true));
    }

    #[test]
    fn only_the_original_follows_its_latest_copy() {
        let [original, copy]: [TopicId; 2] =
            ["AAAAAAAAAAAAAAAAAAAAAg", "AAAAAAAAAAAAAAAAAAAAAw"].map(|id| id.parse().unwrap());
        for (local, source, own_end, expected) in [
            (original, copy, 5, Ok(original)),
            (copy, copy, 5, Err(ReversalError::NotTheOriginal)),
            (original, original, 5, Err(ReversalError::NotTheCopy)),
            (original, copy, 6, Err(ReversalError::Outdated)),
        ] {
            let facts = ReversalFacts {
                requested_ids: (Some(original), copy),
                local_id: Some(local),
                source_id: Some(source),
                ends: vec![Offset(5)],
                own_ends: vec![Some(Offset(own_end))],
            };
            assert_eq!(facts.admit(), expected);
        }
    }
}
