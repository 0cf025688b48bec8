//! Creates what the requests of the matrix need in order to succeed.
//!
//! Broker 1 leads every partition and coordinates every group and transaction, so broker 2 forwards
//! its HTTP requests. Broker 3 is killed while reassignments to it are in progress, so they stay so.

use anyhow::{Context as _, Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, ProduceRequest};
use kafka_protocol::protocol::Request;
use reqwest::Method;
use serde_json::{Value, json};
use trimaran_security::acl::{CLUSTER_NAME, Operation, Permission, ResourceType};
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{ADMIN, Cluster, NodeName};
use trimaran_tests::until;

use super::case::{Case, RESOURCE_TYPES, Resources, new_acl};
use super::{CONCURRENCY, NEIGHBOUR};
use crate::access::TIMEOUT;
use crate::access::message::{error_codes, message, text};
use crate::access::routes::{cluster_id, get, send, url};
use crate::access::tokens::TokenIssuer;

/// A timeout that does not expire during the test.
const LONG_MS: i32 = 600_000;

/// The body that registers the schema of [`Fixture::Schema`].
pub(super) const SCHEMA: &str = r#"{"schema": "{\"type\": \"fixed\", \"name\": \"F{number}\", \"size\": 1}",
    "metadata": {"properties": {"a": "b"}}}"#;

/// Something that exists before a case's request. Fixtures are created in the order of the row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fixture {
    /// The topic, with one record and one setting. A need on the topic implies this fixture.
    Topic,
    /// The topic does not exist, although a need refers to it.
    NoTopic,
    /// The topic has been deleted, and can be restored.
    DeletedTopic,
    /// A reassignment of the partition is in progress.
    Reassignment,
    /// The partition's leader is not the preferred one.
    OtherPreferredLeader,
    /// The group has committed an offset.
    Offsets,
    /// The caller has created an HTTP consumer in the group.
    Consumer,
    /// The HTTP consumer has subscribed to the topic.
    Subscription,
    /// The HTTP consumer has assigned itself the partition.
    Assignment,
    /// The HTTP consumer has received the topic's record.
    Poll,
    /// The caller's member of `/v1/groups` has leased the topic's record.
    GroupLease,
    /// The caller has issued a scoped token for the topic.
    OwnToken,
    /// The administrator has issued a scoped token for the topic.
    OtherToken,
    /// The group is stable, with one member of the classic protocol.
    ClassicMember,
    /// The group has a member of the consumer protocol, which has subscribed to the topic.
    Member,
    /// The group is a queue that has acknowledged the topic's record.
    Queue,
    /// The group is a queue, and an HTTP worker has leased the topic's record.
    Lease,
    /// The group is a queue with a Kafka member, which has subscribed to the topic.
    ShareMember,
    /// The group is a streams group whose topology reads the topic.
    StreamsMember,
    /// The topic is the group's dead-letter topic.
    DeadLetterTopic,
    /// The transactional id has a producer id.
    Producer,
    /// The producer has a transaction with the partition and the group.
    Transaction,
    /// The transaction has written a record.
    TransactionalRecord,
    /// The managed user has a password.
    User,
    /// The managed user has an ACL.
    Acl,
    /// The subject has one version, whose schema no other subject has.
    Schema,
    /// The subject has a compatibility level of its own.
    SubjectLevel,
    /// The subject has a mode of its own.
    SubjectMode,
}

impl Fixture {
    pub(super) const fn needs_topic(self) -> bool {
        !matches!(
            self,
            Self::ClassicMember
                | Self::Producer
                | Self::User
                | Self::Acl
                | Self::Schema
                | Self::SubjectLevel
                | Self::SubjectMode
        )
    }
}

/// Sends a Kafka request whose response must have no error code.
async fn call<R>(connection: &mut KafkaConnection, version: i16, request: R) -> Result<R::Response>
where
    R: Request<Response: std::fmt::Debug>,
{
    let response = connection.call(version, &request).await?;
    let text = format!("{response:?}");
    ensure!(error_codes(&text).is_empty(), "{text:.2000}");
    Ok(response)
}

