//! [`GroupCopier`] copies the retained records of one group of segments, and swaps the copy in.

use std::time::Duration;

use super::filter::{BatchFilter, FilterDecision};
use super::pass::PassContext;
use super::segment_batches::SegmentBatches;
use super::segment_copy::{SegmentCopy, remove_copy};
use super::{CleanControl, CleanError, CleanedSegment};
use crate::log::shared::SegmentView;
use crate::segment::aborted::{AbortedTransaction, TxnIndexChecksum};
use trimaran_types::Offset;

/// Compacts one group of segments.
pub(super) struct GroupCopier<'a> {
    pub(super) task: &'a PassContext<'a>,
    pub(super) sources: &'a [SegmentView],
    /// The base offset of the segment after the group.
    pub(super) end: Offset,
    pub(super) io_bytes: usize,
    pub(super) interval_bytes: u32,
}

impl<'a> GroupCopier<'a> {
    /// Copies the group and swaps the copy in, unless nothing would change. Returns the group's
    /// resulting size.
    pub(super) fn run(
        &self,
        filter: &mut BatchFilter<'_>,
        control: &mut dyn CleanControl,
    ) -> Result<u64, CleanError> {
        let base = self.sources[0].base;
        let copied = self.copy(filter, control);
        if copied.is_err() {
            remove_copy(self.task.shared, base);
        }
        let Some(bytes) = copied? else {
            return Ok(self.sources.iter().map(|source| source.bytes).sum());
        };
        let truncations = self.task.plan.truncations;
        let aborted = TxnIndexChecksum::from_entries(&self.aborted(filter));
        let (sources, purged_end) = (self.sources.to_vec(), filter.purged_end);
        let cleaned = CleanedSegment::new(sources, bytes, truncations, aborted, purged_end);
        let replaced = self
            .sync_journalled()
            .and_then(|()| Ok(control.replace(cleaned)?));
        match replaced {
            Ok(replaced) => replaced.remove_old_files(),
            Err(error) => {
                remove_copy(self.task.shared, base);
                return Err(error);
            }
        }
        Ok(bytes)
    }

    /// The swap purges this log from the journal, which requires syncing files while the log's owner
    /// waits. This syncs most of those files in advance to shorten the wait.
    fn sync_journalled(&self) -> Result<(), CleanError> {
        let shared = self.task.shared;
        let Some(journal) = &shared.context.journal else {
            return Ok(());
        };
        let should_continue = || shared.cleaning.pause(Duration::ZERO);
        journal.sync_files(&shared.dir, should_continue)?;
        should_continue().then_some(()).ok_or(CleanError::Stopped)
    }

    /// Writes the retained batches and returns their size. Returns `None`, without writing
    /// anything, if the group is a single unchanged segment.
    fn copy(
        &self,
        filter: &mut BatchFilter<'_>,
        control: &mut dyn CleanControl,
    ) -> Result<Option<u64>, CleanError> {
        let mut copy = match self.sources {
            [_] => None,
            _ => Some(self.create()?),
        };
        filter.removed_markers.clear();
        filter.purge_limit = control.purge_limit();
        filter.purged_end = None;
        let mut modified_at = None;
        for (at, source) in self.sources.iter().enumerate() {
            let next = self.sources.get(at + 1).map(|next| next.base);
            let (is_last_source, end) = (next.is_none(), next.unwrap_or(self.end));
            let mut batches = SegmentBatches::open(self.task.shared, source, end, self.io_bytes)?;
            modified_at = batches.modified_at().max(modified_at);
            loop {
                let position = batches.position();
                let Some(batch) = batches.next()? else { break };
                self.task.throttle(batches.take_read_bytes(), control)?;
                let is_last = is_last_source && batches.position() >= source.bytes;
                let decision =
                    filter
                        .filter(&batch, is_last)
                        .map_err(|cause| CleanError::Records {
                            path: batches.path().clone(),
                            offset: batch.header().base_offset,
                            cause,
                        })?;
                if decision != FilterDecision::RetainAll && copy.is_none() {
                    copy = Some(self.create_with_prefix(source, position, control)?);
                }
                let written = match (&mut copy, &decision) {
                    (Some(copy), FilterDecision::RetainAll) => copy.push(&batch)?,
                    (Some(copy), FilterDecision::Replace(part)) => copy.push(part)?,
                    _ => 0,
                };
                self.task.throttle(written, control)?;
            }
        }
        let aborted = self.aborted(filter);
        copy.map(|copy| copy.finish(&aborted, modified_at))
            .transpose()
    }

    /// Returns the aborted transactions whose markers are in the group and are retained. Their
    /// records are removed, but a consumer may already have fetched them.
    fn aborted(&self, filter: &BatchFilter<'_>) -> Vec<AbortedTransaction> {
        let base = self.sources[0].base;
        let is_retained = |entry: &&AbortedTransaction| {
            entry.last >= base
                && entry.last < self.end
                && !filter.removed_markers.contains(&entry.last)
        };
        self.task
            .aborted
            .iter()
            .filter(is_retained)
            .copied()
            .collect()
    }

    fn create(&self) -> Result<SegmentCopy<'a>, CleanError> {
        SegmentCopy::create(
            self.task.shared,
            self.sources[0].base,
            self.io_bytes,
            self.interval_bytes,
        )
    }

    /// Creates a copy that starts with the first `end` bytes of the source, unchanged.
    fn create_with_prefix(
        &self,
        source: &SegmentView,
        end: u64,
        control: &mut dyn CleanControl,
    ) -> Result<SegmentCopy<'a>, CleanError> {
        let mut copy = self.create()?;
        let prefix = SegmentBatches::open(self.task.shared, source, self.end, self.io_bytes)?;
        let mut prefix = prefix.up_to(end);
        while let Some(batch) = prefix.next()? {
            let bytes = prefix.take_read_bytes() + copy.push(&batch)?;
            self.task.throttle(bytes, control)?;
        }
        Ok(copy)
    }
}
