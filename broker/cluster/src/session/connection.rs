//! The session connection: a streaming response that stays open while both processes run.
//!
//! When the broker process dies, the operating system closes the connection, and the active
//! controller notices within milliseconds. The session timeout is then only needed for a broker
//! that hangs or is unreachable. The connection is reopened when it breaks or another controller
//! becomes active.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_api::rpc::Request;
use trimaran_api::{headers, paths};
use trimaran_types::{Backoff, BrokerEpoch, BrokerId, ClusterId};

use super::SessionState;
use crate::ControllerClient;

/// Delays after a connection broke or was rejected. Meanwhile a heartbeat finds the active controller.
const REOPEN_BACKOFF: Backoff = Backoff::from_millis(50, 200);
/// Timeout for the response headers. The body never ends.
const OPEN_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Interval between checks that the connection still leads to the active controller.
const CONTROLLER_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Keeps the connection open under the current broker epoch. Never returns.
pub(super) async fn maintain(
    controllers: Arc<ControllerClient>,
    broker_id: BrokerId,
    cluster_id: ClusterId,
    mut state: watch::Receiver<SessionState>,
) {
    let mut backoff = REOPEN_BACKOFF;
    loop {
        let epoch = state.borrow_and_update().broker_epoch;
        let connection = async {
            run_connection(&controllers, broker_id, cluster_id, epoch, &mut backoff).await;
            tokio::time::sleep(backoff.next_delay()).await;
        };
        let epoch_changed = async {
            let changed = state.wait_for(|state| state.broker_epoch != epoch);
            changed.await.is_ok()
        };
        tokio::select! {
            _ = epoch_changed => {}
            () = connection => {}
        }
    }
}

/// Opens one connection and returns when it ends.
async fn run_connection(
    controllers: &ControllerClient,
    broker_id: BrokerId,
    cluster_id: ClusterId,
    epoch: BrokerEpoch,
    backoff: &mut Backoff,
) {
    let path = paths::fill(paths::BROKER_SESSION, &[&broker_id]);
    let request = Request::get(path)
        .query(&[("broker_epoch", epoch.0)])
        .header(headers::CLUSTER_ID, cluster_id.to_string());
    let mut response = match tokio::time::timeout(OPEN_TIMEOUT, controllers.send(request)).await {
        Ok(Ok(opened)) => opened,
        Ok(Err(error)) => {
            tracing::debug!(%error, "no session connection");
            return;
        }
        Err(_) => return,
    };
    let address = response.address().to_owned();
    tracing::debug!(address, "session connection open");
    backoff.reset();
    let mut controller_check = tokio::time::interval(CONTROLLER_CHECK_INTERVAL);
    loop {
        tokio::select! {
            // The content is irrelevant, and only shows that the controller is alive.
            chunk = response.chunk() => if !matches!(chunk, Ok(Some(_))) {
                tracing::debug!(address, "session connection ended");
                controllers.mark_failed(&address);
                return;
            },
            _ = controller_check.tick() => if controllers.address() != address {
                tracing::debug!(address, "another controller is active");
                return;
            },
        }
    }
}
