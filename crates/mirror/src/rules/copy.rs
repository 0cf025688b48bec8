//! [`PartitionCopy`]: decides what to fetch for one partition, what to append, and when to stop.
//!
//! The state is rebuilt from the log after every interruption. Its first fetch then asks for the log's
//! last batch again, and copying continues only if the source still has it. That detects a truncation
//! of the source without storing the source's leader epochs.

use trimaran_metadata::record::MirrorStop;
use trimaran_records::{OFFSET_SPAN_MAX, RecordBatch, fillers};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::batches::{SourceBatches, abort_markers};
use super::compare::compare;
use super::tombstones::TombstoneRisk;

/// The local log from which a copy continues.
#[derive(Debug, Clone)]
pub struct CopyStart {
    /// The log end offset.
    pub log_end: Offset,
    /// The last batch, unless the log is empty.
    pub last_batch: Option<RecordBatch>,
    /// Whether the topic is compacted.
    pub is_compacted: bool,
    /// Whether an operator lets the copy skip records here, and if so the transactions that are open.
    /// Their markers may be among the skipped records.
    pub accepted_loss: Option<Vec<(ProducerId, ProducerEpoch)>>,
    /// The offset at which the accepted loss ends, if it is limited.
    pub skips_until: Option<Offset>,
    /// Whether an empty log may begin at the source's log start offset, wherever that is.
    pub may_begin_late: bool,
}

/// The source's response to a fetch at [`PartitionCopy::fetch_offset`].
#[derive(Debug)]
pub struct SourceRecords {
    /// The records.
    pub content: SourceBatches,
    /// The source's high watermark.
    pub high_watermark: Offset,
}

/// What the fetcher must do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Fetch again.
    Continue,
    /// Append these batches, and discard the state if that fails.
    Append(Vec<RecordBatch>),
    /// Stop the partition, unless the remedy applies.
    Stop(MirrorStop, Option<Remedy>),
}

/// How a copy may continue without an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// It is replaced with a second copy.
    CopyAgain,
    /// It continues at this offset, if all the source's groups have read the records before it.
    SkipTo(Offset),
}

/// The state of one partition's copy.
#[derive(Debug)]
pub struct PartitionCopy {
    log_end: Offset,
    /// The next offset to copy. It is above the log end while records are skipped.
    next: Offset,
    /// The log's last batch, until the source has returned it.
    unconfirmed: Option<RecordBatch>,
    /// Whether the next fetch asks if the source's log reaches the log end at all.
    probes_end: bool,
    skips_until: Option<Offset>,
    may_begin_late: bool,
    is_compacted: bool,
    accepted_loss: Option<Vec<(ProducerId, ProducerEpoch)>>,
}

impl PartitionCopy {
    /// Continues the copy at the end of the local log.
    pub fn new(start: CopyStart) -> Self {
        Self {
            log_end: start.log_end,
            next: start.log_end,
            unconfirmed: start.last_batch.filter(|it| it.header().record_count > 0),
            probes_end: false,
            skips_until: start.skips_until,
            may_begin_late: start.may_begin_late,
            is_compacted: start.is_compacted,
            accepted_loss: start.accepted_loss,
        }
    }

    /// Returns the batches that continue a log at `log_end`. `content` is the next part of a second copy, whose log begins at `start`.
    pub fn continue_from_copy(
        log_end: Offset,
        start: Offset,
        content: SourceBatches,
        now: Timestamp,
    ) -> Step {
        let mut copy = Self::new(CopyStart {
            log_end,
            last_batch: None,
            is_compacted: false,
            accepted_loss: None,
            skips_until: None,
            may_begin_late: true,
        });
        copy.next = start.max(log_end);
        let high_watermark = copy.next;
        copy.on_records(
            SourceRecords {
                content,
                high_watermark,
            },
            TombstoneRisk::None,
            now,
        )
    }

    /// Returns the offset at which to fetch.
    pub fn fetch_offset(&self) -> Offset {
        match self.unconfirmed.is_some() && !self.probes_end {
            true => self.log_end.plus(-1),
            false => self.next,
        }
    }

    /// Returns whether the source's log is known to continue the local one.
    pub const fn is_confirmed(&self) -> bool {
        self.unconfirmed.is_none()
    }

    /// Handles `OFFSET_OUT_OF_RANGE`. `source_start` is the source's log start offset after that.
    pub fn on_out_of_range(&mut self, source_start: Offset) -> Step {
        let (end, fetch_offset) = (self.log_end, self.fetch_offset());
        if source_start <= fetch_offset {
            return self.stop(
                false,
                format!("the source's log has been truncated below offset {end}"),
            );
        }
        let is_beginning = end == Offset::ZERO && self.may_begin_late;
        let is_accepted = self.accepted_loss.is_some()
            && self.skips_until.is_none_or(|until| source_start <= until);
        if source_start > end && !is_beginning && !is_accepted {
            let last = source_start.plus(-1);
            let cause =
                format!("the source deleted offsets {end} to {last} before they were copied");
            return self.stop_for_loss(cause, Some(Remedy::SkipTo(source_start)));
        }
        (self.unconfirmed, self.next) = (None, source_start.max(self.next));
        Step::Continue
    }

