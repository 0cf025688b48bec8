//! Retries a request while its group's coordinator moves between brokers or loads its state.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::rpc::CallError;
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::runtime::{
    CoordinatedState, CoordinatorLocation, Coordinators, Handle,
};
use trimaran_types::{Backoff, KafkaError};

use super::{Forwarder, RemoteCoordinator};
use crate::{OpError, OpResult, Reason};

/// How long a group's coordinator may be unavailable before the client gets an error.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Delays between attempts to reach a group's coordinator.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 200);

impl Forwarder {
    /// Calls `run_locally` or `forward`, depending on where the coordinator of `group` is, until
    /// an attempt ends for another reason than an unavailable coordinator or the retry period is over.
    ///
    /// With an `unknown_outcome`, the request is not idempotent, and a lost response ends the attempts.
    pub(crate) fn retry_at_coordinator<T, L, F>(
        &self,
        group: &str,
        unknown_outcome: Option<&str>,
        run_locally: impl Fn(CoordinatorHandle) -> L,
        forward: impl Fn(RemoteCoordinator) -> F,
    ) -> impl Future<Output = OpResult<T>>
    where
        L: Future<Output = OpResult<T>>,
        F: Future<Output = Result<OpResult<T>, CallError>>,
    {
        Self::retry_at(
            &self.group_coordinators,
            group,
            unknown_outcome,
            run_locally,
            forward,
        )
    }

    /// Like [`Self::retry_at_coordinator`], for the coordinator of any kind of key.
    pub(crate) async fn retry_at<S: CoordinatedState, T, L, F>(
        coordinators: &Coordinators<S>,
        key: &str,
        unknown_outcome: Option<&str>,
        run_locally: impl Fn(Handle<S>) -> L,
        forward: impl Fn(RemoteCoordinator) -> F,
    ) -> OpResult<T>
    where
        L: Future<Output = OpResult<T>>,
        F: Future<Output = Result<OpResult<T>, CallError>>,
    {
        let mut period = RetryPeriod::start(Instant::now());
        let mut backoff = RETRY_BACKOFF;
        loop {
            let attempt_start = Instant::now();
            let result = match coordinators.find(key).await.map_err(OpError::relayed)? {
                CoordinatorLocation::Local(handle) => run_locally(handle).await,
                CoordinatorLocation::Remote { broker_id, address } => {
                    let coordinator = RemoteCoordinator {
                        broker_id,
                        address: address.clone(),
                        leader_epoch: coordinators.leader_epoch(key),
                    };
                    let moved = coordinators.wait_until_moved(key, broker_id);
                    let result = tokio::select! {
                        result = forward(coordinator) => result,
                        () = moved => Err(CallError::TimedOut { address }),
                    };
                    result.unwrap_or_else(|error| Err(forwarding_error(error, unknown_outcome)))
                }
            };
            let error = match result {
                Err(error) if is_coordinator_unavailable(error.code) => error,
                result => return result,
            };
            if !period.should_retry(attempt_start, Instant::now()) {
                return Err(error);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}

/// Returns whether a retry may succeed, either on another broker or on the same one a moment later.
pub const fn is_coordinator_unavailable(code: KafkaError) -> bool {
    matches!(
        code,
        KafkaError::NotCoordinator
            | KafkaError::CoordinatorNotAvailable
            | KafkaError::CoordinatorLoadInProgress
            | KafkaError::BrokerNotAvailable
    )
}

/// Converts the failure of a request to another broker. The error code decides whether it is retried.
fn forwarding_error(error: CallError, unknown_outcome: Option<&str>) -> OpError {
    match (error, unknown_outcome) {
        (CallError::Refused(response), _) => OpError::relayed(response),
        (error, Some(outcome)) if !error.is_surely_without_effect() => {
            let message =
                format!("the connection to the group's coordinator broke: {error}; {outcome}");
            OpError::new(KafkaError::NetworkException, message).with_reason(Reason::OutcomeUnknown)
        }
        (error, _) => {
            let message = format!("the coordinator did not respond: {error}");
            OpError::new(KafkaError::CoordinatorNotAvailable, message)
        }
    }
}

/// The retry deadline of one request.
#[derive(Debug)]
struct RetryPeriod {
    deadline: Instant,
    was_extended: bool,
}

impl RetryPeriod {
    /// Starts the retry period when the request arrives.
    fn start(now: Instant) -> Self {
        Self {
            deadline: now + TIMEOUT,
            was_extended: false,
        }
    }

    /// Returns whether to retry after an attempt that started at `attempt_start` and found that the
    /// coordinator had moved. An attempt that lasted the whole timeout was a long poll at the
    /// coordinator, so it restarts the retry period, at most once.
    fn should_retry(&mut self, attempt_start: Instant, now: Instant) -> bool {
        if !self.was_extended && now.duration_since(attempt_start) >= TIMEOUT {
            (self.was_extended, self.deadline) = (true, now + TIMEOUT);
        }
        now < self.deadline
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_poll_restarts_the_retry_period_once() {
        let started = Instant::now();
        let at = |seconds| started + Duration::from_secs(seconds);
        // Attempts that fail immediately.
        let mut retry = RetryPeriod::start(started);
        let decisions = [0, 5, 9, 10].map(|second| retry.should_retry(at(second), at(second)));
        assert_eq!(decisions, [true, true, true, false]);
        // A long poll of 30 s restarts the period; a second long poll does not.
        let mut retry = RetryPeriod::start(started);
        let attempts = [(0, 30), (30, 30), (39, 39), (39, 70)];
        let decisions = attempts.map(|(from, to)| retry.should_retry(at(from), at(to)));
        assert_eq!(decisions, [true, true, true, false]);
    }
}
