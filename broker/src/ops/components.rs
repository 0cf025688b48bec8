//! [`Ops`]: the components that operations use once the broker is running.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use trimaran_api::controller::ProducerIdsRequest;
use trimaran_api::rpc::CallError;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::{BrokerRegistration, MetadataImage, TopicImage};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, PartitionIndex, ProducerId, TopicIdPartition,
};

use crate::cluster::ControllerClient;
use crate::cluster::producer_ids::ProducerIds;
use crate::coordinators::groups::Coordinators;
use crate::coordinators::transactions::TransactionCoordinators;
use crate::ops::groups::UnreadScans;
use crate::ops::queues::{LongPollSlots, ShareSessions, UnrelatedCounts};
use crate::ops::records::fetch::ReplicaSelector;
use crate::ops::records::produce::{LocalBroker, Sticky};
use crate::ops::schemas::RegistryState;
use crate::ops::security::{ClientRegistry, Security, Throttles};
use crate::peer::PeerClient;
use crate::peer::routing::PartitionRouter;

/// Maximum number of concurrent produce streams. Each may buffer a few MiB.
const STREAMS_MAX: usize = 512;
/// How long a response waits for a committed change to reach this broker's metadata.
const METADATA_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of concurrent controller lookups for topics that are not in this broker's
/// metadata.
const LOOKUPS_MAX: usize = 16;
/// Maximum number of concurrent summaries of topics or groups. Further requests wait.
const SUMMARIES_MAX: usize = 8;

/// The settings of client requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestsConfig {
    /// `request.timeout.ms`: how long a produce or admin request waits for its result; default
    /// 30,000.
    pub timeout: Duration,
    /// `queued.max.request.bytes`: the memory limit for request bodies across all connections;
    /// default 256 MiB, or less on a small machine.
    pub body_bytes_max: usize,
    /// `queued.max.response.bytes`: the memory limit, across all connections, for records waiting
    /// to be sent to clients and other brokers; default 256 MiB, or less on a small machine.
    pub response_bytes_max: usize,
    /// The memory limit for all fetch sessions, above which clients fetch without a session. 64 MiB
    /// are enough for about 100,000 partitions.
    pub fetch_session_bytes_max: usize,
    /// The memory for decoded requests, and for responses without records.
    pub work_bytes_max: usize,
    /// The memory for decompressing and converting batches.
    pub codec_bytes_max: u64,
    /// `replica.selector.class`: the replica to which a leader sends consumers; by default, itself.
    pub replica_selector: ReplicaSelector,
    /// `fetch.zero.copy.enable`: whether verified records are sent to plaintext Kafka consumers with
    /// `sendfile`; default false.
    pub zero_copy: bool,
}

/// Defaults of new topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `num.partitions`: default 1.
    pub partitions: i64,
    /// `default.replication.factor`: if unset, the controllers use 3, or fewer if there are fewer
    /// brokers.
    pub replication_factor: Option<i64>,
    /// `auto.create.topics.enable`: whether a topic is created when a Kafka client requests it;
    /// default true. The REST API never creates topics automatically.
    pub auto_create: bool,
    /// `delete.topic.enable`: whether this broker accepts requests to delete topics; default true.
    pub delete_enabled: bool,
}

/// The components from which [`Ops`] is built.
#[derive(Debug)]
pub(crate) struct OpsParts {
    /// This broker's id.
    pub broker_id: BrokerId,
    /// The id of this broker's cluster.
    pub cluster_id: ClusterId,
    /// The latest cluster metadata that this broker has received.
    pub image: watch::Receiver<Arc<MetadataImage>>,
    /// Routes appends, reads and offset queries to the partition's leader, local or remote.
    pub router: PartitionRouter,
    /// The client for requests to other brokers.
    pub peers: PeerClient,
    /// The consumer group coordinators, local and remote.
    pub groups: Arc<Coordinators>,
    /// The transaction coordinators, local and remote.
    pub transactions: Arc<TransactionCoordinators>,
    /// The client of the controller quorum, for admin requests and views.
    pub controllers: Arc<ControllerClient>,
    /// Request limits and timeouts.
    pub requests: RequestsConfig,
    /// Defaults for new topics.
    pub topic_defaults: TopicDefaults,
    /// The settings in this broker's configuration file, by name.
    pub file_settings: BTreeMap<String, String>,
    /// The values that apply if the configuration file does not set them, by name.
    pub default_settings: BTreeMap<String, String>,
    /// This broker's client address as `host:port`. Links use it if a request names no host.
    pub client_address: String,
    /// The authoriser settings and the audit log, shared with `App`.
    pub security: Arc<Security>,
}