/// Moves both coordinators to broker 1. Returns the values that all cases share.
pub(super) async fn arrange_cluster(cluster: &Cluster, issuer: &TokenIssuer) -> Result<Resources> {
    let resources = Resources {
        cluster_id: cluster_id(cluster).await?,
        controller_address: cluster.node(NodeName::Controller(1))?.address().to_owned(),
        log_dir: cluster
            .node(NodeName::Broker(1))?
            .data_path()
            .display()
            .to_string(),
        ..Resources::default()
    };
    let setup = Setup { cluster, issuer };
    let path = "/v3/clusters/{cluster}/broker-configs/default.replication.factor";
    setup
        .http(
            ADMIN,
            Method::PUT,
            &resources.fill(path),
            json!({ "value": "1" }),
        )
        .await?;
    let admin = &mut setup.connect().await?;
    for (key_type, topic) in [(0, "__consumer_offsets"), (1, "__transaction_state")] {
        let find = || {
            message!(FindCoordinatorRequest {
                key_type,
                key: text("any")
            })
        };
        until(topic, TIMEOUT, async || {
            Ok(Some(call(admin, 3, find()).await?))
        })
        .await?;
        reassign(admin, topic, &[1]).await?;
        setup.wait_for_replicas(topic, &[1]).await?;
    }
    until("the coordinators", TIMEOUT, async || {
        call(
            admin,
            7,
            message!(OffsetFetchRequest {
                group_id: text("any")
            }),
        )
        .await?;
        let id = Some(text("any"));
        let request = message!(InitProducerIdRequest {
            transactional_id: id,
            transaction_timeout_ms: LONG_MS
        });
        Ok(Some(call(admin, 4, request).await?))
    })
    .await?;
    Ok(resources)
}

