//! Compares this broker's clock with that of an active controller whose release reports no median.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;
use trimaran_api::controller::ClusterStatus;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_clock::{ClusterClock, TimeBounds, local_time};

use crate::ControllerClient;

/// The shortest pause between two comparisons, and the timeout of each.
const INTERVAL: Duration = Duration::from_secs(1);

/// Updates `clock` from the two clocks whenever `needed` is notified. Never returns.
pub(super) async fn compare(
    controllers: Arc<ControllerClient>,
    clock: ClusterClock,
    needed: Arc<Notify>,
) {
    loop {
        needed.notified().await;
        let sent = Instant::now();
        let request = Request::get(paths::CLUSTER).timeout(INTERVAL);
        if let Ok(status) = controllers.call::<ClusterStatus>(request).await {
            let own = local_time();
            let bounds = TimeBounds::between(own, status.clock.unwrap_or(own));
            clock.update(bounds, sent.elapsed());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use axum::{Json, Router};
    use tokio::net::TcpListener;
    use tokio_util::sync::CancellationToken;
    use trimaran_api::rpc::Connector;
    use trimaran_types::Timestamp;

    use super::*;

    #[tokio::test]
    async fn data_expires_by_the_earlier_of_the_two_clocks() {
        let earlier = Timestamp(local_time().0 - 8 * 86_400_000);
        let status =
            serde_json::json!({ "node": "controller-1", "version": "0.3.0", "clock": earlier });
        let router = Router::new().route(paths::CLUSTER, get(move || async move { Json(status) }));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (limits, never) = (
            trimaran_transport::Limits::default(),
            CancellationToken::new(),
        );
        tokio::spawn(trimaran_transport::serve(listener, router, limits, never));

        let timeout = Duration::from_secs(20);
        let controllers = ControllerClient::new(Connector::new(timeout), vec![address]);
        let (clock, needed) = (ClusterClock::unknown(), Arc::new(Notify::new()));
        tokio::spawn(compare(
            Arc::new(controllers),
            clock.clone(),
            Arc::clone(&needed),
        ));
        let updated = async {
            while clock.bounds().is_none() {
                needed.notify_one();
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(timeout, updated).await.unwrap();
        assert!(clock.expiry_time().0.abs_diff(earlier.0) < 3_600_000);
        assert_eq!(clock.correction(), None);
    }
}
