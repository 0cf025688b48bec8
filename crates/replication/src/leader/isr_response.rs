//! Handles the controllers' response to an ISR proposal.

use trimaran_types::{KafkaError, MonotonicTime, PartitionEpoch};

use super::isr_state::IsrState;
use super::{Action, IsrChange, Leader};

/// The delay before the next proposal after a definitive rejection.
const REJECTION_BACKOFF_MS: u64 = 100;

/// The result of an ISR proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsrResponse {
    /// The change is committed. The leader applies it only when it arrives through the metadata
    /// log, which preserves order: a smaller ISR may depend on an earlier increase of the minimum
    /// ISR that this leader has not seen yet.
    Committed,
    /// An attempt got no response. It may still be applied at any time while the partition epoch is
    /// unchanged. The proposal continues to be retried.
    NoResponse,
    /// The proposal was rejected, or failed with an unknown outcome.
    Failed(KafkaError),
}

impl Leader {
    /// Handles the response to the proposal that was based on the partition epoch `base_epoch`. The
    /// response is ignored unless that proposal is still pending.
    pub fn on_isr_response(
        &mut self,
        now: MonotonicTime,
        base_epoch: PartitionEpoch,
        response: IsrResponse,
        actions: &mut Vec<Action>,
    ) {
        let IsrState::Pending {
            proposal,
            has_unresolved_attempt,
        } = &mut self.isr_state
        else {
            return;
        };
        if proposal.partition_epoch != base_epoch {
            return;
        }
        match response {
            IsrResponse::Committed => {}
            IsrResponse::NoResponse => *has_unresolved_attempt = true,
            IsrResponse::Failed(error) => match failure_action(error) {
                FailureAction::Revert => self.revert(now, actions),
                FailureAction::AwaitMetadata => {}
                FailureAction::Resend => actions.push(Action::ProposeIsr(proposal.clone())),
            },
        }
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }

    /// Abandons a definitively rejected proposal. If an earlier attempt may still be applied, the
    /// replica that it adds stays in the maximal ISR until a new partition epoch fences that
    /// attempt.
    fn revert(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        let IsrState::Pending {
            proposal,
            has_unresolved_attempt,
        } = &self.isr_state
        else {
            return;
        };
        let joining = match proposal.change {
            IsrChange::Expand(id) if *has_unresolved_attempt => Some(id),
            IsrChange::BumpEpoch { excluded: without } => Some(without),
            IsrChange::Expand(_) | IsrChange::Shrink(_) | IsrChange::CompleteReassignment => None,
        };
        if let Some(without) = joining {
            let members = self.committed.isr.clone();
            self.propose(
                &members,
                IsrChange::BumpEpoch { excluded: without },
                actions,
            );
        } else {
            self.isr_state = IsrState::Committed;
            self.proposals_resume_at = now.plus_ms(REJECTION_BACKOFF_MS);
        }
    }
}

enum FailureAction {
    Revert,
    AwaitMetadata,
    Resend,
}

/// Classifies an error as Kafka does (KIP-497). The leader reverts a proposal only if the error
/// proves that it was not and will not be applied.
const fn failure_action(error: KafkaError) -> FailureAction {
    use KafkaError as E;
    match error {
        E::IneligibleReplica => FailureAction::Revert,
        E::FencedLeaderEpoch
        | E::InvalidUpdateVersion
        | E::InvalidRequest
        | E::UnknownTopicId
        | E::UnknownTopicOrPartition
        | E::NewLeaderElected => FailureAction::AwaitMetadata,
        _ => FailureAction::Resend,
    }
}
