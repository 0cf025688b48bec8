//! `/v1/problems` and `/v1/brokers/problems`: the current problems of this broker, and of all brokers.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use futures_util::future::join_all;
use trimaran_api::paths;
use trimaran_api::problems::{
    BrokerProblems, ClusterProblemsResponse, Problem, ProblemsResponse, Severity, kinds,
};
use trimaran_api::rpc::{CallError, Request};
use trimaran_metadata::BrokerRegistration;

use super::app::ClientService;
use super::{App, Ops};

/// How long another broker may take to report its problems.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Responds with this broker's problems, even before it serves clients.
pub(super) async fn get_local_problems(State(app): State<Arc<App>>) -> Json<ProblemsResponse> {
    Json(ProblemsResponse {
        problems: app.problems.current(),
    })
}

/// Responds with the problems of every broker in service. It needs no controller.
pub(super) async fn get_cluster_problems(
    State(app): State<Arc<App>>,
    ClientService(service): ClientService,
) -> Json<ClusterProblemsResponse> {
    let image = service.image();
    let in_service = image.brokers.iter().filter(|broker| broker.is_active());
    let reports = in_service.map(|broker| async {
        let problems = if broker.broker_id == service.broker_id() {
            app.problems.current()
        } else {
            request_problems(&service, broker).await
        };
        BrokerProblems {
            broker_id: broker.broker_id,
            problems,
        }
    });
    Json(ClusterProblemsResponse {
        brokers: join_all(reports).await,
    })
}

async fn request_problems(service: &Ops, broker: &BrokerRegistration) -> Vec<Problem> {
    let address = &broker.inter_node_address;
    let request = Request::get(paths::PROBLEMS).timeout(TIMEOUT);
    let response = service
        .peers()
        .call::<ProblemsResponse>(broker.broker_id, address, request);
    match response.await {
        Ok(response) => response.problems,
        // A broker of an earlier release does not have the route.
        Err(CallError::Refused(error)) if error.status == StatusCode::NOT_FOUND => Vec::new(),
        Err(error) => vec![Problem {
            kind: kinds::UNREACHABLE.to_owned(),
            severity: Severity::Degraded,
            summary: format!(
                "the broker is in service but does not respond to broker {}",
                service.broker_id()
            ),
            cause: error.to_string(),
            remedy: "check that the broker is running, that the two brokers can reach each other, \
                 and that neither has run out of file descriptors (`ulimit -n`) or reached \
                 max.connections"
                .to_owned(),
            partitions: 0,
        }],
    }
}
