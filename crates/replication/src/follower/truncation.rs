//! Computes where to truncate a log that diverges from the leader's (KIP-101, KIP-279).

use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::{Action, Follower};

impl Follower {
    /// Chooses the action for a diverging `epoch` that ends at `end` in the leader's log.
    ///
    /// If the local log has that epoch, the follower keeps the common prefix. Otherwise it keeps
    /// its earlier epochs in full and fetches again, because those may diverge too (KIP-279).
    pub(super) fn truncation_action(
        &self,
        epoch: LeaderEpoch,
        end: Offset,
        end_offset_for_epoch: impl FnOnce(LeaderEpoch) -> Option<(LeaderEpoch, Offset)>,
    ) -> Action {
        let log_end = self.positions.log_end;
        let to = match end_offset_for_epoch(epoch) {
            Some((local_epoch, local_end)) if local_epoch == epoch => local_end.min(end),
            Some((_, local_end)) => local_end,
            None => end,
        };
        if to >= log_end {
            // There is nothing to truncate, so retrying immediately would cause a busy loop.
            return Action::BackOff {
                error: KafkaError::CorruptMessage,
            };
        }
        if to < self.positions.log_start {
            return Action::TruncateFullyAndStartAt { at: to };
        }
        Action::TruncateTo {
            to,
            below_high_watermark: to < self.high_watermark,
        }
    }
}
