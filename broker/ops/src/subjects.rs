//! [`Ops`]: builds each subject from its components and from the subjects below it.

use std::any::{Any, type_name};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_cluster::producer_ids::ProducerIdAllocator;
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_broker_coordinators::transactions::TransactionCoordinators;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_data_plane::log_tiering::LogTiering;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::ShareGroupSettings;
use trimaran_types::{BrokerId, ClusterId};

use crate::attached::AttachedSubject;
use crate::cluster::ClusterOps;
use crate::consumers::ConsumerOps;
use crate::controllers::Controllers;
use crate::diagnosis::DiagnosisOps;
use crate::forwarding::Forwarder;
use crate::groups::GroupOps;
use crate::http_transactions::HttpTransactionOps;
use crate::leaders::Leaders;
use crate::memory::MemoryBudgets;
use crate::metadata::BrokerMetadata;
use crate::queues::{QueueOps, ShareSessions};
use crate::records::RecordOps;
use crate::schemas::{RegistryState, SchemaOps};
use crate::security::telemetry::ClientTelemetry;
use crate::security::{Authorizer, Security, SecurityOps};
use crate::settings::SettingsOps;
use crate::status::StatusOps;
use crate::summary::SummaryOps;
use crate::topics::TopicOps;
use crate::transactions::TransactionOps;
use crate::undelete::UndeleteOps;
use crate::{RequestsConfig, TopicDefaults};

/// Maximum number of concurrent produce streams. Each may buffer a few MiB.
const STREAMS_MAX: usize = 512;
/// Maximum number of concurrent controller lookups for topics that are not in this broker's
/// metadata.
const LOOKUPS_MAX: usize = 16;
/// Maximum number of concurrent summaries of topics or groups. Further requests wait.
const SUMMARIES_MAX: usize = 8;

/// The components from which [`Ops`] is built.
#[derive(Debug)]
pub struct OpsParts {
    /// This broker's id.
    pub broker_id: BrokerId,
    /// The id of this broker's cluster.
    pub cluster_id: ClusterId,
    /// The latest cluster metadata that this broker has received.
    pub image: watch::Receiver<Arc<MetadataImage>>,
    /// Routes appends, reads and offset queries to the partition's leader, local or remote.
    pub router: PartitionRouter,
    /// The broker's tiered storage, if it has a bucket.
    pub tiering: Option<Arc<LogTiering>>,
    /// The client for requests to other brokers.
    pub peers: PeerClient,
    /// The consumer group coordinators, local and remote.
    pub groups: Arc<GroupCoordinators>,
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
    /// Runs record compression and decompression.
    pub codecs: CodecWork,
    /// The ids for idempotent producers.
    pub producer_ids: Arc<ProducerIdAllocator>,
    /// Creates the subjects of the crates above this one.
    pub attach: fn(&Ops, &Components) -> Vec<Arc<dyn AttachedSubject>>,
}

/// The subjects, for the front ends. It has no operations of its own, and no operation can reach it.
#[derive(Debug)]
pub struct Ops {
    pub metadata: Arc<BrokerMetadata>,
    pub authorizer: Arc<Authorizer>,
    pub forwarder: Arc<Forwarder>,
    pub security: Arc<SecurityOps>,
    pub topics: Arc<TopicOps>,
    pub settings: Arc<SettingsOps>,
    pub schemas: Arc<SchemaOps>,
    pub groups: Arc<GroupOps>,
    pub transactions: Arc<TransactionOps>,
    pub undelete: Arc<UndeleteOps>,
    pub records: Arc<RecordOps>,
    pub consumers: Arc<ConsumerOps>,
    pub queues: Arc<QueueOps>,
    pub http_transactions: Arc<HttpTransactionOps>,
    pub cluster: Arc<ClusterOps>,
    pub summary: Arc<SummaryOps>,
    pub diagnosis: Arc<DiagnosisOps>,
    /// The timeout of produce and admin requests.
    pub request_timeout: Duration,
    /// This broker's client address as `host:port`.
    pub client_address: String,
    pub(crate) attached: Vec<Arc<dyn AttachedSubject>>,
}

