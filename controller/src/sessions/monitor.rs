//! The periodic tasks of the active controller: [`watch_sessions`] fences expired brokers and runs
//! requested elections, and [`restore_leaders`] moves leadership back to the preferred replicas.

use std::sync::Arc;
use std::time::Duration;

use super::fencing::{Cause, fence, probe_and_fence};
use super::shared::BrokerSessions;
use crate::decide::{FollowUp, partitions};
use crate::proposer::{Confirm, ProposeError};

/// The number of checks per session timeout.
const CHECKS_PER_SESSION: u32 = 20;
/// The maximum interval between checks, so that brokers that may have died are probed promptly.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Checks the broker sessions periodically while this controller is active, until it shuts down.
pub(crate) async fn watch_sessions(sessions: Arc<BrokerSessions>) {
    let session_timeout = sessions.session_timeout;
    let check_interval =
        (session_timeout / CHECKS_PER_SESSION).clamp(Duration::from_millis(5), CHECK_INTERVAL_MAX);
    let mut wait = check_interval;
    let mut active_term = sessions.proposer.watch_active_term();
    loop {
        let before = sessions.clock.now();
        tokio::select! {
            () = sessions.stopping.cancelled() => return,
            changed = active_term.changed() => if changed.is_err() { return },
            () = sessions.elections_requested() => {}
            () = tokio::time::sleep(wait) => {}
        }
        wait = check_interval;
        let Some(term) = *active_term.borrow_and_update() else {
            continue;
        };
        let now = sessions.clock.now();
        let image = sessions.published.image();
        let (overdue, to_probe) = {
            let mut table = sessions.lock();
            table.begin_term(term, &image, now);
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
                table.renew_all(now);
            }
            let is_connected = |broker, epoch| sessions.connections.is_connected((broker, epoch));
            let to_probe = table.brokers_to_probe(&image, now, is_connected);
            (table.oldest_expired(&image, now), to_probe)
        };
        for broker in to_probe {
            tokio::spawn(probe_and_fence(Arc::clone(&sessions), broker));
        }
        if let Some((broker, epoch)) = overdue {
            match fence(&sessions, broker, epoch, Cause::SessionTimeout).await {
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
        if sessions.lock().take_requested_elections() {
            match elect_leaderless(&sessions).await {
                // Run the remaining elections immediately after checking for expired sessions
                // again.
                Ok(()) if sessions.lock().are_elections_due() => wait = Duration::ZERO,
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

/// Elects leaders for as many leaderless partitions as fit into one decision, and requests another
/// round for the rest.
///
/// # Errors
/// Fails if the elections were not committed; they are then requested again.
async fn elect_leaderless(sessions: &BrokerSessions) -> Result<(), ProposeError> {
    let proposal = sessions
        .proposer
        .propose(Confirm::Nothing, |view| {
            Ok(partitions::elect_leaderless(view))
        })
        .await;
    if !matches!(proposal, Ok(FollowUp::Nothing)) {
        // Set the flag without a notification. The caller is the session monitor, which checks the
        // flag itself and backs off after a failure.
        sessions.lock().request_elections();
    }
    proposal.map(|_| ())
}

/// Runs preferred leader elections every `interval` while this controller is active, until it
/// shuts down.
pub(crate) async fn restore_leaders(sessions: Arc<BrokerSessions>, interval: Duration) {
    loop {
        tokio::select! {
            () = sessions.stopping.cancelled() => return,
            () = tokio::time::sleep(interval) => {}
        }
        // Repeat immediately if the elections do not fit into one decision.
        while sessions.proposer.active_term().is_some() {
            let full_replicas = sessions.lock().full_replicas();
            let connectivity = sessions.lock().connectivity();
            let slow = sessions.lock().disks().slow_brokers();
            let proposal = sessions.proposer.propose(Confirm::Nothing, move |view| {
                Ok(partitions::elect_preferred(
                    view,
                    &full_replicas,
                    &connectivity,
                    |it| {
                        it.state
                            .replicas
                            .first()
                            .is_some_and(|preferred| !slow.contains(preferred))
                    },
                ))
            });
            match proposal.await {
                Ok(FollowUp::DecideAgain) => {}
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot elect the preferred leaders; trying again"
                    );
                    break;
                }
            }
        }
    }
}
