//! [`TestBroker`]: one broker without listeners, for the tests of the operations and the front ends.

#![expect(
    missing_docs,
    clippy::new_without_default,
    reason = "this is test code"
)]

pub mod controller;
pub mod credentials;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_api::rpc::Connector;
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_cluster::producer_ids::ProducerIdAllocator;
use trimaran_broker_coordinators::groups::{GroupCoordinators, GroupsConfig, OFFSETS_TOPIC};
use trimaran_broker_coordinators::runtime::InternalTopicConfig;
use trimaran_broker_coordinators::transactions::{
    MarkerSender, TRANSACTIONS_TOPIC, TransactionCoordinators, TransactionsConfig,
    TransactionsContext,
};
use trimaran_broker_ops::readiness::{Phase, Readiness};
use trimaran_broker_ops::security::authentication::AuthenticationConfig;
use trimaran_broker_ops::security::{AuthorizerMode, ListenerSecurity, Security};
use trimaran_broker_ops::{
    App, ClientListener, OpsParts, RequestContext, RequestsConfig, TopicDefaults,
};
use trimaran_coordinator::CoordinatorSettings;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::record::FeatureLevel;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, Resource};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_security::{Principal, SecurityProtocol};
use trimaran_test_replicas::{TestReplicas, image, uuid, with_topic};
use trimaran_transport::Peer;
use trimaran_types::{BrokerId, ClusterId};

/// Nothing listens on port 1, so every connection fails immediately.
const NO_CONTROLLER: &str = "127.0.0.1:1";

const REQUESTS: RequestsConfig = RequestsConfig {
    timeout: Duration::from_secs(20),
    body_bytes_max: 64 * 1024 * 1024,
    response_bytes_max: 64 * 1024 * 1024,
    fetch_bytes_max: RequestsConfig::FETCH_BYTES_MAX,
    share_sessions_max: RequestsConfig::SHARE_SESSIONS_DEFAULT,
    fetch_session_bytes_max: 64 * 1024 * 1024,
    work_bytes_max: 512 * 1024 * 1024,
    codec_bytes_max: u64::MAX,
    replica_selector: trimaran_broker_ops::ReplicaSelector::Leader,
    zero_copy: false,
    telemetry: trimaran_broker_ops::TelemetryConfig::DEFAULT,
};

const TOPIC_DEFAULTS: TopicDefaults = TopicDefaults {
    partitions: Some(1),
    replication_factor: None,
    auto_create: true,
    delete_enabled: true,
};

fn groups_config() -> GroupsConfig {
    GroupsConfig {
        topic: InternalTopicConfig {
            creation_timeout: Duration::from_millis(20),
            ..InternalTopicConfig::new(OFFSETS_TOPIC)
        },
        groups: CoordinatorSettings {
            classic_session_timeout_min_ms: 10,
            classic_join_delay_ms: 20,
            ..CoordinatorSettings::default()
        },
        ..GroupsConfig::default()
    }
}

fn transactions_config() -> TransactionsConfig {
    TransactionsConfig {
        topic: InternalTopicConfig {
            creation_timeout: Duration::from_millis(20),
            ..InternalTopicConfig::new(TRANSACTIONS_TOPIC)
        },
        ..TransactionsConfig::default()
    }
}

/// A broker with a topic `t` of three partitions. This broker leads partitions 0
/// and 1; partition 2 has no leader.
pub struct TestBroker {
    pub app: Arc<App>,
    pub partitions: Arc<TestReplicas>,
    pub images: watch::Sender<Arc<MetadataImage>>,
    /// The listener that Kafka test clients connect to.
    pub kafka_listener: Arc<ListenerSecurity>,
    /// The listener that HTTP test clients connect to.
    pub http_listener: Arc<ListenerSecurity>,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
}

pub fn cluster_id() -> ClusterId {
    ClusterId::from_uuid(uuid(77))
}

impl TestBroker {
    pub async fn serving() -> Self {
        Self::serving_with_controller(NO_CONTROLLER.to_owned()).await
    }

