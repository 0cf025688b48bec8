//! Test harness that sends requests directly to the listeners' routers, with in-memory partitions
//! and no socket.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, StatusCode};
use axum::response::Response;
use serde_json::Value;
use tokio::sync::watch;
use tower::ServiceExt as _;
use trimaran_api::rpc::Connector;
use trimaran_coordinator::CoordinatorSettings;
use trimaran_metadata::record::FeatureLevel;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, Resource};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::{BrokerId, ClusterId};

use super::fast_path::ClientRoutes;
use super::{RestCompat, client_router};
use crate::cluster::ControllerClient;
use crate::coordinators::groups::{Coordinators, GroupsConfig, OFFSETS_TOPIC};
use crate::coordinators::runtime::InternalTopicConfig;
use crate::coordinators::transactions::{
    MarkerWriter, TRANSACTIONS_TOPIC, TransactionCoordinators, TransactionsConfig,
    TransactionsContext,
};
use crate::ops::security::{AuthorizerMode, ListenerSecurity, Security};
use crate::ops::status::metrics::Metrics;
use crate::ops::status::readiness::{Phase, Readiness};
use crate::ops::{App, Ops, OpsParts, RequestsConfig, TopicDefaults};
use crate::peer::PeerClient;
use crate::peer::routing::PartitionRouter;
use crate::peer::routing::fake::{FakePartitions, image, uuid, with_topic};
use crate::server::listeners;

const TOPIC_DEFAULTS: TopicDefaults = TopicDefaults {
    partitions: 1,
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

/// A broker's two listeners with a topic `t` of three partitions. This broker leads partitions 0
/// and 1; partition 2 has no leader.
pub(crate) struct TestBroker {
    pub(crate) app: Arc<App>,
    pub(crate) partitions: Arc<FakePartitions>,
    pub(crate) images: watch::Sender<Arc<MetadataImage>>,
    /// The listener that Kafka test clients connect to.
    pub(crate) kafka_listener: Arc<ListenerSecurity>,
    client_routes: ClientRoutes,
    inter_node_routes: Router,
}

/// A fully buffered HTTP response.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
}

impl TestResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    pub(crate) fn error_code(&self) -> u64 {
        self.json()["error_code"].as_u64().expect("an error_code")
    }
}

pub(crate) fn cluster_id() -> ClusterId {
    ClusterId::from_uuid(uuid(77))
}

impl TestBroker {
    pub(crate) fn serving() -> Self {
        // Nothing listens on port 1, so every connection to the controllers fails immediately.
        Self::serving_with_controller("127.0.0.1:1".to_owned())
    }

    /// Creates a serving broker that uses the controller at this address.
    pub(crate) fn serving_with_controller(controller: String) -> Self {
        Self::create(controller, Security::default()).into_serving()
    }

    fn into_serving(self) -> Self {
        self.app.readiness.set_phase(Phase::Serving);
        self.app.readiness.set_fenced(false);
        self
    }

    /// Creates a coordinating broker that enforces ACLs, and has none yet.
    pub(crate) fn enforcing() -> Self {
        Self::with_security(Security {
            mode: AuthorizerMode::Enforce,
            ..Security::default()
        })
    }

    /// Adds a topic with one partition, and upgrades to the `metadata.version` that queues need.
    pub(crate) fn with_queue_topic(self, topic: &str) -> Self {
        let level = FeatureLevel {
            origin: None,
            name: MetadataVersion::FEATURE.to_owned(),
            level: MetadataVersion::V6.0,
        };
        let image = with_topic(&self.images.borrow(), topic, 9, 1);
        let image = image.replay_pending(&[level.into()]).unwrap();
        self.images.send_replace(Arc::new(image));
        self
    }

    /// Changes the metadata.
    pub(crate) fn edit_image(&self, edit: impl FnOnce(&mut MetadataImage)) {
        self.images.send_modify(|image| edit(Arc::make_mut(image)));
    }

    /// Replaces the HTTP listener or the Kafka listener, whichever has the protocol of `listener`.
    pub(crate) fn with_listener(mut self, listener: Arc<ListenerSecurity>) -> Self {
        if listener.protocol.is_http() {
            let app = Arc::clone(&self.app);
            self.client_routes = client_router(app, RestCompat::default(), listener);
        } else {
            self.kafka_listener = listener;
        }
        self
    }

    /// Creates a user with both SCRAM mechanisms, or changes their password.
    pub(crate) fn add_user(&self, name: &str, password: &str) {
        for mechanism in ScramMechanism::ALL {
            let salt = rand::random::<[u8; 32]>().to_vec();
            let credential =
                ScramCredential::from_password(mechanism, password.as_bytes(), salt, 16);
            self.edit_image(|image| image.users.insert(name, mechanism, credential));
        }
    }

    pub(crate) fn remove_user(&self, name: &str) {
        for mechanism in ScramMechanism::ALL {
            self.edit_image(|image| _ = image.users.remove(name, mechanism));
        }
    }

    /// Adds an ACL that allows `user` the operation. The front ends' user is `ANONYMOUS`.
    pub(crate) fn allow(&self, user: &str, operation: Operation, resource: Resource<'_>) {
        self.add_acl(Permission::Allow, user, operation, resource);
    }

