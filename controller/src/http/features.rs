//! `/v1/features`: reports and changes the cluster's `metadata.version`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use futures_util::future::join_all;
use trimaran_api::controller::{
    ClockOffset, ClusterStatus, FeaturesStatus, NodeFeatures, UpdateFeaturesRequest,
};
use trimaran_api::{paths, rpc};
use trimaran_clock::local_time;
use trimaran_metadata::MetadataVersion;
use trimaran_transport::NodeName;
use trimaran_types::{BrokerEpoch, BrokerId, ControllerId};

use super::app::{App, Node};
use super::brokers::wait_for_reported_files;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, ensure_active, on_leader};
use super::status::cluster_status;
use crate::config::{broker_name, controller_name, pinning_headers};
use crate::decide::features::{SupportedLevels, highest_common_level, update_features};
use crate::proposer::Confirm;
use crate::raft::quorum_status;

/// The timeout for querying one node's status.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the cluster's level and the highest level that each node supports.
pub(super) async fn status(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    let own_status = &cluster_status(&app);
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        let reports = query_all_nodes(&call.node, own_status).await;
        let image = call.node.raft.published().image();
        let supported = supported_levels(&reports);
        call.respond(&FeaturesStatus {
            metadata_version: image.metadata_version(),
            metadata_version_possible: highest_common_level(&image, &supported).ok(),
            nodes: reports.iter().map(|it| it.features(&call.node)).collect(),
        })
    })
    .await
}

/// Changes the cluster's level, and responds after the commit.
pub(super) async fn update(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    let own_status = &cluster_status(&app);
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: UpdateFeaturesRequest = call.message()?;
        let mut supported = supported_levels(&query_all_nodes(&call.node, own_status).await);
        if !request.allow_downgrade {
            wait_for_reported_files(&call.node).await;
        }
        let node = Arc::clone(&call.node);
        let decided = call.propose(Confirm::Quorum, move |view| {
            supported.files = node.reported_files.current(view);
            update_features(view, &request, &supported)
        });
        let updated = decided.await?;
        if !request.validate_only && updated.from != updated.to {
            tracing::info!(from = %updated.from, to = %updated.to, "the cluster's metadata.version has changed");
        }
        call.respond(&updated)
    })
    .await
}

/// Queries the status of every voter and every registered broker.
pub(super) async fn node_statuses(node: &Node, own_status: &ClusterStatus) -> Vec<NodeFeatures> {
    let reports = query_all_nodes(node, own_status).await;
    reports.iter().map(|it| it.features(node)).collect()
}

/// A controller or broker to query.
#[derive(Debug, Clone, Copy)]
enum QueriedNode {
    Controller(ControllerId),
    Broker(BrokerId, BrokerEpoch),
}

impl QueriedNode {
    /// Returns the name that the node reports. Unlike [`Self::name`], it exists for every id.
    fn label(self) -> String {
        match self {
            Self::Controller(id) => format!("controller-{id}"),
            Self::Broker(id, _) => format!("broker-{id}"),
        }
    }

    fn name(self) -> NodeName {
        match self {
            Self::Controller(id) => controller_name(id.0),
            Self::Broker(id, _) => broker_name(id),
        }
    }
}

/// A node and its status, if it responded.
struct NodeReport {
    target: QueriedNode,
    status: Option<ClusterStatus>,
    clock_offset: Option<ClockOffset>,
}

impl NodeReport {
    fn level(&self) -> Option<MetadataVersion> {
        self.status
            .as_ref()
            .map(|status| status.metadata_version_max)
    }

    fn features(&self, node: &Node) -> NodeFeatures {
        let is_combined = match self.target {
            QueriedNode::Broker(id, _) => node.clocks.lock().shares_voter_clock(id),
            QueriedNode::Controller(_) => false,
        };
        NodeFeatures {
            node: self.target.label(),
            version: self.status.as_ref().map(|status| status.version.clone()),
            metadata_version_max: self.level(),
            clock_offset: self.clock_offset,
            is_combined,
            limits: self
                .status
                .iter()
                .flat_map(|status| status.limits.clone())
                .collect(),
            panics: self
                .status
                .as_ref()
                .and_then(|status| status.panics.clone()),
            certificate: (self.status.as_ref()).and_then(|status| status.certificate.clone()),
        }
    }
}

/// Queries the other voters and the registered brokers concurrently. This controller's report is
/// `own_status`, because its own voter address may be unusable from here.
async fn query_all_nodes(node: &Node, own_status: &ClusterStatus) -> Vec<NodeReport> {
    let image = node.raft.published().image();
    let voters = quorum_status(&node.raft).voters.into_iter();
    let voters = voters.map(|voter| (QueriedNode::Controller(voter.controller_id), voter.address));
    let brokers = image.brokers.iter().map(|broker| {
        let target = QueriedNode::Broker(broker.broker_id, broker.broker_epoch);
        (target, broker.inter_node_address.clone())
    });
    let queries = voters.chain(brokers).map(|(target, address)| async move {
        if target.label() == own_status.node {
            let status = Some(own_status.clone());
            return NodeReport {
                target,
                status,
                clock_offset: Some(ClockOffset::default()),
            };
        }
        let request = rpc::Request::get(paths::CLUSTER)
            .headers(pinning_headers(&node.connector, target.name()))
            .timeout(QUERY_TIMEOUT);
        let sent = local_time();
        let response = request.call::<ClusterStatus>(&node.connector, &address);
        let own = node.raft.identity().cluster_id;
        // Ignore a response from another cluster, or from another node that has taken the address.
        let status = response.await.ok();
        let status = status.filter(|it| it.cluster_id == Some(own) && it.node == target.label());
        let clock = status.as_ref().and_then(|status| status.clock);
        NodeReport {
            target,
            status,
            clock_offset: clock.map(|clock| ClockOffset::measure(sent, clock, local_time())),
        }
    });
    join_all(queries).await
}

fn supported_levels(reports: &[NodeReport]) -> SupportedLevels {
    let (mut controllers, mut brokers) = (BTreeMap::new(), BTreeMap::new());
    for response in reports {
        match response.target {
            QueriedNode::Controller(id) => controllers.insert(id, response.level()),
            QueriedNode::Broker(id, epoch) => brokers.insert((id, epoch), response.level()),
        };
    }
    SupportedLevels {
        controllers,
        brokers,
        ..SupportedLevels::default()
    }
}
