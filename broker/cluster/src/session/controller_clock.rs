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
