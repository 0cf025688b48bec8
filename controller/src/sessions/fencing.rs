//! Fences a broker. If the changes do not fit into one entry, further decisions follow immediately
//! until the fencing is complete.

use std::time::Duration;

use trimaran_metadata::{FenceReason, MetadataImage};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, TopicIdPartition};

use crate::decide::{Decision, DecisionError, FollowUp, brokers, partitions};
use crate::node::Node;
use crate::proposer::{Confirm, ProposeError};

/// The delay after moving actively written partitions, so that brokers apply those changes before
/// the bulk of the rest.
const DELAY_AFTER_URGENT: Duration = Duration::from_millis(50);

/// Why a broker is to be fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The session expired. It is checked again at decision time, so a late heartbeat prevents the
    /// fencing.
    SessionTimeout,
    /// The broker's session connection broke, and a new connection was refused.
    ConnectionRefused,
}

impl Cause {
    const fn reason(self) -> FenceReason {
        match self {
            Self::SessionTimeout => FenceReason::SessionTimeout,
            Self::ConnectionRefused => FenceReason::ConnectionRefused,
        }
    }
}

/// Fences `broker` with `epoch`. Succeeds if it is already fenced, unregistered or registered
/// again.
///
/// # Errors
/// Fails if the fencing was not committed; the caller retries while it is still needed.
pub(super) async fn fence(
    node: &Node,
    broker: BrokerId,
    epoch: BrokerEpoch,
    cause: Cause,
) -> Result<(), ProposeError> {
    let registered = (broker, epoch);
    let move_urgent_partitions = |partition_filter: Option<Vec<TopicIdPartition>>| {
        propose_step(
            node,
            registered,
            cause,
            Confirm::Nothing,
            move |view, reason| {
                brokers::fence_urgent_partitions(
                    view,
                    registered,
                    reason,
                    partition_filter.as_deref(),
                )
            },
        )
    };
    // Commit the changes to actively written partitions separately, so that brokers see them first.
    let written = node.sessions().lock().written_partitions();
    if matches!(move_urgent_partitions(Some(written)).await, Ok((_, true))) {
        tokio::time::sleep(DELAY_AFTER_URGENT).await;
    }
    while matches!(move_urgent_partitions(None).await, Ok((_, true))) {}
    loop {
        let proposal = propose_step(
            node,
            registered,
            cause,
            Confirm::Quorum,
            move |view, reason| brokers::fence(view, broker, epoch, reason),
        );
        match proposal.await {
            Ok((FollowUp::DecideAgain, _)) => {}
            Ok((follow_up, has_records)) => {
                // There are no records if a late heartbeat arrived or the broker was already
                // fenced.
                if has_records {
                    tracing::warn!(%broker, cause = %cause.reason(), "fenced a broker");
                }
                if follow_up == FollowUp::ElectLeaderless {
                    node.sessions().request_elections();
                }
                return Ok(());
            }
            Err(ProposeError::Rejected(rejection)) if is_stale_registration(&rejection) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
}

/// Proposes one fencing step, unless the session was renewed. Also returns whether it wrote any
/// records.
async fn propose_step(
    node: &Node,
    (broker, _): (BrokerId, BrokerEpoch),
    cause: Cause,
    confirm: Confirm,
    decide: impl FnOnce(&MetadataImage, FenceReason) -> Result<Decision<FollowUp>, DecisionError>
    + Send
    + 'static,
) -> Result<(FollowUp, bool), ProposeError> {
    let (sessions, clock) = (node.sessions().clone(), node.clock());
    let proposal = node.proposer().propose(confirm, move |view| {
        let is_renewed =
            cause == Cause::SessionTimeout && sessions.lock().is_valid(broker, clock.now());
        if is_renewed {
            return Ok(Decision {
                records: Vec::new(),
                response: (FollowUp::Nothing, false),
            });
        }
        let decision = decide(view, cause.reason())?;
        let has_records = !decision.records.is_empty();
        Ok(Decision {
            records: decision.records,
            response: (decision.response, has_records),
        })
    });
    proposal.await
}

fn is_stale_registration(rejection: &DecisionError) -> bool {
    matches!(
        rejection.error,
        KafkaError::BrokerIdNotRegistered | KafkaError::StaleBrokerEpoch
    )
}

/// Elects leaders for as many leaderless partitions as fit into one decision, and requests another
/// round for the rest.
///
/// # Errors
/// Fails if the elections were not committed; they are then requested again.
pub(super) async fn elect_leaderless(node: &Node) -> Result<(), ProposeError> {
    let proposal = node
        .proposer()
        .propose(Confirm::Nothing, |view| {
            Ok(partitions::elect_leaderless(view))
        })
        .await;
    if !matches!(proposal, Ok(FollowUp::Nothing)) {
        // Set the flag without a notification. The caller is the session monitor, which checks the
        // flag itself and backs off after a failure.
        node.sessions().lock().request_elections();
    }
    proposal.map(|_| ())
}
