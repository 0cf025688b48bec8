//! Watches whether a broker has caught up, for `/readyz?probe=rollout`.
//!
//! A task does this instead of the request handler, so that the result does not depend on when the
//! requests arrive.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_broker_cluster::session::SessionState;
use trimaran_broker_ops::readiness::Readiness;
use trimaran_broker_ops::readiness::rollout::{Blocker, Cause, find_blockers, find_relapse};
use trimaran_metadata::MetadataImage;
use trimaran_types::BrokerId;

/// Interval between checks. Each one visits all of the broker's replicas.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The least interval between the checks of a broker that had caught up.
const RELAPSE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long partitions without a leader delay a broker that has otherwise caught up. This covers
/// the restart of another broker.
const LEADER_WAIT: Duration = Duration::from_secs(60);

/// Waits for the broker to catch up, and again whenever it has been fenced, which removes it from the
/// ISRs. Returns when the metadata follower has ended.
pub(super) async fn watch_blockers(
    broker: BrokerId,
    mut image: watch::Receiver<Arc<MetadataImage>>,
    state: watch::Receiver<SessionState>,
    readiness: &Readiness,
) {
    // After a network partition, one image may bring both the fencing and its end.
    let last_change = |image: &MetadataImage| image.brokers.get(broker).map(|own| own.last_change);
    loop {
        let checked = wait_until_caught_up(broker, &image, &state, readiness).await;
        let caught_up_at = last_change(&checked);
        drop(checked);
        let relapses = watch_relapses(broker, image.clone(), readiness);
        let is_running = tokio::select! {
            biased;
            changed = image.wait_for(|image| last_change(image) != caught_up_at) => changed.is_ok(),
            () = relapses => false,
        };
        if !is_running {
            return;
        }
        readiness.set_rollout_blockers(vec![Blocker::stale_metadata()]);
    }
}

/// Publishes whether the broker has left an ISR without being fenced, as it does with a slow disk. Returns
/// when the metadata follower has ended.
async fn watch_relapses(
    broker: BrokerId,
    mut image: watch::Receiver<Arc<MetadataImage>>,
    readiness: &Readiness,
) {
    image.mark_changed();
    while image.changed().await.is_ok() {
        let latest = Arc::clone(&image.borrow_and_update());
        readiness.set_rollout_blockers(find_relapse(broker, &latest));
        drop(latest);
        tokio::time::sleep(RELAPSE_CHECK_INTERVAL).await;
    }
}

/// Publishes the broker's blockers in `readiness`, and returns the first image in which there are none.
async fn wait_until_caught_up(
    broker: BrokerId,
    image: &watch::Receiver<Arc<MetadataImage>>,
    state: &watch::Receiver<SessionState>,
    readiness: &Readiness,
) -> Arc<MetadataImage> {
    let mut leader_wait = LeaderWait::default();
    let checked = loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let report = readiness.report();
        let image = Arc::clone(&image.borrow());
        let blockers = if report.is_ready() {
            let epoch = state.borrow().broker_epoch;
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
            break image;
        }
        if blockers.is_empty() {
            tracing::info!("all replicas are in sync");
            break image;
        }
        readiness.set_rollout_blockers(blockers);
    };
    readiness.set_rollout_blockers(Vec::new());
    checked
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