    /// Handles a response without an error.
    pub fn on_records(
        &mut self,
        response: SourceRecords,
        risk: TombstoneRisk,
        now: Timestamp,
    ) -> Step {
        if let Some(error) = &response.content.damage {
            let offset = self.fetch_offset();
            return self.stop(
                false,
                format!("the source's batch at offset {offset} is invalid: {error}"),
            );
        }
        if let Some(step) = self.confirm(&response) {
            return step;
        }
        let SourceBatches {
            old_format_end,
            mut batches,
            ..
        } = response.content;
        if let Some(end) = old_format_end.filter(|end| *end > self.next) {
            if self.accepted_loss.is_none() {
                let offset = self.next;
                return self.stop(true, format!("the record at offset {offset} has message format 0 or 1, which Trimaran does not store"));
            }
            self.next = end;
        }
        batches.retain(|batch| batch.header().next_offset() > self.log_end);
        let first = batches.first().map(|batch| batch.header().base_offset);
        let first = match first {
            Some(first) if first < self.log_end => {
                return self.diverged(first, "a batch of the source overlaps the copy");
            }
            Some(first) => first,
            // The source has no records after those that were skipped.
            None if self.log_end < self.next && response.high_watermark <= self.next => self.next,
            None => return Step::Continue,
        };
        if self.is_compacted
            && risk != TombstoneRisk::None
            && self.accepted_loss.is_none()
            && has_gap(&batches, self.next)
        {
            let cause = "the copy was behind for longer than delete.retention.ms, so the source may have removed tombstones or transaction markers that are missing here";
            let remedy = (risk == TombstoneRisk::StaleCopy).then_some(Remedy::CopyAgain);
            return self.stop_for_loss(cause.to_owned(), remedy);
        }
        self.append(first, batches, now)
    }

    /// Compares the log's last batch with the source's. Returns `None` if the copy may continue.
    fn confirm(&mut self, response: &SourceRecords) -> Option<Step> {
        let last = self.unconfirmed.as_ref()?;
        let content = &response.content;
        if std::mem::take(&mut self.probes_end) {
            return Some(Step::Continue);
        }
        if content.batches.is_empty() && content.old_format_end.is_none() {
            // A new leader's high watermark may lag. Only a fetch beyond its log end proves a loss.
            self.probes_end = response.high_watermark < self.log_end;
            if !self.is_compacted || response.high_watermark != self.log_end {
                return Some(Step::Continue);
            }
        } else if content.old_format_end.is_none() || self.accepted_loss.is_none() {
            let range = last.header().base_offset..self.log_end;
            let is_in_range = |it: &&RecordBatch| it.header().base_offset < range.end;
            let mut counterparts = content.batches.iter().filter(is_in_range);
            // A salvage leaves a hole, and never gives its offsets to other records.
            let is_hole = counterparts.all(|it| it.header().record_count == 0);
            let comparison = compare(
                std::slice::from_ref(last),
                &content.batches,
                range,
                self.is_compacted,
            );
            match comparison.difference {
                Some((offset, cause)) if !is_hole => return Some(self.diverged(offset, cause)),
                Some((offset, _)) if self.accepted_loss.is_none() => {
                    let cause = format!(
                        "the source has lost the record at offset {offset}, which the copy keeps"
                    );
                    return Some(self.stop(true, cause));
                }
                _ => {}
            }
        }
        self.unconfirmed = None;
        None
    }

    /// Covers the offsets before `first`, so that the append begins at the log end.
    fn append(&mut self, first: Offset, batches: Vec<RecordBatch>, now: Timestamp) -> Step {
        let skipped =
            usize::try_from(self.next.min(first).distance_from(self.log_end)).unwrap_or(0);
        let open = self.accepted_loss.take().unwrap_or_default();
        let mut all: Vec<_> =
            abort_markers(open.into_iter().take(skipped), self.log_end, now).collect();
        all.extend(fillers(self.log_end.plus(all.len() as i64), first));
        let mut end = first;
        for batch in batches {
            // A segment's index cannot span a larger gap. The next append fills it.
            if batch.header().base_offset > end
                && batch.header().last_offset().distance_from(end) > OFFSET_SPAN_MAX
            {
                break;
            }
            end = batch.header().next_offset();
            all.push(batch);
        }
        (self.log_end, self.next) = (end, end);
        Step::Append(all)
    }

    fn diverged(&self, offset: Offset, cause: &str) -> Step {
        self.stop(
            false,
            format!(
                "the source's log has been truncated and rewritten: at offset {offset}, {cause}"
            ),
        )
    }

    const fn stop(&self, is_skippable: bool, cause: String) -> Step {
        Step::Stop(
            MirrorStop {
                at: self.log_end,
                is_skippable,
                cause,
            },
            None,
        )
    }

    const fn stop_for_loss(&self, cause: String, remedy: Option<Remedy>) -> Step {
        Step::Stop(
            MirrorStop {
                at: self.log_end,
                is_skippable: true,
                cause,
            },
            remedy,
        )
    }
}

/// Returns whether compaction has removed a record between `from` and the end of `batches`.
pub(crate) fn has_gap(batches: &[RecordBatch], mut from: Offset) -> bool {
    batches.iter().map(RecordBatch::header).any(|header| {
        let expected = std::mem::replace(&mut from, header.next_offset());
        header.base_offset > expected || !header.is_dense()
    })
}