/// The partition count and replication factor of a new topic. The controllers choose any value that
/// is `None`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NewTopicCounts {
    pub(super) partitions: Option<i64>,
    pub(super) replication_factor: Option<i64>,
}

/// The entry point of all operations, and the components that they use. Clones share all of them.
#[derive(Debug, Clone)]
pub(crate) struct Ops {
    parts: Arc<OpsParts>,
    /// One permit for each open produce stream.
    pub(super) streams: Arc<Semaphore>,
    /// One permit for each controller lookup of an unknown topic.
    pub(super) lookups: Arc<Semaphore>,
    /// One permit for each summary of topics or groups that is being built.
    pub(super) summaries: Arc<Semaphore>,
    /// The single permit for reporting disk usage, so that a hung disk blocks only one thread.
    pub(super) disk_usage_query: Arc<Semaphore>,
    /// Runs record compression and decompression.
    pub(super) codecs: CodecWork,
    /// Tracks the current partition for records without a key.
    sticky: Arc<Sticky>,
    /// The metrics page's cache of the timestamps of the records that groups will read next.
    pub(super) unread_scans: Arc<Mutex<UnreadScans>>,
    /// Allocates ids for idempotent producers.
    producer_ids: Arc<ProducerIds>,
    /// What clients have used of their quotas.
    pub(super) throttles: Arc<Throttles>,
    /// The connected clients.
    pub(super) clients: Arc<ClientRegistry>,
    /// The caches and limits of the schema registry.
    pub(super) registry: Arc<RegistryState>,
    /// Limits the workers that wait at the coordinators of their queues.
    pub(super) long_polls: Arc<LongPollSlots>,
    /// How many records of dead-letter topics are not their queues' letters.
    pub(super) unrelated_counts: Arc<UnrelatedCounts>,
    /// The share sessions of the Kafka workers that fetch from this broker.
    pub(super) share_sessions: Arc<Mutex<ShareSessions>>,
}

impl Ops {
    /// Creates the operations from their components.
    pub(crate) fn new(parts: OpsParts) -> Self {
        let registry = Arc::new(RegistryState::within(parts.requests.codec_bytes_max));
        let codecs = CodecWork::within(parts.requests.codec_bytes_max);
        let ops = Self {
            parts: Arc::new(parts),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            summaries: Arc::new(Semaphore::new(SUMMARIES_MAX)),
            disk_usage_query: Arc::new(Semaphore::new(1)),
            codecs,
            sticky: Arc::default(),
            unread_scans: Arc::default(),
            producer_ids: Arc::default(),
            throttles: Arc::default(),
            clients: Arc::default(),
            registry,
            long_polls: Arc::default(),
            unrelated_counts: Arc::default(),
            share_sessions: Arc::default(),
        };
        ops.share_acl_policy();
        ops
    }