    /// Creates a serving broker that soon stops waiting for the controllers. Its appends may time out on a busy machine.
    pub async fn impatient() -> Self {
        let requests = RequestsConfig {
            timeout: Duration::from_millis(200),
            ..REQUESTS
        };
        Self::create(
            NO_CONTROLLER.to_owned(),
            Security::default(),
            0..0,
            requests,
        )
        .await
        .into_serving()
    }

    /// Creates a serving broker that uses the controller at this address.
    pub async fn serving_with_controller(controller: String) -> Self {
        Self::create(controller, Security::default(), 0..0, REQUESTS)
            .await
            .into_serving()
    }

    fn into_serving(self) -> Self {
        self.app.readiness.set_phase(Phase::Serving);
        self.app.readiness.set_fenced(false);
        self
    }

    /// Creates a coordinating broker that enforces ACLs, and has none yet.
    pub async fn enforcing() -> Self {
        Self::with_security(Security {
            mode: AuthorizerMode::Enforce,
            ..Security::default()
        })
        .await
    }

    /// Adds a topic with one partition, and upgrades to the `metadata.version` that queues need.
    pub async fn with_queue_topic(self, topic: &str) -> Self {
        let level = FeatureLevel {
            level_12_at: None,
            origin: None,
            name: MetadataVersion::FEATURE.to_owned(),
            level: MetadataVersion::V6.0,
        };
        let image = with_topic(&self.images.borrow(), topic, 9, 1);
        let image = image
            .replay_pending(&[level.into()])
            .expect("the feature level is valid");
        self.set_image(image).await;
        self
    }

    pub async fn metrics_page(&self) -> String {
        let context = RequestContext::internal(REQUESTS.timeout);
        self.app
            .status
            .authorized_metrics_page(&context)
            .await
            .expect("the test's principal may read metrics")
    }

    /// Replaces the metadata, and opens the replicas of its new partitions.
    pub async fn set_image(&self, image: MetadataImage) {
        self.partitions.host(&image).await;
        self.images.send_replace(Arc::new(image));
    }

    /// Changes the metadata, but not the replicas.
    pub fn edit_image(&self, edit: impl FnOnce(&mut MetadataImage)) {
        self.images.send_modify(|image| edit(Arc::make_mut(image)));
    }

    /// Replaces the HTTP listener or the Kafka listener, whichever has the protocol of `listener`.
    pub fn with_listener(mut self, listener: Arc<ListenerSecurity>) -> Self {
        if listener.protocol.is_http() {
            self.http_listener = listener;
        } else {
            self.kafka_listener = listener;
        }
        self
    }

    /// Creates a user with both SCRAM mechanisms, or changes their password.
    pub fn add_user(&self, name: &str, password: &str) {
        for mechanism in ScramMechanism::ALL {
            let salt = rand::random::<[u8; 32]>().to_vec();
            let credential =
                ScramCredential::from_password(mechanism, password.as_bytes(), salt, 16);
            self.edit_image(|image| image.users.insert(name, mechanism, credential));
        }
    }

    pub fn remove_user(&self, name: &str) {
        for mechanism in ScramMechanism::ALL {
            self.edit_image(|image| _ = image.users.remove(name, mechanism));
        }
    }

    /// Adds an ACL that allows `user` the operation. The front ends' user is `ANONYMOUS`.
    pub fn allow(&self, user: &str, operation: Operation, resource: Resource<'_>) {
        self.add_acl(Permission::Allow, user, operation, resource);
    }

    /// Adds an ACL that denies `user` the operation.
    pub fn deny(&self, user: &str, operation: Operation, resource: Resource<'_>) {
        self.add_acl(Permission::Deny, user, operation, resource);
    }

    fn add_acl(
        &self,
        permission: Permission,
        user: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        let acl = Acl {
            resource_type: resource.resource_type,
            resource_name: resource.name.to_owned(),
            pattern_type: PatternType::Literal,
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation,
            permission,
        };
        self.edit_image(|image| _ = image.acls.insert(acl));
    }

