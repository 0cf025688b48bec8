//! Collects the problems of all brokers.

use std::time::Duration;

use futures_util::future::join_all;
use http::StatusCode;
use trimaran_api::paths;
use trimaran_api::problems::{BrokerProblems, Problem, ProblemsResponse, Severity, kinds};
use trimaran_api::rpc::{CallError, Request};
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_security::acl::{Operation, Resource};

use super::DiagnosisOps;
use crate::{OpResult, RequestContext};

/// How long another broker may take to report its problems.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout is short for a broker that is out of service, because its machine is often down.
const INACTIVE_TIMEOUT: Duration = Duration::from_millis(500);

impl DiagnosisOps {
    /// Returns the problems of every broker in service. It needs no controller.
    ///
    /// # Errors
    /// Fails unless the caller has Describe on the cluster.
    pub async fn describe_cluster_problems(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<BrokerProblems>> {
        self.authorizer
            .access(context)
            .require(Operation::Describe, Resource::CLUSTER)?;
        Ok(self
            .problems_of_active_brokers(&self.metadata.image())
            .await)
    }

    /// Returns the problems of every broker that is in service according to `image`.
    pub(crate) async fn problems_of_active_brokers(
        &self,
        image: &MetadataImage,
    ) -> Vec<BrokerProblems> {
        let in_service = image.brokers.iter().filter(|broker| broker.is_active());
        let reports = in_service.map(|broker| async {
            let problems = if broker.broker_id == self.metadata.broker_id() {
                self.status.local_problems().await
            } else {
                request_problems(self, broker).await
            };
            BrokerProblems {
                broker_id: broker.broker_id,
                problems,
            }
        });
        join_all(reports).await
    }

    /// Returns the problems of the brokers that are out of service according to `image`, but respond.
    pub(super) async fn problems_of_inactive_brokers(
        &self,
        image: &MetadataImage,
    ) -> Vec<BrokerProblems> {
        let inactive = image.brokers.iter().filter(|broker| !broker.is_active());
        let reports = inactive.map(|broker| async {
            let (broker_id, address) = (broker.broker_id, &broker.inter_node_address);
            let request = Request::get(paths::PROBLEMS).timeout(INACTIVE_TIMEOUT);
            let response = self.peers.call(broker_id, address, request).await;
            let ProblemsResponse { problems } = response.ok()?;
            Some(BrokerProblems {
                broker_id,
                problems,
            })
        });
        join_all(reports).await.into_iter().flatten().collect()
    }
}

async fn request_problems(ops: &DiagnosisOps, broker: &BrokerRegistration) -> Vec<Problem> {
    let address = &broker.inter_node_address;
    let request = Request::get(paths::PROBLEMS).timeout(TIMEOUT);
    let response = ops
        .peers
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
                ops.metadata.broker_id()
            ),
            cause: error.to_string(),
            remedy: "check that the broker is running, that the two brokers can reach each other, \
                 and that neither has run out of file descriptors or reached \
                 max.connections"
                .to_owned(),
            partitions: 0,
        }],
    }
}
