//! Fences a broker whose session has expired or whose process has died. If the changes do not fit
//! into one entry, further decisions follow immediately until the fencing is complete.
//!
//! A session connection is a streaming response that never ends. When a broker process dies, its
//! operating system closes the connection, and the controller probes the broker's listener. A
//! refused connection proves that the process is dead, so it is fenced immediately. Any other
//! result is left to the session timeout, but a new incarnation may register until the next
//! heartbeat.
//!
//! A newly active controller has no connections. A broker that died with the previous controller
//! never opens one, so the session monitor probes every broker that does not connect.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use trimaran_metadata::{FenceReason, MetadataImage};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, TopicIdPartition};

use super::shared::{BrokerSessions, RegistrationKey};
use crate::decide::{Decision, DecisionError, FollowUp, brokers};
use crate::proposer::{Confirm, ProposeError};
use crate::raft::is_refused;

const RETRY_DELAY: Duration = Duration::from_millis(10);
/// The maximum wait for a broker process to exit. A process with thousands of open files exits
/// slowly, and its listener accepts connections until then.
const PROCESS_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of attempts to fence a broker after transient failures.
const FENCE_ATTEMPTS_MAX: usize = 5;
/// The delay after moving actively written partitions, so that brokers apply those changes before
/// the bulk of the rest. It also separates the steps of a planned stop.
pub(crate) const DELAY_AFTER_URGENT: Duration = Duration::from_millis(50);

/// A guard for one open session connection. Dropping it reports that the connection has closed.
pub(crate) struct SessionGuard {
    sessions: Weak<BrokerSessions>,
    key: RegistrationKey,
    is_armed: bool,
}

impl SessionGuard {
    /// Records a new connection from a registered broker.
    pub(crate) fn open(
        sessions: &Arc<BrokerSessions>,
        broker: BrokerId,
        epoch: BrokerEpoch,
    ) -> Self {
        sessions.connections.add((broker, epoch));
        Self {
            sessions: Arc::downgrade(sessions),
            key: (broker, epoch),
            is_armed: true,
        }
    }

    /// Marks the connection as closed by this controller, so that the broker is not probed.
    pub(crate) fn disarm(&mut self) {
        self.is_armed = false;
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let Some(sessions) = self.sessions.upgrade() else {
            return;
        };
        let was_last = sessions.connections.remove(self.key);
        if !was_last || !self.is_armed || sessions.stopping.is_cancelled() {
            return;
        }
        let (broker, epoch) = self.key;
        let image = sessions.published.image();
        let is_current = image
            .brokers
            .get(broker)
            .is_some_and(|registered| registered.broker_epoch == epoch);
        if is_current {
            sessions.lock().record_lost_connection(broker);
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(probe_and_fence(sessions, self.key));
        }
    }
}

/// Probes a broker whose session connection broke or was never opened, and fences it if its process
/// has died.
pub(super) async fn probe_and_fence(
    sessions: Arc<BrokerSessions>,
    (broker, epoch): RegistrationKey,
) {
    let started_at = Instant::now();
    let mut attempts = 0;
    while attempts < FENCE_ATTEMPTS_MAX {
        let image = sessions.published.image();
        let Some(registration) = image.brokers.get(broker) else {
            return;
        };
        if registration.broker_epoch != epoch || registration.fenced {
            return;
        }
        if !is_refused(&sessions.connector, &registration.inter_node_address).await {
            // A live broker soon sends a heartbeat or reconnects.
            let has_lost_connection = sessions.lock().has_lost_connection(broker);
            if has_lost_connection
                && !sessions.connections.is_connected((broker, epoch))
                && started_at.elapsed() < PROCESS_EXIT_TIMEOUT
            {
                tokio::time::sleep(probe_delay(started_at.elapsed())).await;
                continue;
            }
            tracing::debug!(%broker, "broker has no session connection but is still listening");
            return;
        }
        attempts += 1;
        tracing::warn!(
            %broker,
            "a broker's process has ended: its connection broke, and it refuses new ones"
        );
        match fence(&sessions, broker, epoch, Cause::ConnectionRefused).await {
            Ok(()) => return,
            Err(error) => tracing::warn!(
                %broker,
                %error,
                "cannot fence a broker whose process has ended; trying again"
            ),
        }
        if sessions.proposer.active_term().is_none() {
            return;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Returns the delay before the next probe of a broker that still listens. It adds at most a tenth
/// to the failover of a process that exits slowly, and spares a live broker most connections.
fn probe_delay(since_first_probe: Duration) -> Duration {
    RETRY_DELAY.max(since_first_probe / 10)
}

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
    sessions: &Arc<BrokerSessions>,
    broker: BrokerId,
    epoch: BrokerEpoch,
    cause: Cause,
) -> Result<(), ProposeError> {
    let move_urgent_partitions = |partition_filter: Option<Vec<TopicIdPartition>>| {
        propose_step(
            sessions,
            broker,
            epoch,
            cause,
            Confirm::Nothing,
            move |view, reason| {
                brokers::fence_urgent_partitions(
                    view,
                    broker,
                    epoch,
                    reason,
                    partition_filter.as_deref(),
                )
            },
        )
    };
    // Commit the changes to actively written partitions separately, so that brokers see them first.
    let written = sessions.lock().written_partitions();
    if matches!(move_urgent_partitions(Some(written)).await, Ok((_, true))) {
        tokio::time::sleep(DELAY_AFTER_URGENT).await;
    }
    while matches!(move_urgent_partitions(None).await, Ok((_, true))) {}
    loop {
        let proposal = propose_step(
            sessions,
            broker,
            epoch,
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
                    sessions.request_elections();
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
    sessions: &Arc<BrokerSessions>,
    broker: BrokerId,
    _: BrokerEpoch,
    cause: Cause,
    confirm: Confirm,
    decide: impl FnOnce(&MetadataImage, FenceReason) -> Result<Decision<FollowUp>, DecisionError>
    + Send
    + 'static,
) -> Result<(FollowUp, bool), ProposeError> {
    let (shared, clock) = (Arc::clone(sessions), sessions.clock.clone());
    let proposal = sessions.proposer.propose(confirm, move |view| {
        let is_renewed =
            cause == Cause::SessionTimeout && shared.lock().is_valid(broker, clock.now());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_of_a_live_broker_back_off() {
        let times = std::iter::successors(Some(Duration::ZERO), |at| Some(*at + probe_delay(*at)));
        let probes_within = |limit| times.clone().take_while(|at| *at < limit).count();
        assert_eq!(probes_within(Duration::from_millis(100)), 10);
        assert_eq!(probes_within(PROCESS_EXIT_TIMEOUT), 42);
    }
}
