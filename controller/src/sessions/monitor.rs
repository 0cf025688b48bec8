//! [`watch_sessions`]: the task that fences expired brokers and runs requested elections.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::connections::probe_and_fence;
use super::fencing::{Cause, elect_leaderless, fence};
use crate::node::Node;

/// The number of checks per session timeout.
const CHECKS_PER_SESSION: u32 = 20;
/// The maximum interval between checks, so that brokers that may have died are probed promptly.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Checks the broker sessions periodically while this controller is active, until `stop` is
/// cancelled.
pub(crate) async fn watch_sessions(node: Arc<Node>, stop: CancellationToken) {
    let session_timeout = node.config().broker_session_timeout;
    let check_interval =
        (session_timeout / CHECKS_PER_SESSION).clamp(Duration::from_millis(5), CHECK_INTERVAL_MAX);
    let mut wait = check_interval;
    let mut active_term = node.proposer().watch_active_term();
    loop {
        let before = node.clock().now();
        tokio::select! {
            () = stop.cancelled() => return,
            changed = active_term.changed() => if changed.is_err() { return },
            () = node.sessions().elections_requested() => {}
            () = tokio::time::sleep(wait) => {}
        }
        wait = check_interval;
        let Some(term) = *active_term.borrow_and_update() else {
            continue;
        };
        let now = node.clock().now();
        let image = node.published().image();
        let (overdue, to_probe) = {
            let mut sessions = node.sessions().lock();
            sessions.begin_term(term, &image, now);
            // If this process was paused, it may have missed heartbeats.
            let slept_ms = now.ms_since(before);
            let check_interval_ms = u64::try_from(check_interval.as_millis()).unwrap_or(u64::MAX);
            let session_ms = u64::try_from(session_timeout.as_millis()).unwrap_or(u64::MAX);
            if slept_ms > check_interval_ms.saturating_add(session_ms / 3) {
                tracing::warn!(
                    slept_ms,
                    "this controller was paused and may have missed heartbeats; renewing all \
                     broker sessions"
                );
                sessions.renew_all(now);
            }
            let is_connected = |broker, epoch| node.connections().is_connected((broker, epoch));
            let to_probe = sessions.brokers_to_probe(&image, now, is_connected);
            (sessions.oldest_expired(&image, now), to_probe)
        };
        for broker in to_probe {
            tokio::spawn(probe_and_fence(Arc::clone(&node), broker));
        }
        if let Some((broker, epoch)) = overdue {
            match fence(&node, broker, epoch, Cause::SessionTimeout).await {
                // Check for the next expired broker immediately. Each one is fenced by a separate
                // decision.
                Ok(()) => wait = Duration::ZERO,
                Err(error) => {
                    tracing::warn!(%broker, %error, "cannot fence a broker whose session expired; trying again");
                    // A failure restarts the proposer, which would wake this loop immediately, so
                    // back off here.
                    tokio::time::sleep(check_interval).await;
                }
            }
        }
        if node.sessions().lock().take_requested_elections() {
            match elect_leaderless(&node).await {
                // Run the remaining elections immediately after checking for expired sessions
                // again.
                Ok(()) if node.sessions().lock().are_elections_due() => wait = Duration::ZERO,
                Ok(()) => {}
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot elect leaders for partitions without one; trying again"
                    );
                    // A failure restarts the proposer, which wakes this loop at once.
                    tokio::time::sleep(check_interval).await;
                }
            }
        }
    }
}