    /// Adds an ACL that denies `user` the operation.
    pub(crate) fn deny(&self, user: &str, operation: Operation, resource: Resource<'_>) {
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
    pub(crate) fn coordinating() -> Self {
        Self::with_security(Security::default())
    }

    /// Creates a coordinating broker with these authoriser settings.
    pub(crate) fn with_security(security: Security) -> Self {
        let broker = Self::create("127.0.0.1:1".to_owned(), security).into_serving();
        let image = with_topic(&broker.images.borrow(), OFFSETS_TOPIC, 2, 3);
        let image = with_topic(&image, TRANSACTIONS_TOPIC, 3, 3);
        broker.images.send_replace(Arc::new(image));
        let service = broker.app.ops().expect("the service is set");
        service.producer_ids().fill(1..1_000);
        broker
    }

    pub(crate) fn starting() -> Self {
        Self::create("127.0.0.1:1".to_owned(), Security::default())
    }

    fn create(controller: String, security: Security) -> Self {
        let readiness = Arc::new(Readiness::default());
        let metrics = Arc::new(Metrics::default());
        let requests = RequestsConfig {
            timeout: Duration::from_millis(200),
            body_bytes_max: 64 * 1024 * 1024,
            response_bytes_max: 64 * 1024 * 1024,
            fetch_session_bytes_max: 64 * 1024 * 1024,
            work_bytes_max: 512 * 1024 * 1024,
            codec_bytes_max: u64::MAX,
            replica_selector: crate::ops::records::fetch::ReplicaSelector::Leader,
            zero_copy: false,
        };
        let app = Arc::new(App::new(readiness, metrics, &requests, security));
        let (images, image_receiver) =
            watch::channel(Arc::new(image("t", &[Some(1), Some(1), None])));
        let partitions = Arc::new(FakePartitions::default());
        let connector = Connector::new(Duration::from_secs(10));
        let peers = PeerClient::new(connector.clone(), cluster_id());
        let router = PartitionRouter::new(
            BrokerId(1),
            image_receiver.clone(),
            Arc::clone(&partitions) as _,
            peers.clone(),
        );
        let controllers = Arc::new(ControllerClient::new(connector, vec![controller]));
        let groups = Coordinators::new(
            BrokerId(1),
            image_receiver.clone(),
            Arc::clone(&partitions) as _,
            Arc::clone(&controllers),
            groups_config(),
        );
        let transactions = TransactionCoordinators::new(
            BrokerId(1),
            image_receiver.clone(),
            Arc::clone(&partitions) as _,
            Arc::clone(&controllers),
            TransactionsContext::new(
                transactions_config(),
                MarkerWriter::new(image_receiver.clone(), router.clone()),
            ),
        );
        let groups = Arc::new(groups);
        let _ = partitions.marker_keeper.set(Arc::clone(&groups) as _);
        let ops = Ops::new(OpsParts {
            transactions: Arc::new(transactions),
            groups,
            broker_id: BrokerId(1),
            cluster_id: cluster_id(),
            image: image_receiver,
            router,
            peers,
            controllers,
            requests,
            topic_defaults: TOPIC_DEFAULTS,
            client_address: "127.0.0.1:8082".to_owned(),
            security: Arc::clone(&app.security),
            file_settings: [("node.id".to_owned(), "1".to_owned())].into(),
            default_settings: [("num.partitions".to_owned(), "1".to_owned())].into(),
        });
        Self::with_ops(app, ops, partitions, images)
    }

    fn with_ops(
        app: Arc<App>,
        ops: Ops,
        partitions: Arc<FakePartitions>,
        images: watch::Sender<Arc<MetadataImage>>,
    ) -> Self {
        let peer_server = listeners::peer_server(&app);
        listeners::start_serving(&app, &peer_server, ops);
        Self {
            client_routes: client_router(
                Arc::clone(&app),
                RestCompat::default(),
                ListenerSecurity::open(SecurityProtocol::Http),
            ),
            kafka_listener: ListenerSecurity::open(SecurityProtocol::Plaintext),
            inter_node_routes: listeners::inter_node_router(&app, &peer_server),
            app,
            partitions,
            images,
        }
    }

    pub(crate) fn client_routes(&self) -> ClientRoutes {
        self.client_routes.clone()
    }

    pub(crate) fn inter_node_routes(&self) -> Router {
        self.inter_node_routes.clone()
    }

    pub(crate) async fn request(&self, request: Request<Body>) -> TestResponse {
        call_routes(self.client_routes.clone(), request).await
    }

    /// Sends a request to a router derived from this broker's.
    pub(crate) async fn request_via(router: Router, request: Request<Body>) -> TestResponse {
        call_routes(router, request).await
    }

    pub(crate) async fn request_as_node(&self, request: Request<Body>) -> TestResponse {
        call_routes(self.inter_node_routes.clone(), request).await
    }

    pub(crate) async fn get(&self, path: &str) -> TestResponse {
        self.request(Request::get(path).body(Body::empty()).unwrap())
            .await
    }

    pub(crate) async fn post(&self, path: &str, content_type: &str, body: &str) -> TestResponse {
        let request = Request::post(path)
            .header("content-type", content_type)
            .body(Body::from(body.to_owned()))
            .unwrap();
        self.request(request).await
    }
}

async fn call_routes(
    routes: impl tower::Service<Request<Body>, Response = Response, Error = Infallible>,
    request: Request<Body>,
) -> TestResponse {
    let response = routes.oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let bytes = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    TestResponse {
        status: parts.status,
        headers: parts.headers,
        text: String::from_utf8(bytes.to_vec()).unwrap(),
    }
}
