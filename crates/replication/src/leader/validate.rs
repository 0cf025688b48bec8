//! Checks the invariants that the `leader` module documents.

use trimaran_types::{BrokerId, Offset, PartitionEpoch};

use super::isr_state::IsrState;
use super::{IsrChange, Leader};
use crate::{Durability, LogPositions};

/// A violated leader invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLeader {
    /// The log's bounds contradict each other.
    #[error("positions out of order: {0:?}")]
    Positions(LogPositions),
    /// The high watermark is outside the log.
    #[error("high watermark {0} outside the log")]
    HighWatermark(Offset),
    /// Acknowledgements require a sync, but the high watermark exceeds the flushed end offset.
    #[error("high watermark {high_watermark} above the flushed end {flushed_end}")]
    NotSynced {
        /// The high watermark.
        high_watermark: Offset,
        /// The flushed end offset.
        flushed_end: Offset,
    },
    /// A change is in flight that is not based on the committed state.
    #[error("a change in flight is based on partition epoch {0}")]
    StaleProposal(PartitionEpoch),
    /// A member of the ISR is proposed to join it.
    #[error("broker {0} is proposed to join the ISR but is already a member")]
    AlreadyInIsr(BrokerId),
    /// A waiter is out of order, or should already have been acknowledged.
    #[error("a waiter ends at {end}, before {end_min}")]
    Waiter {
        /// The waiter's end offset.
        end: Offset,
        /// The lowest valid end offset.
        end_min: Offset,
    },
}

impl Leader {
    /// Checks every invariant.
    pub fn validate(&self) -> Result<(), InvalidLeader> {
        let (positions, high_watermark) = (&self.positions, self.high_watermark);
        if !positions.are_ordered() {
            return Err(InvalidLeader::Positions(*positions));
        }
        if high_watermark < positions.log_start || high_watermark > positions.log_end {
            return Err(InvalidLeader::HighWatermark(high_watermark));
        }
        let flushed_end = positions.flushed_end;
        if self.settings.durability == Durability::Synced
            && high_watermark > flushed_end.max(self.synced_above)
        {
            return Err(InvalidLeader::NotSynced {
                high_watermark,
                flushed_end,
            });
        }
        if let IsrState::Pending { proposal, .. } = &self.isr_state {
            if proposal.partition_epoch != self.committed.partition_epoch {
                return Err(InvalidLeader::StaleProposal(proposal.partition_epoch));
            }
            if let IsrChange::Expand(id) | IsrChange::BumpEpoch { excluded: id } = proposal.change
                && self.committed.isr.contains(&id)
            {
                return Err(InvalidLeader::AlreadyInIsr(id));
            }
        }
        let mut end_min = high_watermark.next();
        for waiter in self.waiters.iter() {
            if waiter.end < end_min || waiter.base_offset >= waiter.end {
                return Err(InvalidLeader::Waiter {
                    end: waiter.end,
                    end_min,
                });
            }
            end_min = waiter.end;
        }
        Ok(())
    }

    /// Panics in debug builds if an invariant is violated, so that the failure points at the event
    /// that caused it.
    pub(super) fn debug_assert_valid(&self) {
        debug_assert_eq!(self.validate(), Ok(()), "{self:?}");
    }
}