/// Creates the fixtures and ACLs of all cases, and waits until both brokers know them.
pub(super) async fn prepare(
    cluster: &mut Cluster,
    issuer: &TokenIssuer,
    cases: &mut [Case<'_>],
) -> Result<()> {
    let admin = &mut Setup { cluster, issuer }.connect().await?;
    // Each caller must create its own HTTP consumer, so at first everybody may do everything.
    let creations = [allow_everything("*"), allow_everything(NEIGHBOUR)].concat();
    call(admin, 3, message!(CreateAclsRequest { creations })).await?;
    create_topics(admin, cases).await?;
    stall_reassignments(cluster, admin, cases).await?;
    let setup = Setup { cluster, issuer };
    let prepared = stream::iter(cases.iter_mut()).map(|case| setup.create_fixtures(case));
    prepared
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;

    let (on_subjects, creations): (Vec<_>, Vec<_>) = (cases.iter().flat_map(Case::acls))
        .partition(|acl| acl.resource_type == ResourceType::Subject.code());
    setup.create_subject_acls(&on_subjects).await?;
    call(admin, 3, message!(CreateAclsRequest { creations })).await?;
    let everybody = message!(DeleteAclsRequest { filters: [{
        resource_type_filter: 1, resource_name_filter: None, pattern_type_filter: 1,
        principal_filter: Some(text("User:*")), host_filter: None, operation: 1, permission_type: 1
    }] });
    call(admin, 3, everybody).await?;
    for broker in [1, 2] {
        let check = "/v1/acls/check?principal=User:other&operation=ALTER&resource_type=CLUSTER";
        let url = url(cluster, broker, check)?;
        until("the last ACL change", TIMEOUT, async || {
            let decision = send(cluster.http().get(&url)).await?;
            Ok((decision["allowed"] == false).then_some(()))
        })
        .await?;
    }
    Ok(())
}

fn allow_everything(user: &str) -> [AclCreation; 4] {
    RESOURCE_TYPES.map(|resource_type| {
        let is_cluster = resource_type == ResourceType::Cluster;
        let name = if is_cluster { CLUSTER_NAME } else { "*" };
        new_acl(
            user,
            Permission::Allow,
            (Operation::All, resource_type),
            name,
        )
    })
}

/// Creates the topics on broker 1, and writes a record to each.
async fn create_topics(admin: &mut KafkaConnection, cases: &mut [Case<'_>]) -> Result<()> {
    let mut cases: Vec<_> = cases
        .iter_mut()
        .filter(|case| case.row.has_topic())
        .collect();
    for cases in cases.chunks_mut(50) {
        let mut create = CreateTopicsRequest::default();
        let mut produce = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(LONG_MS);
        for Case { resources, .. } in cases.iter().map(|case| &**case) {
            let one = message!(CreateTopicsRequest { topics: [{
                name: resources.topic(), num_partitions: -1, replication_factor: -1,
                assignments: [{ broker_ids: vec![BrokerId(1)] }],
                configs: [{ name: text("retention.ms"), value: Some(text("172800000")) }]
            }] });
            create.topics.extend(one.topics);
            let one = message!(ProduceRequest { topic_data: [{
                name: resources.topic(), partition_data: [{ records: resources.batch(false) }]
            }] });
            produce.topic_data.extend(one.topic_data);
        }
        let created = call(admin, 7, create).await?.topics;
        for case in cases {
            let name: kafka_protocol::messages::TopicName = case.resources.topic();
            let topic = created.iter().find(|topic| topic.name == name);
            case.resources.created_topic = topic.context("a topic is missing")?.clone();
        }
        until("the leaders", TIMEOUT, async || {
            Ok(Some(call(admin, 9, produce.clone()).await?))
        })
        .await?;
    }
    Ok(())
}

/// Starts the cases' reassignments while broker 3 is registered but paused, and then kills it.
async fn stall_reassignments(
    cluster: &mut Cluster,
    admin: &mut KafkaConnection,
    cases: &[Case<'_>],
) -> Result<()> {
    cluster.node_mut(NodeName::Broker(3))?.pause()?;
    for case in cases {
        if case.row.fixtures.contains(&Fixture::Reassignment) {
            reassign(admin, &case.resources.name(ResourceType::Topic), &[1, 3]).await?;
        }
    }
    cluster.kill(NodeName::Broker(3))?;
    until("broker 3 to be fenced", TIMEOUT, async || {
        let in_service = get(cluster, "/brokers").await?;
        Ok((in_service["brokers"] == json!([1, 2])).then_some(()))
    })
    .await
}

async fn reassign(admin: &mut KafkaConnection, topic: &str, brokers: &[i32]) -> Result<()> {
    let replicas = Some(brokers.iter().copied().map(BrokerId).collect());
    let request = message!(AlterPartitionReassignmentsRequest {
        topics: [{ name: text(topic), partitions: [{ replicas }] }]
    });
    call(admin, 0, request).await.map(drop)
}

struct Setup<'a> {
    cluster: &'a Cluster,
    issuer: &'a TokenIssuer,
}

impl Setup<'_> {
    async fn connect(&self) -> Result<KafkaConnection> {
        self.cluster
            .kafka_as(1, &Login::Token(self.issuer.token(ADMIN)))
            .await
    }

    async fn http(&self, user: &str, method: Method, path: &str, body: Value) -> Result<Value> {
        let request = self
            .cluster
            .http()
            .request(method, url(self.cluster, 1, path)?);
        send(request.bearer_auth(self.issuer.token(user)).json(&body)).await
    }

    /// Creates ACLs through the REST API, because the Kafka protocol cannot name subjects.
    async fn create_subject_acls(&self, acls: &[AclCreation]) -> Result<()> {
        let to_json = |acl: &AclCreation| {
            json!({
                "resource_type": "SUBJECT", "resource_name": acl.resource_name.as_str(),
                "pattern_type": "LITERAL", "principal": acl.principal.as_str(), "host": "*",
                "operation": Operation::from_code(acl.operation).map(Operation::name),
                "permission": Permission::from_code(acl.permission_type).map(Permission::name),
            })
        };
        let body = json!({ "data": acls.iter().map(to_json).collect::<Vec<_>>() });
        let path = format!(
            "/v3/clusters/{}/acls:batch",
            cluster_id(self.cluster).await?
        );
        self.http(ADMIN, Method::POST, &path, body).await.map(drop)
    }

    /// Creates a fixture in the schema registry. Returns false for any other fixture.
    async fn create_in_registry(
        &self,
        resources: &mut Resources,
        fixture: Fixture,
    ) -> Result<bool> {
        let (method, path, body) = match fixture {
            Fixture::Schema => (Method::POST, "/subjects/{subject}/versions", SCHEMA),
            Fixture::SubjectLevel => (
                Method::PUT,
                "/config/{subject}",
                r#"{"compatibility": "FULL"}"#,
            ),
            Fixture::SubjectMode => (Method::PUT, "/mode/{subject}", r#"{"mode": "READONLY"}"#),
            _ => return Ok(false),
        };
        let body = serde_json::from_str(&resources.fill(body))?;
        let response = self
            .http(ADMIN, method, &resources.fill(path), body)
            .await?;
        if let Some(guid) = response["guid"].as_str() {
            resources.schema_id = response["id"].to_string();
            resources.schema_guid = guid.to_owned();
        }
        Ok(true)
    }

    /// Creates a fixture through the routes for queues. Returns false for any other fixture.
    async fn create_in_queue(&self, resources: &mut Resources, fixture: Fixture) -> Result<bool> {
        let topic = resources.name(ResourceType::Topic);
        match fixture {
            Fixture::Queue | Fixture::Lease => {
                let path = resources.fill("/v1/queues/{group}/receive");
                let body = json!({ "topic": topic, "lease_ms": LONG_MS });
                let response = self.http(ADMIN, Method::POST, &path, body).await?;
                let receipt = response["records"][0]["receipt"].as_str();
                resources.receipt = receipt.context("the queue has no record")?.to_owned();
            }
            Fixture::DeadLetterTopic => {
                let settings = json!({ "errors.deadletterqueue.topic.name": topic });
                self.configure_queue(resources, settings).await?;
            }
            _ => return Ok(false),
        }
        if fixture == Fixture::Queue {
            let path = resources.fill("/v1/queues/{group}/acknowledge");
            let body = json!({ "receipts": [resources.receipt] });
            self.http(ADMIN, Method::POST, &path, body).await?;
        }
        Ok(true)
    }

    /// Obtains a scoped token, the token of a poll, or a group's receipt. Returns false for any other fixture.
    async fn create_token(&self, case: &mut Case<'_>, fixture: Fixture) -> Result<bool> {
        let issuer = match fixture {
            Fixture::OwnToken => case.caller(),
            Fixture::OtherToken => ADMIN.to_owned(),
            Fixture::Poll => {
                case.resources.consumer_token = self.poll(case).await?;
                return Ok(true);
            }
            Fixture::GroupLease => {
                let path = case.resources.fill("/v1/groups/{group}/receive");
                let topic = case.resources.name(ResourceType::Topic);
                let body = json!({ "topic": topic, "member": "instance", "lease_ms": LONG_MS });
                let response = self.http(&case.caller(), Method::POST, &path, body).await?;
                ensure!(response["records"][0].is_object(), "{response}");
                case.resources.receipt = response["receipt"]
                    .as_str()
                    .context("no receipt")?
                    .to_owned();
                return Ok(true);
            }
            _ => return Ok(false),
        };
        let topic = case.resources.name(ResourceType::Topic);
        let scope = json!({ "topic": topic, "permission": "read" });
        let issued = self
            .http(&issuer, Method::POST, "/v1/tokens", scope)
            .await?;
        case.resources.token_id = issued["id"].as_str().context("no id")?.to_owned();
        Ok(true)
    }

    /// Polls until the caller's consumer receives a record, and returns the token of that poll.
    async fn poll(&self, case: &Case<'_>) -> Result<String> {
        let path = "/consumers/{group}/instances/{instance}/records?token=start";
        let url = url(self.cluster, 1, &case.resources.fill(path))?;
        let login = self.issuer.token(&case.caller());
        until("a poll with a record", TIMEOUT, async || {
            let response = self
                .cluster
                .http()
                .get(&url)
                .bearer_auth(&login)
                .send()
                .await?;
            let token = response
                .headers()
                .get("consumer-token")
                .context("no token")?
                .to_str()?
                .to_owned();
            Ok(response.json::<Value>().await?.get(0).map(|_| token))
        })
        .await
    }

    async fn configure_queue(&self, resources: &Resources, settings: Value) -> Result<()> {
        let path = resources.fill("/v1/queues/{group}/settings");
        self.http(ADMIN, Method::PUT, &path, settings).await?;
        Ok(())
    }

    /// Waits until partition 0 has exactly these replicas, all in sync.
    async fn wait_for_replicas(&self, topic: &str, brokers: &[i32]) -> Result<()> {
        until("a reassignment", TIMEOUT, async || {
            let status = get(self.cluster, &format!("/v1/topics/{topic}")).await?;
            let partition = &status["partitions"][0];
            let in_sync = partition["isr"].as_array().map(Vec::len);
            ensure!(
                partition["replicas"] == json!(brokers) && in_sync == Some(brokers.len()),
                "{status}"
            );
            Ok(Some(()))
        })
        .await
    }

    async fn create_fixtures(&self, case: &mut Case<'_>) -> Result<()> {
        let mut connection = None;
        for &fixture in &case.row.fixtures {
            if self
                .create_in_registry(&mut case.resources, fixture)
                .await?
                || self.create_in_queue(&mut case.resources, fixture).await?
                || self.create_token(case, fixture).await?
                || self.create_over_http(case, fixture).await?
            {
                continue;
            }
            let admin = match &mut connection {
                Some(admin) => admin,
                None => connection.insert(self.connect().await?),
            };
            let created = self
                .create_over_kafka(admin, &mut case.resources, fixture)
                .await;
            created.with_context(|| format!("cannot create the fixture {fixture:?}"))?;
        }
        Ok(())
    }

    /// Creates a fixture, as the caller if it belongs to an HTTP consumer. Returns false if it needs
    /// the Kafka protocol.
    async fn create_over_http(&self, case: &mut Case<'_>, fixture: Fixture) -> Result<bool> {
        const GROUP: &str = "/v3/clusters/{cluster}/consumer-groups/{group}";
        const INSTANCE: &str = "/consumers/{group}/instances/{instance}";
        let topic = case.resources.name(ResourceType::Topic);
        let (method, path, body) = match fixture {
            Fixture::Topic | Fixture::NoTopic | Fixture::Reassignment => return Ok(true),
            Fixture::DeletedTopic => (
                Method::DELETE,
                "/v3/clusters/{cluster}/topics/{topic}".to_owned(),
                json!({}),
            ),
            Fixture::Offsets => {
                let offset = json!({ "topic_name": topic, "partition_id": 0, "next_offset": 0 });
                (
                    Method::PUT,
                    format!("{GROUP}/offsets"),
                    json!({ "data": [offset] }),
                )
            }
            Fixture::Consumer => {
                let body = json!({ "name": "instance", "auto.commit.enable": "false" });
                (Method::POST, "/consumers/{group}".to_owned(), body)
            }
            Fixture::Subscription => (
                Method::POST,
                format!("{INSTANCE}/subscription"),
                json!({ "topics": [topic] }),
            ),
            Fixture::Assignment => {
                let body = json!({ "partitions": [{ "topic": topic, "partition": 0 }] });
                (Method::POST, format!("{INSTANCE}/assignments"), body)
            }
            Fixture::User => (
                Method::PUT,
                "/v1/users/{user}".to_owned(),
                json!({ "password": "old" }),
            ),
            _ => return Ok(false),
        };
        let caller = case.caller();
        let is_owned = path.starts_with("/consumers");
        self.http(
            if is_owned { &caller } else { ADMIN },
            method,
            &case.resources.fill(&path),
            body,
        )
        .await?;
        if fixture == Fixture::Subscription {
            let members = get(
                self.cluster,
                &case.resources.fill(&format!("{GROUP}/consumers")),
            )
            .await?;
            let id = members["data"][0]["consumer_id"].as_str();
            case.resources.member_id = text(id.context("the group has no member")?);
        }
        Ok(true)
    }

    async fn create_over_kafka(
        &self,
        admin: &mut KafkaConnection,
        resources: &mut Resources,
        fixture: Fixture,
    ) -> Result<()> {
        let topic = resources.name(ResourceType::Topic);
        match fixture {
            Fixture::OtherPreferredLeader => {
                reassign(admin, &topic, &[2, 1]).await?;
                self.wait_for_replicas(&topic, &[2, 1]).await
            }
            Fixture::ClassicMember => join_classic_group(admin, resources).await,
            Fixture::Member => {
                let request = message!(ConsumerGroupHeartbeatRequest {
                    group_id: resources.group(),
                    member_id: text("member"),
                    rebalance_timeout_ms: LONG_MS,
                    subscribed_topic_names: Some(vec![resources.topic()]),
                    topic_partitions: Some(vec![])
                });
                call(admin, 1, request).await.map(drop)
            }
            Fixture::StreamsMember => super::streams_groups::join(admin, resources).await,
            Fixture::ShareMember => {
                let settings = json!({ "share.session.timeout.ms": LONG_MS });
                self.configure_queue(resources, settings).await?;
                let request = message!(ShareGroupHeartbeatRequest {
                    group_id: resources.group(),
                    member_id: text("member"),
                    subscribed_topic_names: Some(vec![resources.topic()])
                });
                call(admin, 1, request).await.map(drop)
            }
            Fixture::Producer => {
                let request = message!(InitProducerIdRequest {
                    transactional_id: Some(resources.transactional_id()),
                    transaction_timeout_ms: LONG_MS
                });
                let response = call(admin, 4, request).await?;
                resources.producer_id = response.producer_id;
                resources.producer_epoch = response.producer_epoch;
                Ok(())
            }
            Fixture::Transaction => begin_transaction(admin, resources).await,
            Fixture::TransactionalRecord => {
                let request = message!(ProduceRequest {
                    transactional_id: Some(resources.transactional_id()), acks: -1, timeout_ms: LONG_MS,
                    topic_data: [{ name: resources.topic(), partition_data: [{ records: resources.batch(true) }] }]
                });
                call(admin, 9, request).await.map(drop)
            }
            Fixture::Acl => {
                let request = message!(CreateAclsRequest {
                    creations: vec![resources.acl()]
                });
                call(admin, 3, request).await.map(drop)
            }
            _ => anyhow::bail!("it is created over HTTP"),
        }
    }
}

async fn join_classic_group(admin: &mut KafkaConnection, resources: &mut Resources) -> Result<()> {
    let join = message!(JoinGroupRequest {
        group_id: resources.group(), session_timeout_ms: LONG_MS, rebalance_timeout_ms: LONG_MS,
        protocol_type: text("test"), protocols: [{ name: text("test") }]
    });
    let joined = call(admin, 3, join).await?;
    (resources.member_id, resources.generation) = (joined.member_id, joined.generation_id);
    let sync = message!(SyncGroupRequest {
        group_id: resources.group(),
        member_id: resources.member_id.clone(),
        generation_id: resources.generation
    });
    call(admin, 3, sync).await.map(drop)
}

async fn begin_transaction(admin: &mut KafkaConnection, resources: &Resources) -> Result<()> {
    let partitions = message!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: resources.transactional_id(),
        v3_and_below_producer_id: resources.producer_id,
        v3_and_below_producer_epoch: resources.producer_epoch,
        v3_and_below_topics: [{ name: resources.topic(), partitions: vec![0] }]
    });
    call(admin, 3, partitions).await?;
    let offsets = message!(AddOffsetsToTxnRequest {
        transactional_id: resources.transactional_id(),
        group_id: resources.group(),
        producer_id: resources.producer_id,
        producer_epoch: resources.producer_epoch
    });
    call(admin, 3, offsets).await.map(drop)
}