    pub(crate) fn broker_id(&self) -> BrokerId {
        self.parts.broker_id
    }

    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.parts.cluster_id
    }

    /// Returns the components with which the peer server serves this broker's partitions.
    pub(crate) fn local_broker(&self) -> crate::peer::server::LocalBroker {
        crate::peer::server::LocalBroker {
            broker_id: self.broker_id(),
            cluster_id: self.cluster_id(),
            images: self.images(),
            partitions: Arc::clone(self.router().local()),
            codecs: self.codecs.clone(),
        }
    }

    /// Returns the latest metadata image.
    pub(super) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.parts.image.borrow())
    }

    /// Reads the latest metadata image without sharing it. `read` must be quick, because it delays the
    /// next image.
    pub(super) fn with_image<T>(&self, read: impl FnOnce(&MetadataImage) -> T) -> T {
        read(&self.parts.image.borrow())
    }

    /// Returns a receiver for waiting on newer metadata images.
    pub(super) fn images(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.parts.image.clone()
    }

    /// Waits, up to a timeout, until a change made by the controllers appears in this broker's
    /// metadata. The change is committed even if the wait times out.
    pub(super) async fn wait_for_metadata(&self, is_applied: impl Fn(&MetadataImage) -> bool) {
        let mut images = self.images();
        let applied = images.wait_for(|image| is_applied(image));
        let _ = tokio::time::timeout(METADATA_WAIT_TIMEOUT, applied).await;
    }

    pub(super) fn security(&self) -> &Security {
        &self.parts.security
    }

    pub(super) fn router(&self) -> &PartitionRouter {
        &self.parts.router
    }

    /// Returns the current partition for records without a key, and accounts for a request of
    /// `bytes` bytes.
    pub(super) fn sticky_partition(&self, topic: &TopicImage, bytes: usize) -> PartitionIndex {
        let (topic_id, local) = (topic.topic_id, self.router().local());
        let local_broker = LocalBroker {
            broker_id: self.broker_id(),
            log_end: &|partition| {
                local.log_end(TopicIdPartition {
                    topic_id,
                    partition,
                })
            },
        };
        self.sticky.partition(topic, bytes, &local_broker)
    }

    pub(super) fn codecs(&self) -> &CodecWork {
        &self.codecs
    }

    pub(super) fn groups(&self) -> &Coordinators {
        &self.parts.groups
    }

    pub(super) fn transactions(&self) -> &TransactionCoordinators {
        &self.parts.transactions
    }

    pub(super) fn peers(&self) -> &PeerClient {
        &self.parts.peers
    }

    pub(super) fn controllers(&self) -> &ControllerClient {
        &self.parts.controllers
    }

    /// Allocates a cluster-wide unique producer id.
    ///
    /// # Errors
    /// Fails if the controllers cannot currently allocate ids to this broker.
    pub(super) async fn allocate_producer_id(&self) -> Result<ProducerId, CallError> {
        let broker_id = self.broker_id();
        let epoch = |broker: &BrokerRegistration| broker.broker_epoch;
        let request = ProducerIdsRequest {
            broker_id,
            broker_epoch: self
                .image()
                .brokers
                .get(broker_id)
                .map_or(BrokerEpoch(0), epoch),
        };
        let ids = &self.producer_ids;
        ids.next(self.controllers(), self.cluster_id(), &request)
            .await
    }

    /// Lets tests outside `ops` inspect the coordinators.
    #[cfg(test)]
    pub(crate) fn parts(&self) -> &OpsParts {
        &self.parts
    }

    #[cfg(test)]
    pub(crate) fn producer_ids(&self) -> &ProducerIds {
        &self.producer_ids
    }

    /// Returns the timeout of produce and admin requests.
    pub(crate) fn request_timeout(&self) -> Duration {
        self.parts.requests.timeout
    }

    pub(super) fn replica_selector(&self) -> ReplicaSelector {
        self.parts.requests.replica_selector
    }

    pub(super) fn is_zero_copy_enabled(&self) -> bool {
        self.parts.requests.zero_copy
    }

    pub(super) fn topic_defaults(&self) -> &TopicDefaults {
        &self.parts.topic_defaults
    }

    /// Returns the counts for a new topic whose request specifies none. Cluster-wide settings,
    /// which the controllers apply, take precedence over this broker's configuration file.
    pub(super) fn default_topic_counts(&self) -> NewTopicCounts {
        let (image, defaults) = (self.image(), self.topic_defaults());
        let is_set = |key| image.configs.cluster().any(|(name, _)| name == key);
        NewTopicCounts {
            partitions: (!is_set("num.partitions")).then_some(defaults.partitions),
            replication_factor: defaults
                .replication_factor
                .filter(|_| !is_set("default.replication.factor")),
        }
    }

    /// Returns the default values of the broker settings. A few, such as thread counts, depend on
    /// the machine.
    pub(super) fn default_settings(&self) -> &BTreeMap<String, String> {
        &self.parts.default_settings
    }

    pub(super) fn file_settings(&self) -> &BTreeMap<String, String> {
        &self.parts.file_settings
    }

    /// Returns this broker's client address as `host:port`.
    pub(crate) fn client_address(&self) -> &str {
        &self.parts.client_address
    }
}
