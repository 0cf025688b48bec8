//! Operations on the cluster: its members, features, elections, reassignments, log directories and
//! the controllers' views.

mod elections;
mod features;
mod log_dirs;
mod membership;
mod nodes;
mod permissions;
mod reassignments;
mod replica_sizes;
mod requested_partition;
mod views;

use std::sync::Arc;
use std::time::Duration;

use trimaran_broker_cluster::peer::PeerClient;
use trimaran_data_plane::replicas::Replicas;

use crate::controllers::Controllers;
use crate::metadata::BrokerMetadata;
use crate::queues::QueueOps;
use crate::security::Authorizer;
use crate::topics::TopicOps;

pub use elections::ElectionRequest;
pub use nodes::{NodeId, change_local_log_levels};
pub use reassignments::{ReassignmentStatus, RequestedReassignment, parse_broker_ids};
pub use requested_partition::RequestedPartition;
pub use views::{ControllerView, ViewBody, ViewEncoding, ViewRequest};

/// The operations on the cluster.
#[derive(Debug, Clone)]
pub struct ClusterOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) queues: Arc<QueueOps>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) peers: PeerClient,
    pub(crate) request_timeout: Duration,
}