    /// Creates a serving broker that coordinates all groups and transactions, because it leads
    /// every partition of their internal topics.
    pub async fn coordinating() -> Self {
        Self::with_security(Security::default()).await
    }

    /// Creates a coordinating broker with these authoriser settings.
    pub async fn with_security(security: Security) -> Self {
        let broker = Self::create(NO_CONTROLLER.to_owned(), security, 1..1_000, REQUESTS)
            .await
            .into_serving();
        let image = with_topic(&broker.images.borrow(), OFFSETS_TOPIC, 2, 3);
        let image = with_topic(&image, TRANSACTIONS_TOPIC, 3, 3);
        broker.set_image(image).await;
        broker
    }

    pub async fn starting() -> Self {
        Self::create(
            NO_CONTROLLER.to_owned(),
            Security::default(),
            0..0,
            REQUESTS,
        )
        .await
    }

    async fn create(
        controller: String,
        security: Security,
        producer_ids: Range<u64>,
        requests: RequestsConfig,
    ) -> Self {
        let readiness = Arc::new(Readiness::default());

        let app = Arc::new(App::new(readiness, &requests, security));
        let (images, image_receiver) =
            watch::channel(Arc::new(image("t", &[Some(1), Some(1), None])));
        let partitions = Arc::new(TestReplicas::new().await);
        let connector = Connector::new(Duration::from_secs(10));
        let peers = PeerClient::new(connector.clone(), cluster_id());
        let router = PartitionRouter::new(
            BrokerId(1),
            image_receiver.clone(),
            partitions.replicas(),
            peers.clone(),
        );
        let controllers = Arc::new(ControllerClient::new(connector, vec![controller]));
        let groups = GroupCoordinators::new(
            BrokerId(1),
            image_receiver.clone(),
            partitions.replicas(),
            Arc::clone(&controllers),
            groups_config(),
        );
        let transactions = TransactionCoordinators::new(
            BrokerId(1),
            image_receiver.clone(),
            partitions.replicas(),
            Arc::clone(&controllers),
            TransactionsContext::new(
                transactions_config(),
                MarkerSender::new(
                    image_receiver.clone(),
                    router.clone(),
                    Arc::clone(&controllers),
                ),
            ),
        );
        let (groups, transactions) = (Arc::new(groups), Arc::new(transactions));
        partitions.set_marker_writer(Arc::clone(&groups) as _);
        app.start(OpsParts {
            // The unit tests of `ops` include this file, and cannot use the crates above it.
            #[cfg(test)]
            attach: |_, _| Vec::new(),
            #[cfg(not(test))]
            attach: trimaran_broker_mirrors::attach_with_backup,
            tiering: None,
            transactions: Arc::clone(&transactions),
            groups: Arc::clone(&groups),
            broker_id: BrokerId(1),
            cluster_id: cluster_id(),
            image: image_receiver,
            router,
            peers,
            controllers,
            requests,
            topic_defaults: TOPIC_DEFAULTS,
            client_address: "127.0.0.1:8082".to_owned(),
            codecs: CodecWork::within(REQUESTS.codec_bytes_max),
            producer_ids: Arc::new(ProducerIdAllocator::with_block(producer_ids)),
            file_settings: [("node.id".to_owned(), "1".to_owned())].into(),
            default_settings: [("num.partitions".to_owned(), "1".to_owned())].into(),
        });
        Self {
            app,
            partitions,
            images,
            groups,
            transactions,
            http_listener: open_listener(SecurityProtocol::Http),
            kafka_listener: open_listener(SecurityProtocol::Plaintext),
        }
    }
}

/// Creates the context of a user who has logged in.
pub fn user_context(name: &str) -> RequestContext {
    RequestContext {
        principal: Principal::user(name),
        ..RequestContext::new(
            ClientListener::Http,
            Peer::default(),
            Duration::from_secs(5),
        )
    }
}

/// Describes a listener without authentication, which is named after its protocol.
pub fn open_listener(protocol: SecurityProtocol) -> Arc<ListenerSecurity> {
    ListenerSecurity::new(protocol.name(), protocol, AuthenticationConfig::default())
}