/// The components that attached subjects may hold, and that the front ends cannot reach.
#[derive(Debug)]
pub struct Components {
    pub controllers: Arc<Controllers>,
    pub router: Arc<PartitionRouter>,
    pub peers: PeerClient,
    pub codecs: CodecWork,
    /// `None` if this broker has no bucket.
    pub tiering: Option<Arc<LogTiering>>,
}

impl Ops {
    /// Returns the attached subject of type `T`.
    ///
    /// # Panics
    /// Panics unless [`OpsParts::attach`] has created it.
    pub fn subject<T: AttachedSubject>(&self) -> &T {
        let mut subjects = self.attached.iter();
        let found = subjects.find_map(|subject| (subject.as_ref() as &dyn Any).downcast_ref());
        found.unwrap_or_else(|| panic!("{} is not attached", type_name::<T>()))
    }

    #[expect(
        clippy::too_many_lines,
        reason = "one list shows all dependencies between the subjects"
    )]
    pub(crate) fn new(
        parts: OpsParts,
        security: &Arc<Security>,
        memory: &Arc<MemoryBudgets>,
        status: &Arc<StatusOps>,
    ) -> Self {
        let requests = parts.requests;
        let router = Arc::new(parts.router);
        let file_settings = Arc::new(parts.file_settings);
        let metadata = Arc::new(BrokerMetadata::new(
            parts.broker_id,
            parts.cluster_id,
            parts.image,
            router.local().context().clock.clone(),
        ));
        let controllers = Arc::new(Controllers {
            request_timeout: requests.timeout,
            client: parts.controllers,
        });
        let leaders = Arc::new(Leaders {
            metadata: Arc::clone(&metadata),
            replicas: Arc::clone(router.local()),
        });
        let authorizer = Arc::new(Authorizer {
            metadata: Arc::clone(&metadata),
            security: Arc::clone(security),
        });
        let forwarder = Arc::new(Forwarder {
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            peers: parts.peers.clone(),
            group_coordinators: Arc::clone(&parts.groups),
        });
        let security = Arc::new(SecurityOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            peers: parts.peers.clone(),
            codecs: parts.codecs.clone(),
            request_timeout: requests.timeout,
            delegation_token_index: Arc::default(),
            throttles: Arc::default(),
            clients: Arc::default(),
            telemetry: Arc::new(ClientTelemetry::new(requests.telemetry)),
        });
        let topics = Arc::new(TopicOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            leaders: Arc::clone(&leaders),
            authorizer: Arc::clone(&authorizer),
            throttles: Arc::clone(&security.throttles),
            topic_defaults: parts.topic_defaults,
            has_bucket: parts.tiering.is_some(),
            lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            users: Arc::default(),
        });
        let settings = Arc::new(SettingsOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            topics: Arc::clone(&topics),
            peers: parts.peers.clone(),
            file_settings: Arc::clone(&file_settings),
            default_settings: Arc::new(parts.default_settings),
        });
        let schemas = Arc::new(SchemaOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            codecs: parts.codecs.clone(),
            request_timeout: requests.timeout,
            registry: Arc::new(RegistryState::within(requests.codec_bytes_max)),
        });
        let groups = Arc::new(GroupOps {
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            forwarder: Arc::clone(&forwarder),
            router: Arc::clone(&router),
            peers: parts.peers.clone(),
            group_coordinators: Arc::clone(&parts.groups),
            transaction_coordinators: Arc::clone(&parts.transactions),
            topics: Arc::clone(&topics),
            unread_scans: Arc::default(),
            offsets_beyond_end: Arc::default(),
        });
        let transactions = Arc::new(TransactionOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            groups: Arc::clone(&groups),
            replicas: Arc::clone(router.local()),
            router: Arc::clone(&router),
            peers: parts.peers.clone(),
            group_coordinators: Arc::clone(&parts.groups),
            transaction_coordinators: Arc::clone(&parts.transactions),
            producer_ids: parts.producer_ids,
            hanging: Arc::default(),
        });
        let undelete = Arc::new(UndeleteOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            topics: Arc::clone(&topics),
            groups: Arc::clone(&groups),
            replicas: Arc::clone(router.local()),
            peers: parts.peers.clone(),
            measurement: Arc::new(Semaphore::new(1)),
        });
        let records = Arc::new(RecordOps {
            metadata: Arc::clone(&metadata),
            leaders: Arc::clone(&leaders),
            authorizer: Arc::clone(&authorizer),
            security: Arc::clone(&security),
            topics: Arc::clone(&topics),
            schemas: Arc::clone(&schemas),
            transactions: Arc::clone(&transactions),
            replicas: Arc::clone(router.local()),
            router: Arc::clone(&router),
            codecs: parts.codecs.clone(),
            memory: Arc::clone(memory),
            traffic: Arc::clone(&status.metrics.traffic),
            request_timeout: requests.timeout,
            replica_selector: requests.replica_selector,
            is_zero_copy_enabled: requests.zero_copy,
            fetch_bytes_max: requests
                .fetch_bytes_max
                .min(RequestsConfig::FETCH_BYTES_MAX),
            file_settings: Arc::clone(&file_settings),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            sticky: Arc::default(),
            slow_reads: Arc::default(),
            followers: Arc::default(),
        });
        let consumers = Arc::new(ConsumerOps {
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            forwarder: Arc::clone(&forwarder),
            topics: Arc::clone(&topics),
            schemas: Arc::clone(&schemas),
            records: Arc::clone(&records),
            router: Arc::clone(&router),
            group_coordinators: Arc::clone(&parts.groups),
            memory: Arc::clone(memory),
            request_timeout: requests.timeout,
        });
        let queues = Arc::new(QueueOps {
            share_defaults: ShareGroupSettings::of_broker(&file_settings),
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            forwarder: Arc::clone(&forwarder),
            security: Arc::clone(&security),
            topics: Arc::clone(&topics),
            schemas: Arc::clone(&schemas),
            groups: Arc::clone(&groups),
            records: Arc::clone(&records),
            router: Arc::clone(&router),
            group_coordinators: Arc::clone(&parts.groups),
            codecs: parts.codecs.clone(),
            memory: Arc::clone(memory),
            traffic: Arc::clone(&status.metrics.traffic),
            request_timeout: requests.timeout,
            long_polls: Arc::default(),
            unrelated_counts: Arc::default(),
            share_sessions: Arc::new(ShareSessions::new(requests.share_sessions_max).into()),
        });
        let http_transactions = Arc::new(HttpTransactionOps {
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            forwarder: Arc::clone(&forwarder),
            transactions: Arc::clone(&transactions),
            records: Arc::clone(&records),
            consumers: Arc::clone(&consumers),
        });
        let cluster = Arc::new(ClusterOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            topics: Arc::clone(&topics),
            queues: Arc::clone(&queues),
            replicas: Arc::clone(router.local()),
            peers: parts.peers.clone(),
            request_timeout: requests.timeout,
        });
        let summary = Arc::new(SummaryOps {
            metadata: Arc::clone(&metadata),
            authorizer: Arc::clone(&authorizer),
            topics: Arc::clone(&topics),
            groups: Arc::clone(&groups),
            cluster: Arc::clone(&cluster),
            replicas: Arc::clone(router.local()),
            peers: parts.peers.clone(),
            group_coordinators: Arc::clone(&parts.groups),
            traffic: Arc::clone(&status.metrics.traffic),
            summaries: Arc::new(Semaphore::new(SUMMARIES_MAX)),
            disk_usage_query: Arc::new(Semaphore::new(1)),
        });
        let diagnosis = Arc::new(DiagnosisOps {
            metadata: Arc::clone(&metadata),
            controllers: Arc::clone(&controllers),
            authorizer: Arc::clone(&authorizer),
            cluster: Arc::clone(&cluster),
            peers: parts.peers.clone(),
            status: Arc::clone(status),
        });
        let mut ops = Self {
            metadata,
            authorizer,
            forwarder,
            security,
            topics,
            settings,
            schemas,
            groups,
            transactions,
            undelete,
            records,
            consumers,
            queues,
            http_transactions,
            cluster,
            summary,
            diagnosis,
            request_timeout: requests.timeout,
            client_address: parts.client_address,
            attached: Vec::new(),
        };
        let components = Components {
            controllers,
            router,
            peers: parts.peers,
            codecs: parts.codecs,
            tiering: parts.tiering,
        };
        ops.attached = (parts.attach)(&ops, &components);
        ops
    }
}
