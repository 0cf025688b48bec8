//! Asks the active controller whether nodes can stop, for `/v1/can-stop` and `/readyz?probe=stop`.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use tokio::sync::Mutex;
use tokio::time::timeout;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_cluster::ControllerClient;
use trimaran_diagnosis::can_stop::{StopReport, StoppingNodes};
use trimaran_types::BrokerId;

use super::Readiness;
use crate::{OpError, OpResult};

/// The timeout at one controller, which may wait a second for the other nodes.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// The time after which the state counts as unknown.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// What a started broker needs for its stop probe.
#[derive(Debug)]
pub(super) struct StopProbe {
    broker: BrokerId,
    /// Locked during a probe, which needs no credentials but causes requests to every node.
    controllers: Mutex<Arc<ControllerClient>>,
}

impl Readiness {
    pub(crate) fn enable_stop_probe(&self, broker: BrokerId, controllers: Arc<ControllerClient>) {
        self.stop_probe.get_or_init(|| StopProbe {
            broker,
            controllers: Mutex::new(controllers),
        });
    }

    /// Returns the reasons why this node should not stop now. They name no topic and no address.
    pub async fn stop_reasons(&self) -> Vec<String> {
        let Some(probe) = self.stop_probe.get().filter(|_| self.accepts_requests()) else {
            // No write depends on a broker that has not started, and a wrong setting may keep it from starting.
            return Vec::new();
        };
        let mut nodes = StoppingNodes::default();
        nodes.brokers.insert(probe.broker);
        let checking = async {
            let controllers = probe.controllers.lock().await;
            request_stop_report(&controllers, nodes.clone()).await.ok()
        };
        let report = timeout(CHECK_TIMEOUT, checking).await.ok().flatten();
        report
            .unwrap_or_else(|| StopReport::unknown(nodes, String::new()))
            .into_probe_reasons()
    }
}

/// Returns the active controller's report, or one whose state is unknown.
///
/// # Errors
/// Fails if one of the nodes does not exist.
pub(crate) async fn request_stop_report(
    controllers: &ControllerClient,
    nodes: StoppingNodes,
) -> OpResult<StopReport> {
    let request = Request::get(nodes.to_path()).timeout(ATTEMPT_TIMEOUT);
    let checking = async {
        controllers
            .view(&request)
            .await?
            .buffer()
            .await?
            .json::<StopReport>()
    };
    let cause = match timeout(CHECK_TIMEOUT, Box::pin(checking)).await {
        Ok(Ok(report)) => return Ok(report),
        Ok(Err(CallError::Refused(error))) if error.status == StatusCode::BAD_REQUEST => {
            return Err(OpError::relayed(error));
        }
        Ok(Err(CallError::Refused(error))) if error.status == StatusCode::NOT_FOUND => {
            "a controller runs a release without this check; until it is upgraded, use `trimaran health --wait`".to_owned()
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the controllers did not respond in time".to_owned(),
    };
    Ok(StopReport::unknown(nodes, cause))
}
