//! Reports which nodes can stop, and which brokers are fenced.

use trimaran_api::replica::FencedBrokers;
use trimaran_diagnosis::can_stop::{StopReport, StoppingNodes};
use trimaran_security::acl::Operation;

use super::DiagnosisOps;
use crate::readiness::stop::request_stop_report;
use crate::{OpResult, RequestContext};

impl DiagnosisOps {
    /// Returns what would happen if `nodes` stopped now.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, or if one of the nodes does not exist.
    pub async fn can_stop(
        &self,
        context: &RequestContext,
        nodes: StoppingNodes,
    ) -> OpResult<StopReport> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        request_stop_report(&self.controllers.client, nodes).await
    }

    /// Returns the brokers that are fenced in this broker's metadata. Only other brokers request it.
    pub fn fenced_brokers(&self) -> FencedBrokers {
        let image = self.metadata.image();
        let fenced = image.brokers.iter().filter(|broker| broker.fenced);
        FencedBrokers {
            metadata_end: image.position.next_offset,
            brokers: fenced.map(|broker| broker.broker_id).collect(),
        }
    }
}
