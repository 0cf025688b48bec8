//! Summarises all topics, partitions, groups or brokers, for dashboards that poll.
//!
//! A summary combines this broker's metadata with one report from each broker (`reports`). A broker
//! builds its report from the state that its replicas have published, so no partition's task is
//! woken. Loops over all partitions or offsets run on a blocking thread.

mod brokers;
mod groups;
mod leader_logs;
mod reports;
mod selection;
mod top;
mod topics;

pub use selection::{TopicQuery, TopicSelection};

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_data_plane::blocking::task_error;
use trimaran_data_plane::replicas::Replicas;

use crate::OpResult;
use crate::cluster::ClusterOps;
use crate::groups::GroupOps;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;
use crate::topics::TopicOps;
use crate::traffic::Traffic;

/// The summaries for dashboards.
#[derive(Debug, Clone)]
pub struct SummaryOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) groups: Arc<GroupOps>,
    pub(crate) cluster: Arc<ClusterOps>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) peers: PeerClient,
    pub(crate) group_coordinators: Arc<GroupCoordinators>,
    pub(crate) traffic: Arc<Traffic>,
    /// One permit for each summary of topics or groups that is being built.
    pub(crate) summaries: Arc<Semaphore>,
    /// The single permit for reporting disk usage, so that a hung disk blocks only one thread.
    pub(crate) disk_usage_query: Arc<Semaphore>,
}

/// Runs `work` on a blocking thread. It takes no codec permit, so that a summary which waits for a
/// hung disk cannot delay producers.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> OpResult<T> {
    let task = trimaran_runtime::spawn_blocking(work);
    Ok(task.await.map_err(task_error)?)
}

/// Waits for a permit of `semaphore`.
async fn acquire(semaphore: &Arc<Semaphore>) -> OpResult<OwnedSemaphorePermit> {
    let permit = Arc::clone(semaphore).acquire_owned().await;
    Ok(permit.map_err(task_error)?)
}
