//! The owner's part in compaction: it swaps in cleaned segments and tracks the log's purged end
//! offset (ADR 0030).

use tokio::sync::oneshot;
use trimaran_commit_log::{
    CleanedSegment, ProducerPosition, ReplaceError, ReplacedFiles, TruncateError,
};
use trimaran_records::BatchHeader;
use trimaran_types::Offset;
use trimaran_types::replica::FetchPartitionResult;

use super::event::Event;
use super::owner::Owner;
use super::role::Role;
use super::{PartitionHandle, PartitionRole};

impl PartitionHandle {
    /// Makes the owner swap in a cleaned segment. Blocks, so do not call it on a runtime thread.
    ///
    /// # Errors
    /// Fails like [`trimaran_commit_log::Log::replace_segments`], and with `ReplaceError::Changed`
    /// if the owner has stopped.
    pub(crate) fn replace_segments_blocking(
        &self,
        cleaned: CleanedSegment,
    ) -> Result<ReplacedFiles, ReplaceError> {
        let (reply, receiver) = oneshot::channel();
        let event = Event::ReplaceSegments(Box::new((cleaned, reply)));
        if !self.send_blocking(event) {
            return Err(ReplaceError::Changed);
        }
        receiver
            .blocking_recv()
            .unwrap_or(Err(ReplaceError::Changed))
    }

    /// Returns each producer's last position, or `None` if the owner has stopped. Blocks, so do not
    /// call it on a runtime thread.
    pub(crate) fn producer_ends_blocking(&self) -> Option<Vec<ProducerPosition>> {
        let (reply, receiver) = oneshot::channel();
        self.send_blocking(Event::ProducerEnds(reply))
            .then(|| receiver.blocking_recv().ok())
            .flatten()
    }

    /// Returns the offset from which the cleaner must retain tombstones and markers for a follower
    /// that is still catching up. Blocks, so do not call it on a runtime thread.
    pub(crate) fn purge_limit_blocking(&self) -> Option<Offset> {
        let (reply, limit) = oneshot::channel();
        self.send_blocking(Event::PurgeLimit(reply));
        // If the owner has stopped, the limit is irrelevant because the segment swap will fail.
        limit.blocking_recv().ok().flatten()
    }

    /// Returns whether the log can be cleaned, which requires that the replica has neither failed
    /// nor stopped.
    pub(crate) fn is_in_service(&self) -> bool {
        !matches!(
            self.status().role,
            PartitionRole::Failed | PartitionRole::Stopped
        )
    }
}

impl Owner {
    pub(super) fn reply_producer_ends(&self, reply: oneshot::Sender<Vec<ProducerPosition>>) {
        let _ = reply.send(self.log.producer_positions());
    }

    /// Swaps in a cleaned segment, blocking for several syncs. Running in the owner excludes a
    /// concurrent truncation.
    pub(super) fn replace_segments(
        &mut self,
        cleaned: &CleanedSegment,
        reply: oneshot::Sender<Result<ReplacedFiles, ReplaceError>>,
    ) {
        let replaced = self.log.replace_segments(cleaned);
        if let Err(ReplaceError::DirFailed(failed)) = &replaced {
            self.fail(&failed.to_string());
        }
        if let (Ok(_), Some(end), Role::Leader(leader)) =
            (&replaced, cleaned.purged_end(), &mut self.role)
        {
            leader.purged(end);
        }
        let _ = reply.send(replaced);
    }

    pub(super) fn send_purge_limit(&self, reply: oneshot::Sender<Option<Offset>>) {
        let _ = reply.send(match &self.role {
            Role::Leader(leader) => leader.purge_limit(self.now()),
            _ => None,
        });
    }

    /// Returns the purged end offset that this follower must record before it appends the fetched
    /// batches, or `None` if the recorded offset already covers them.
    ///
    /// Any record that is missing from the batches may have been a tombstone or a marker. The
    /// leader's high watermark bounds all later gaps, so a long catch-up records the offset once
    /// instead of on every fetch.
    pub(super) fn inherited_purged_end(&self, fetched: &FetchPartitionResult) -> Option<Offset> {
        let mut compacted_end = None;
        let (mut rest, mut expected) = (&fetched.records[..], self.log.log_end());
        while let Ok(header) = BatchHeader::parse(rest) {
            if !header.is_dense() {
                compacted_end = Some(header.next_offset());
            } else if header.base_offset > expected {
                compacted_end = Some(header.base_offset);
            }
            expected = header.next_offset();
            rest = rest.get(header.total_bytes()..).unwrap_or_default();
        }
        let unrecorded = compacted_end.filter(|end| *end > self.log.purged_end())?;
        Some(unrecorded.max(fetched.high_watermark))
    }

    /// Empties the log of a follower that has missed a purge.
    pub(super) fn discard_log(&mut self) -> Result<(), TruncateError> {
        tracing::warn!(
            partition = %self.name, log_end = %self.log.log_end(),
            "the leader may have removed tombstones or transaction markers that this replica never received; \
             copying the whole log again"
        );
        // Truncation removes the newest segments first, so a crash leaves a valid prefix of the log.
        self.log.truncate_to(self.log.log_start())?;
        // This also discards the state of transactions that began below the log start offset.
        self.log.truncate_fully_and_start_at(Offset::ZERO)
    }
}
