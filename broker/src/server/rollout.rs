//! Watches a starting broker until it has caught up, for `/readyz?probe=rollout`.
//!
//! A task does this instead of the request handler, so that the result does not depend on when the
//! requests arrive.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_broker_cluster::session::SessionState;
use trimaran_broker_ops::readiness::Readiness;
use trimaran_broker_ops::readiness::rollout::{Blocker, Cause, find_blockers};
use trimaran_metadata::MetadataImage;
use trimaran_types::BrokerId;

/// Interval between checks. Each one visits all partitions.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long partitions without a leader delay a broker that has otherwise caught up. This covers
/// the restart of another broker.
const LEADER_WAIT: Duration = Duration::from_secs(60);

/// Publishes the broker's blockers in `readiness`, and returns once there are none.
pub(super) async fn wait_until_caught_up(
    broker: BrokerId,
    image: watch::Receiver<Arc<MetadataImage>>,
    state: watch::Receiver<SessionState>,
    readiness: &Readiness,
) {
    let mut leader_wait = LeaderWait::default();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let report = readiness.report();
        let blockers = if report.is_ready() {
            let epoch = state.borrow().broker_epoch;
            let image = Arc::clone(&image.borrow());
            find_blockers(broker, epoch, &image, &report)
        } else {
            vec![Blocker::stale_metadata()]
        };
        let causes: Vec<Cause> = blockers.iter().map(|blocker| blocker.cause).collect();
        if leader_wait.has_expired(&causes, Instant::now()) {
            tracing::warn!(
                reason = blockers[0].reason(true),
                waited = ?LEADER_WAIT,
                "reporting this broker as caught up although some of its partitions have no \
                 leader; run `trimaran health` for the cause"
            );
            break;
        }
        if blockers.is_empty() {
            tracing::info!("all replicas are in sync");
            break;
        }
        readiness.set_rollout_blockers(blockers);
    }
    readiness.set_rollout_blockers(Vec::new());
}

/// Measures how long missing leaders have been the only blocker.
#[derive(Debug, Default)]
struct LeaderWait {
    since: Option<Instant>,
}

impl LeaderWait {
    fn has_expired(&mut self, causes: &[Cause], now: Instant) -> bool {
        self.since = (causes == [Cause::NoLeader]).then(|| self.since.unwrap_or(now));
        self.since.is_some_and(|since| now - since >= LEADER_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_leaders_stop_blocking_after_a_while() {
        let (mut wait, start) = (LeaderWait::default(), Instant::now());
        for (seconds, causes, expected) in [
            (0, &[Cause::NoLeader][..], false),
            (59, &[Cause::NoLeader], false),
            (60, &[Cause::ReplicaBehind, Cause::NoLeader], false),
            (200, &[Cause::ReplicaLost], false),
            (400, &[Cause::ReplicaLost], false),
            (401, &[Cause::NoLeader], false),
            (460, &[Cause::NoLeader], false),
            (461, &[Cause::NoLeader], true),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(wait.has_expired(causes, now), expected, "{seconds}");
        }
    }
}
