//! Controlled shutdown, which moves the leaderships to other brokers before anything stops.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_broker_cluster::session::{SessionIntent, SessionState};

/// After this many session timeouts without a heartbeat response, the broker is fenced and has
/// nothing left to hand over.
const UNREACHABLE_SESSIONS_MAX: u32 = 2;
/// How long to wait for unreachable controllers. Once they are back, they detect that this process
/// has exited.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time to wait after a heartbeat has failed, so that another controller can respond.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Requests a controlled shutdown, and waits until the controllers have moved the leaderships and
/// permit it.
pub(super) async fn hand_over(
    intent: &watch::Sender<SessionIntent>,
    state: &watch::Receiver<SessionState>,
    session_timeout: Duration,
    timeout: Duration,
) {
    let started = Instant::now();
    intent.send_replace(SessionIntent::STOPPING);
    let mut allowed = state.clone();
    let allowed = allowed.wait_for(|state| state.should_shut_down);
    let unreachable = wait_until_unreachable(
        state.clone(),
        UNREACHABLE_TIMEOUT.min(session_timeout * UNREACHABLE_SESSIONS_MAX),
    );
    tokio::select! {
        permission = allowed => match permission {
            Ok(_) => tracing::info!(waited = ?started.elapsed(), "leadership transfer completed"),
            Err(_) => tracing::warn!(
                "the controllers fenced this broker before its leadership transfer completed; \
                 other brokers will take over its partitions"
            ),
        },
        () = unreachable => tracing::warn!(
            waited = ?started.elapsed(),
            "the controllers are unreachable; stopping without a leadership transfer, so other \
             brokers will take over once a controller is available"
        ),
        () = tokio::time::sleep(timeout) => tracing::warn!(
            waited = ?timeout,
            "leadership transfer timed out; stopping anyway (increase \
             controlled.shutdown.timeout.ms to wait longer)"
        ),
    }
}

/// Returns once `duration` has passed and heartbeats have been failing for [`FAILOVER_TIMEOUT`].
///
/// The time before the first failure counts too. When a whole cluster stops, a leader that has lost
/// its quorum holds a heartbeat for half a session timeout. Waiting `duration` after that would use up
/// most of the 10 seconds that Docker allows for stopping.
async fn wait_until_unreachable(mut state: watch::Receiver<SessionState>, duration: Duration) {
    let earliest = Instant::now() + duration;
    loop {
        if state.wait_for(|state| !state.is_connected).await.is_err() {
            return std::future::pending().await;
        }
        let reconnected = state.wait_for(|state| state.is_connected);
        let deadline = earliest.max(Instant::now() + FAILOVER_TIMEOUT.min(duration));
        if tokio::time::timeout_at(deadline, reconnected)
            .await
            .is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::BrokerEpoch;

    use super::*;

    const SESSION: Duration = Duration::from_millis(1_500);
    const TIMEOUT: Duration = Duration::from_secs(30);

    fn channels() -> (watch::Sender<SessionState>, watch::Sender<SessionIntent>) {
        let state = SessionState::registered(BrokerEpoch(1));
        (
            watch::Sender::new(state),
            watch::Sender::new(SessionIntent::SERVING),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn hand_over_requests_shutdown_and_waits_for_permission() {
        let (state, intent) = channels();
        let mut intent_receiver = intent.subscribe();
        let controller = async {
            intent_receiver
                .wait_for(|intent| intent.shutdown)
                .await
                .unwrap();
            tokio::time::sleep(Duration::from_millis(70)).await;
            state.send_modify(|state| state.should_shut_down = true);
        };
        let receiver = state.subscribe();
        let started = Instant::now();
        let ((), ()) = tokio::join!(hand_over(&intent, &receiver, SESSION, TIMEOUT), controller);
        assert_eq!(started.elapsed(), Duration::from_millis(70));
    }

    #[tokio::test(start_paused = true)]
    async fn hand_over_stops_waiting_on_timeout_or_unreachable_controllers() {
        let (state, intent) = channels();
        let started = Instant::now();
        hand_over(&intent, &state.subscribe(), SESSION, TIMEOUT).await;
        assert_eq!(started.elapsed(), TIMEOUT);
        state.send_modify(|state| state.is_connected = false);
        let started = Instant::now();
        hand_over(&intent, &state.subscribe(), SESSION, TIMEOUT).await;
        assert_eq!(started.elapsed(), SESSION * 2);
    }

    #[tokio::test(start_paused = true)]
    async fn time_spent_on_an_unanswered_heartbeat_counts_as_waiting() {
        let (state, intent) = channels();
        let session = Duration::from_secs(9);
        let heartbeat = async {
            tokio::time::sleep(session / 2).await;
            state.send_modify(|state| state.is_connected = false);
        };
        let (receiver, started) = (state.subscribe(), Instant::now());
        tokio::join!(hand_over(&intent, &receiver, session, TIMEOUT), heartbeat);
        assert_eq!(started.elapsed(), Duration::from_millis(5_500));
    }
}
