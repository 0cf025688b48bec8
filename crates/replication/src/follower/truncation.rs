//! Computes where to truncate a log that diverges from the leader's (KIP-101, KIP-279), and
//! refuses to truncate committed records without evidence (ADR 0060).

use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::{Action, Follower};

/// The facts that can justify a truncation below the high watermark. The default justifies none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TruncationEvidence {
    /// The last leader epoch that was allowed to begin without all committed records.
    pub unclean_epoch: Option<LeaderEpoch>,
    /// Whether compaction may have removed whole epochs from the leader's log.
    pub is_compacted: bool,
    /// Whether the leader was elected to recover records, so that its log is known to differ from
    /// its predecessor's.
    pub is_recovering: bool,
    /// The last leader epoch whose leader did not take over from a running ISR. It may have lacked
    /// acknowledged records, so those of earlier epochs are saved before a truncation (ADR 0070).
    pub empty_isr_epoch: Option<LeaderEpoch>,
}

impl Follower {
    /// Replaces the evidence with which the following responses are judged.
    pub const fn set_evidence(&mut self, evidence: TruncationEvidence) {
        self.evidence = evidence;
    }

    /// Chooses the actions for a diverging `epoch` that ends at `end` in the leader's log.
    ///
    /// If the local log has that epoch, the follower keeps the common prefix. Otherwise it keeps
    /// its earlier epochs in full and fetches again, because those may diverge too (KIP-279).
    pub(super) fn handle_divergence(
        &mut self,
        epoch: LeaderEpoch,
        end: Offset,
        leader_log_start: Offset,
        records_end: Option<Offset>,
        end_offset_for_epoch: impl FnOnce(LeaderEpoch) -> Option<(LeaderEpoch, Offset)>,
    ) -> Vec<Action> {
        let log_end = self.positions.log_end;
        let to = match end_offset_for_epoch(epoch) {
            Some((local_epoch, local_end)) if local_epoch == epoch => local_end.min(end),
            Some((_, local_end)) => local_end,
            None => end,
        };
        if to >= log_end {
            // There is nothing to truncate, so retrying immediately would cause a busy loop.
            return vec![Action::BackOff {
                error: KafkaError::CorruptMessage,
            }];
        }
        // A leader does not know the epochs of records that compaction or retention removed before
        // it copied the log. Then only the start of its next epoch shows which offsets it has had.
        // That explains only a gap, and not other records at the same offsets.
        let may_have_gap = self.evidence.is_compacted && records_end <= Some(to);
        let may_lack_epochs =
            !self.evidence.is_recovering && (may_have_gap || leader_log_start >= end);
        let differs_from = if may_lack_epochs { end } else { to };
        if self.must_keep(differs_from) {
            self.parked = true;
            return vec![Action::KeepCommitted { from: differs_from }];
        }
        let truncation = match to < self.positions.log_start {
            true => Action::TruncateFullyAndStartAt { at: to },
            false => Action::TruncateTo {
                to,
                below_high_watermark: to < self.high_watermark,
            },
        };
        let saving = self.save_tail(
            differs_from.max(self.positions.log_start),
            differs_from < end,
        );
        saving.into_iter().chain([truncation]).collect()
    }

    /// Returns the action that saves the records from `from` on, if an election without an ISR may have
    /// omitted acknowledged ones. The high watermark cannot tell, because it lags after a crash.
    pub(super) fn save_tail(&self, from: Offset, is_newer: bool) -> Option<Action> {
        let may_be_acknowledged = self.last_epoch < self.evidence.empty_isr_epoch;
        (may_be_acknowledged && from < self.positions.log_end).then_some(Action::SaveTail {
            from,
            is_committed: from < self.high_watermark,
            is_newer,
        })
    }

    /// Returns whether the log has committed records at or after `from` whose loss no unclean
    /// election explains. An election explains nothing once the log has a later record, because
    /// the log was truncated for it before that record was appended.
    fn must_keep(&self, from: Offset) -> bool {
        let has_committed = from.max(self.positions.log_start) < self.high_watermark;
        has_committed && self.last_epoch >= self.evidence.unclean_epoch
    }
}
