//! [`watch_sessions`]: the task that fences expired brokers and runs requested elections.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::connections::probe_and_fence;
use super::fencing::{Cause, elect_leaderless, fence};
use crate::node::Node;

/// How often the sessions are looked at, as a part of their length.
const CHECKS_PER_SESSION: u32 = 20;
/// And at least so often, for the sake of brokers that may be gone.
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Looks at the sessions while this controller is active, until `stop`.
pub(crate) async fn watch_sessions(node: Arc<Node>, stop: CancellationToken) {
    let session = node.config().broker_session_timeout;
    let pause = (session / CHECKS_PER_SESSION).clamp(Duration::from_millis(5), PAUSE_MAX);
    let mut wait = pause;
    let mut active_term = node.proposer().watch_active_term();
    loop {
        let before = node.clock().now();
        tokio::select! {
            () = stop.cancelled() => return,
            changed = active_term.changed() => if changed.is_err() { return },
            () = node.sessions().elections_requested() => {}
            () = tokio::time::sleep(wait) => {}
        }
        wait = pause;
        let Some(term) = *active_term.borrow_and_update() else {
            continue;
        };
        let now = node.clock().now();
        let image = node.published().image();
        let (overdue, absent) = {
            let mut sessions = node.sessions().lock();
            sessions.begin_term(term, &image, now);
            // If this process was paused, it may have missed heartbeats.
            let slept_ms = now.ms_since(before);
            let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
            let session_ms = u64::try_from(session.as_millis()).unwrap_or(u64::MAX);
            if slept_ms > pause_ms.saturating_add(session_ms / 3) {
                tracing::warn!(
                    slept_ms,
                    "this controller did not run for a while; every broker gets a new session"
                );
                sessions.renew_all(now);
            }
            let is_connected = |broker, epoch| node.connections().has((broker, epoch));
            let absent = sessions.brokers_to_probe(&image, now, is_connected);
            (sessions.overdue(&image, now), absent)
        };
        for broker in absent {
            tokio::spawn(probe_and_fence(Arc::clone(&node), broker));
        }
        if let Some((broker, epoch)) = overdue {
            match fence(&node, broker, epoch, Cause::SessionTimeout).await {
                // The next one at once, but by a decision of its own.
                Ok(()) => wait = Duration::ZERO,
                Err(error) => {
                    tracing::warn!(%broker, %error, "cannot fence a silent broker; trying again");
                    // The proposer begins afresh after a failure, which wakes this loop at once.
                    tokio::time::sleep(pause).await;
                }
            }
        }
        if node.sessions().lock().take_requested_elections() {
            match elect_leaderless(&node).await {
                // The rest at once, but not before the silent were looked at again.
                Ok(()) if node.sessions().lock().are_elections_due() => wait = Duration::ZERO,
                Ok(()) => {}
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot elect leaders for partitions without one; trying again"
                    );
                    // A failure restarts the proposer, which wakes this loop at once.
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }
}
