//! Handles the leader's response to a follower's fetch.

use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::{Action, FetchPosition, FetchedRecords, Follower, LeaderBounds, LeaderResponse};
use crate::RESYNC_EPOCH;

impl Follower {
    /// Handles the response to the fetch that was sent with the position `request`.
    ///
    /// A response for another epoch or position is stale and is ignored. `end_offset_for_epoch`
    /// looks up an epoch in the local log, as described at
    /// [`Leader::on_fetch`](crate::leader::Leader::on_fetch).
    #[must_use]
    pub fn on_fetch_response(
        &mut self,
        request: &FetchPosition,
        response: &LeaderResponse,
        end_offset_for_epoch: impl FnOnce(LeaderEpoch) -> Option<(LeaderEpoch, Offset)>,
    ) -> Vec<Action> {
        let is_current = request.leader_epoch == self.leader_epoch
            && request.fetch_offset == self.positions.log_end
            && request.last_fetched_epoch == self.last_epoch;
        if !is_current || self.parked {
            return Vec::new();
        }
        let mut actions = Vec::new();
        match response {
            LeaderResponse::Records { bounds, records } => {
                self.handle_records(*bounds, *records, &mut actions);
            }
            LeaderResponse::Diverging { epoch, .. } if *epoch == RESYNC_EPOCH => {
                actions.push(Action::ResyncFromStart);
            }
            LeaderResponse::Diverging {
                epoch,
                end,
                log_start,
                records_end,
            } => {
                actions.extend(self.handle_divergence(
                    *epoch,
                    *end,
                    *log_start,
                    *records_end,
                    end_offset_for_epoch,
                ));
            }
            LeaderResponse::Rejected { error, bounds } => {
                let action = self.handle_fetch_error(*error, *bounds);
                // The recovered log may have deleted these offsets before an outdated leader used them again.
                if self.evidence.is_recovering
                    && matches!(action, Action::TruncateFullyAndStartAt { .. })
                {
                    actions.extend(self.save_tail(self.positions.log_start, true));
                }
                actions.push(action);
            }
        }
        self.debug_assert_valid();
        actions
    }

    fn handle_records(
        &mut self,
        bounds: LeaderBounds,
        records: Option<FetchedRecords>,
        actions: &mut Vec<Action>,
    ) {
        if let Some(records) = records {
            if !self.can_append(&records) {
                actions.push(Action::BackOff {
                    error: KafkaError::CorruptMessage,
                });
                return;
            }
            actions.push(Action::Append);
        }
        let log_start = bounds.log_start;
        if log_start > self.positions.log_start && log_start <= self.positions.log_end {
            actions.push(Action::RaiseLogStart { to: log_start });
        }
        self.leader_high_watermark = bounds.high_watermark;
        self.follow_high_watermark(actions);
    }

    /// Returns whether the batches continue the log and have no epoch above the current leader
    /// epoch.
    ///
    /// A batch may start below the log end offset only if the log is empty, because the leader's
    /// log start offset may lie inside a batch (KIP-107). It may start above the log end offset if
    /// the leader's log is compacted: the leader returns the first batch that reaches the fetch
    /// offset, which skips any gap.
    fn can_append(&self, records: &FetchedRecords) -> bool {
        let is_empty = self.positions.log_start == self.positions.log_end;
        let continues = is_empty || records.base_offset >= self.positions.log_end;
        continues && records.last_epoch <= self.leader_epoch
    }

    /// Chooses the action for a fetch error. As in Kafka, a fetch below the leader's log start
    /// offset restarts the log there.
    fn handle_fetch_error(&mut self, error: KafkaError, bounds: LeaderBounds) -> Action {
        use KafkaError as E;
        match error {
            E::OffsetOutOfRange => self.handle_out_of_range(bounds),
            // The leader has a newer epoch, so retrying is useless until this replica's metadata
            // catches up.
            E::FencedLeaderEpoch => {
                self.parked = true;
                Action::Park { error }
            }
            _ => Action::BackOff { error },
        }
    }

    /// Handles `OFFSET_OUT_OF_RANGE`. A non-empty log that extends beyond the leader's is reported
    /// as divergence instead, so two cases remain: the leader's retention has overtaken this log,
    /// or this log is empty and at a different offset. Records within the leader's range are never
    /// deleted.
    fn handle_out_of_range(&self, bounds: LeaderBounds) -> Action {
        let is_empty = self.positions.log_start == self.positions.log_end;
        if self.positions.log_end < bounds.log_start
            || (is_empty && self.positions.log_end != bounds.log_start)
        {
            return Action::TruncateFullyAndStartAt {
                at: bounds.log_start,
            };
        }
        Action::BackOff {
            error: KafkaError::OffsetOutOfRange,
        }
    }

    pub(super) fn follow_high_watermark(&mut self, actions: &mut Vec<Action>) {
        let new_high_watermark = self.leader_high_watermark.min(self.positions.log_end);
        if new_high_watermark > self.high_watermark {
            self.high_watermark = new_high_watermark;
            actions.push(Action::AdvanceHighWatermark {
                to: new_high_watermark,
            });
        }
    }
}
