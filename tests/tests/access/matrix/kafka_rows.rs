//! The rows for the Kafka APIs, with the permissions that Apache Kafka requires.
//!
//! A row without needs requires only a login. The numbers in the requests are Kafka's codes: resource
//! type 2 is a topic, and in the settings APIs 4 is a broker, 16 a client metrics subscription and 32 a group.

use std::ops::RangeInclusive;

use bytes::Bytes;
use futures_util::FutureExt as _;
use kafka_protocol::messages::{BrokerId, ShareAcknowledgeRequest, ShareFetchRequest};
use kafka_protocol::protocol::Request as _;

use super::case::Resources;
use super::fixtures::Fixture::{
    Acl, ClassicMember, Lease, Member, NoTopic, Offsets, OtherPreferredLeader, Producer, Queue,
    Reassignment, ShareMember, Topic, Transaction, TransactionalRecord, User,
};
use super::row::Consequence::DenialWith;
use super::row::{KafkaRequest, Request, Row};
use super::streams_groups;
use crate::access::message::{message, text};

const TIMEOUT_MS: i32 = 15_000;

pub(super) fn rows() -> Vec<Row> {
    let tables = [
        connection(),
        records(),
        topics(),
        settings(),
        cluster(),
        groups(),
        streams_groups::rows(),
        share_groups(),
        transactions(),
        security(),
    ];
    tables.into_iter().flatten().collect()
}

/// Creates a row from a request's type, its versions, and its fields as `message!` takes them.
macro_rules! kafka {
    ($type:ident, $versions:expr, |$resources:tt| $fields:tt) => {
        row($versions, |$resources| message!($type $fields))
    };
}

fn row<R>(versions: RangeInclusive<i16>, build: fn(&Resources) -> R) -> Row
where
    R: kafka_protocol::protocol::Request<Response: std::fmt::Debug> + 'static,
{
    Row::new(Request::Kafka(KafkaRequest {
        key: R::KEY,
        versions,
        send: Box::new(move |connection, version, resources| {
            let request = build(resources);
            async move { Ok(format!("{:?}", connection.call(version, &request).await?)) }
                .boxed_local()
        }),
    }))
}

#[rustfmt::skip]
fn connection() -> Vec<Row> {
    vec![
        kafka!(ApiVersionsRequest, 0..=2, |_| {}).open(),
        kafka!(SaslHandshakeRequest, 1..=1, |_| { mechanism: text("OAUTHBEARER") }).open(),
        // Without a preceding handshake, the request fails with ILLEGAL_SASL_STATE.
        kafka!(SaslAuthenticateRequest, 0..=2, |_| {}).fails_with(34),
    ]
}

#[rustfmt::skip]
fn records() -> Vec<Row> {
    vec![
        kafka!(ProduceRequest, 3..=12, |r| { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: [{ name: r.topic(), partition_data: [{ records: r.batch(false) }] }] })
            .needs("Write T"),
        kafka!(ProduceRequest, 13..=13, |r| { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: [{ topic_id: r.created_topic.topic_id, partition_data: [{ records: r.batch(false) }] }] })
            .needs("Write T"),
        kafka!(FetchRequest, 4..=12, |r| { topics: [{ topic: r.topic(), partitions: [{ partition_max_bytes: 1_000 }] }] })
            .needs("Read T"),
        kafka!(FetchRequest, 13..=18, |r| { topics: [{ topic_id: r.created_topic.topic_id, partitions: [{ partition_max_bytes: 1_000 }] }] })
            .needs("Read T"),
        // Followers do not use this protocol, so a permitted follower gets NOT_LEADER_OR_FOLLOWER.
        kafka!(FetchRequest, 4..=12, |r| { replica_id: BrokerId(2), topics: [{ topic: r.topic(), partitions: [{ partition_max_bytes: 1_000 }] }] })
            .needs_or("ClusterAction C", DenialWith(29)).given(&[Topic]).fails_with(6),
        kafka!(ListOffsetsRequest, 1..=10, |r| { replica_id: BrokerId(-1), topics: [{ name: r.topic(), partitions: [{ timestamp: -1 }] }] })
            .needs("Describe T"),
        kafka!(OffsetForLeaderEpochRequest, 2..=4, |r| { topics: [{ topic: r.topic(), partitions: [{ leader_epoch: 0 }] }] })
            .needs("ClusterAction C | Describe T"),
        kafka!(DeleteRecordsRequest, 0..=2, |r| { timeout_ms: TIMEOUT_MS, topics: [{ name: r.topic(), partitions: [{ offset: 1 }] }] })
            .needs("Delete T").audits("delete_records"),
    ]
}

#[rustfmt::skip]
fn topics() -> Vec<Row> {
    vec![
        kafka!(MetadataRequest, 1..=13, |_| { topics: None }).shows("{topic}", "Describe T"),
        kafka!(MetadataRequest, 0..=13, |r| { topics: Some([{ name: Some(r.topic()) }]) }).needs("Describe T"),
        kafka!(MetadataRequest, 12..=13, |r| { topics: Some([{ name: None, topic_id: r.created_topic.topic_id }]) }).needs("Describe T"),
        kafka!(MetadataRequest, 4..=13, |r| { allow_auto_topic_creation: true, topics: Some([{ name: Some(r.topic()) }]) })
            .needs("Describe T, Create C | Create T").given(&[NoTopic]).audits("create_topic"),
        kafka!(DescribeTopicPartitionsRequest, 0..=0, |_| {}).shows("{topic}", "Describe T"),
        kafka!(DescribeTopicPartitionsRequest, 0..=0, |r| { topics: [{ name: r.topic() }] }).needs("Describe T"),
        kafka!(CreateTopicsRequest, 2..=7, |r| { timeout_ms: TIMEOUT_MS, topics: [{ name: r.topic(), num_partitions: 1, replication_factor: 1 }] })
            .needs("Create C | Create T").given(&[NoTopic]).audits("create_topic"),
        kafka!(CreateTopicsRequest, 2..=7, |r| { timeout_ms: TIMEOUT_MS, topics: [{ name: r.topic(), num_partitions: 1, replication_factor: 1 }] })
            .needs("Create C | Create T").fails_with(36),
        kafka!(CreateTopicsRequest, 5..=7, |r| { validate_only: true, topics: [{ name: r.topic(), num_partitions: 1, replication_factor: 1 }] })
            .needs("Create C | Create T").shows("retention.ms", "DescribeConfigs T").given(&[NoTopic]),
        kafka!(CreatePartitionsRequest, 0..=3, |r| { timeout_ms: TIMEOUT_MS, topics: [{ name: r.topic(), count: 2, assignments: None }] })
            .needs("Alter T").audits("create_partitions"),
        kafka!(DeleteTopicsRequest, 1..=5, |r| { timeout_ms: TIMEOUT_MS, topic_names: vec![r.topic()] })
            .needs("Delete C | Describe T, Delete C | Delete T").audits("delete_topic"),
        // Kafka does not require Describe for a topic that is given by its id.
        kafka!(DeleteTopicsRequest, 6..=6, |r| { timeout_ms: TIMEOUT_MS, topics: [{ name: None, topic_id: r.created_topic.topic_id }] })
            .needs("Delete C | Delete T").audits("delete_topic"),
    ]
}

#[rustfmt::skip]
fn settings() -> Vec<Row> {
    vec![
        kafka!(DescribeConfigsRequest, 1..=4, |r| { resources: [{ resource_type: 2, resource_name: r.topic() }] }).needs("DescribeConfigs T"),
        kafka!(DescribeConfigsRequest, 1..=4, |r| { resources: [{ resource_type: 32, resource_name: r.group() }] }).needs("DescribeConfigs G").given(&[Offsets]),
        kafka!(DescribeConfigsRequest, 1..=4, |_| { resources: [{ resource_type: 4, resource_name: text("1") }] }).needs("DescribeConfigs C"),
        kafka!(DescribeConfigsRequest, 1..=4, |_| { resources: [{ resource_type: 4 }] }).needs("DescribeConfigs C"),
        kafka!(ListConfigResourcesRequest, 0..=1, |_| {}).needs("DescribeConfigs C"),
        kafka!(DescribeConfigsRequest, 1..=4, |_| { resources: [{ resource_type: 16, resource_name: text("s") }] }).needs("DescribeConfigs C"),
        kafka!(IncrementalAlterConfigsRequest, 0..=1, |_| { resources: [{ resource_type: 16, resource_name: text("s"), configs: [{ name: text("metrics"), value: Some(text("a")) }] }] })
            .needs("AlterConfigs C").audits("alter_configs"),
        kafka!(GetTelemetrySubscriptionsRequest, 0..=0, |_| {}),
        // Without an instance id, the request fails with INVALID_REQUEST.
        kafka!(PushTelemetryRequest, 0..=0, |_| {}).fails_with(42),
        kafka!(AlterConfigsRequest, 0..=2, |r| { resources: [{ resource_type: 2, resource_name: r.topic() }] })
            .needs("AlterConfigs T").audits("alter_configs"),
        kafka!(AlterConfigsRequest, 0..=2, |_| { resources: [{ resource_type: 4, resource_name: text("1"), configs: [{ name: text("log.retention.ms"), value: Some(text("86400000")) }] }] })
            .needs("AlterConfigs C").audits("alter_configs"),
        kafka!(IncrementalAlterConfigsRequest, 0..=1, |r| { resources: [{ resource_type: 2, resource_name: r.topic(), configs: [{ name: text("retention.ms"), value: Some(text("86400000")) }] }] })
            .needs("AlterConfigs T").audits("alter_configs"),
        kafka!(IncrementalAlterConfigsRequest, 0..=1, |_| { resources: [{ resource_type: 4, configs: [{ name: text("log.retention.ms"), value: Some(text("86400000")) }] }] })
            .needs("AlterConfigs C").audits("alter_configs"),
        kafka!(AlterConfigsRequest, 0..=2, |r| { resources: [{ resource_type: 32, resource_name: r.group(), configs: [{ name: text("share.delivery.count.limit"), value: Some(text("3")) }] }] })
            .needs("AlterConfigs G").audits("alter_configs"),
        kafka!(IncrementalAlterConfigsRequest, 0..=1, |r| { resources: [{ resource_type: 32, resource_name: r.group(), configs: [{ name: text("share.delivery.count.limit"), value: Some(text("3")) }] }] })
            .needs("AlterConfigs G").audits("alter_configs"),
        // Unlike Kafka, Trimaran requires Write on the dead-letter topic, which the brokers then write to.
        kafka!(IncrementalAlterConfigsRequest, 0..=1, |r| { resources: [{ resource_type: 32, resource_name: r.group(), configs: [{ name: text("errors.deadletterqueue.topic.name"), value: Some(r.topic()) }] }] })
            .needs("AlterConfigs G, Write T").audits("alter_configs"),
    ]
}

#[rustfmt::skip]
fn cluster() -> Vec<Row> {
    vec![
        kafka!(DescribeClusterRequest, 0..=2, |_| {}),
        kafka!(DescribeQuorumRequest, 0..=2, |_| { topics: [{ topic_name: text("__cluster_metadata"), partitions: [{ partition_index: 0 }] }] }).needs("Describe C"),
        kafka!(DescribeLogDirsRequest, 3..=4, |r| { topics: Some([{ topic: r.topic(), partitions: vec![0] }]) }).needs("Describe C").given(&[Topic]),
        // These versions have no field for the error.
        kafka!(DescribeLogDirsRequest, 1..=2, |r| { topics: Some([{ topic: r.topic(), partitions: vec![0] }]) }).shows("log_dir", "Describe C").given(&[Topic]),
        kafka!(AlterReplicaLogDirsRequest, 1..=2, |r| { dirs: [{ path: text(&r.log_dir), topics: [{ name: r.topic(), partitions: vec![0] }] }] })
            .needs("Alter C").given(&[Topic]).audits("move_replica"),
        kafka!(ElectLeadersRequest, 0..=2, |r| { topic_partitions: Some([{ topic: r.topic(), partitions: vec![0] }]) })
            .needs("Alter C").given(&[OtherPreferredLeader]).audits("elect_leaders"),
        kafka!(AlterPartitionReassignmentsRequest, 0..=1, |r| { topics: [{ name: r.topic(), partitions: [{ replicas: Some(vec![BrokerId(2)]) }] }] })
            .needs("Alter C").given(&[Topic]).audits("reassign_partitions"),
        kafka!(ListPartitionReassignmentsRequest, 0..=0, |_| { topics: None }).needs("Describe C").given(&[Reassignment]),
        // The controller rejects these changes: broker 3 is down, there is no node 4, and voter 1 exists.
        // The topic's id serves as a directory id.
        kafka!(UpdateFeaturesRequest, 0..=2, |_| { feature_updates: [{ feature: text("metadata.version"), max_version_level: 6 }] })
            .needs("Alter C").audits("update_features").fails_with(95),
        kafka!(UnregisterBrokerRequest, 0..=0, |_| { broker_id: BrokerId(4) }).needs("Alter C").audits("remove_broker").fails_with(102),
        kafka!(AddRaftVoterRequest, 0..=0, |r| { cluster_id: None, timeout_ms: TIMEOUT_MS, voter_id: 1, voter_directory_id: r.created_topic.topic_id, listeners: [{ name: text("CONTROLLER"), host: text("127.0.0.1"), port: r.controller_port() }] })
            .needs("Alter C").given(&[Topic]).audits("add_controller").fails_with(126),
        kafka!(RemoveRaftVoterRequest, 0..=0, |r| { cluster_id: None, voter_id: 4, voter_directory_id: r.created_topic.topic_id })
            .needs("Alter C").given(&[Topic]).audits("remove_controller").fails_with(127),
    ]
}

#[rustfmt::skip]
fn groups() -> Vec<Row> {
    vec![
        kafka!(FindCoordinatorRequest, 0..=3, |r| { key: r.group() }).needs("Describe G").given(&[Offsets]),
        kafka!(FindCoordinatorRequest, 4..=6, |r| { coordinator_keys: vec![r.group()] }).needs("Describe G").given(&[Offsets]),
        kafka!(JoinGroupRequest, 1..=3, |r| { group_id: r.group(), session_timeout_ms: 60_000, rebalance_timeout_ms: 60_000, protocol_type: text("test"), protocols: [{ name: text("test") }] })
            .needs("Read G").given(&[Offsets]),
        kafka!(JoinGroupRequest, 4..=9, |r| { group_id: r.group(), member_id: r.member_id.clone(), session_timeout_ms: 60_000, rebalance_timeout_ms: 60_000, protocol_type: text("test"), protocols: [{ name: text("test") }] })
            .needs("Read G").given(&[ClassicMember]),
        kafka!(SyncGroupRequest, 0..=4, |r| { group_id: r.group(), member_id: r.member_id.clone(), generation_id: r.generation }).needs("Read G").given(&[ClassicMember]),
        kafka!(HeartbeatRequest, 0..=4, |r| { group_id: r.group(), member_id: r.member_id.clone(), generation_id: r.generation }).needs("Read G").given(&[ClassicMember]),
        kafka!(LeaveGroupRequest, 0..=2, |r| { group_id: r.group(), member_id: r.member_id.clone() }).needs("Read G").given(&[ClassicMember]),
        kafka!(LeaveGroupRequest, 3..=5, |r| { group_id: r.group(), members: [{ member_id: r.member_id.clone() }] }).needs("Read G").given(&[ClassicMember]),
        kafka!(ConsumerGroupHeartbeatRequest, 0..=1, |r| { group_id: r.group(), member_id: text("member"), rebalance_timeout_ms: 60_000, subscribed_topic_names: Some(vec![r.topic()]), topic_partitions: Some(vec![]) })
            .needs("Read G, Describe T").given(&[Offsets]),
        kafka!(ConsumerGroupDescribeRequest, 0..=1, |r| { group_ids: vec![r.group()] }).needs("Describe G, Describe T").given(&[Member]),
        kafka!(DescribeGroupsRequest, 0..=6, |r| { groups: vec![r.group()] }).needs("Describe G").given(&[ClassicMember]),
        kafka!(ListGroupsRequest, 0..=5, |_| {}).shows("{group}", "Describe C | Describe G").given(&[Offsets]),
        kafka!(DeleteGroupsRequest, 0..=2, |r| { groups_names: vec![r.group()] }).needs("Delete G").given(&[Offsets]).audits("delete_group"),

        kafka!(OffsetCommitRequest, 2..=9, |r| { group_id: r.group(), topics: [{ name: r.topic(), partitions: [{ committed_offset: 1 }] }] })
            .needs("Read G, Read T").given(&[Offsets]),
        kafka!(OffsetFetchRequest, 1..=7, |r| { group_id: r.group(), topics: Some([{ name: r.topic(), partition_indexes: vec![0] }]) })
            .needs("Describe G, Describe T").given(&[Offsets]),
        kafka!(OffsetFetchRequest, 8..=9, |r| { groups: [{ group_id: r.group(), topics: Some([{ name: r.topic(), partition_indexes: vec![0] }]) }] })
            .needs("Describe G, Describe T").given(&[Offsets]),
        kafka!(OffsetFetchRequest, 2..=7, |r| { group_id: r.group(), topics: None })
            .needs("Describe G").shows("{topic}", "Describe T").given(&[Offsets]),
        kafka!(OffsetDeleteRequest, 0..=0, |r| { group_id: r.group(), topics: [{ name: r.topic(), partitions: [{ partition_index: 0 }] }] })
            .needs("Delete G, Read T").given(&[Offsets]).audits("delete_offsets"),
    ]
}

/// The `kafka-protocol` crate lacks version 2 of ShareFetch and ShareAcknowledge, and version 1 of
/// DescribeShareGroupOffsets.
#[rustfmt::skip]
fn share_groups() -> Vec<Row> {
    vec![
        kafka!(ShareGroupHeartbeatRequest, 1..=1, |r| { group_id: r.group(), member_id: text("member"), subscribed_topic_names: Some(vec![r.topic()]) })
            .needs("Read G, Describe T"),
        kafka!(ShareGroupDescribeRequest, 1..=1, |r| { group_ids: vec![r.group()] }).needs("Describe G, Describe T").given(&[ShareMember]),
        row(1..=1, open_share_session).needs("Read G, Read T").given(&[Queue]),
        // Another worker holds the record, so a permitted request fails with INVALID_RECORD_STATE.
        share_acknowledge().needs("Read G, Read T").given(&[Lease]).fails_with(121),
        kafka!(DescribeShareGroupOffsetsRequest, 0..=0, |r| { groups: [{ group_id: r.group(), topics: Some([{ topic_name: r.topic(), partitions: vec![0] }]) }] })
            .needs("Describe G, Describe T").given(&[Queue]),
        kafka!(DescribeShareGroupOffsetsRequest, 0..=0, |r| { groups: [{ group_id: r.group(), topics: None }] })
            .needs("Describe G").shows("{topic}", "Describe T").given(&[Queue]),
        kafka!(AlterShareGroupOffsetsRequest, 0..=0, |r| { group_id: r.group(), topics: [{ topic_name: r.topic(), partitions: [{ start_offset: 0 }] }] })
            .needs("Read G, Read T").given(&[Queue]),
        kafka!(DeleteShareGroupOffsetsRequest, 0..=0, |r| { group_id: r.group(), topics: [{ topic_name: r.topic() }] })
            .needs("Delete G, Read T").given(&[Queue]),
    ]
}

fn open_share_session(r: &Resources) -> ShareFetchRequest {
    message!(ShareFetchRequest {
        group_id: Some(r.group()), member_id: Some(text("member")), max_records: 1, batch_size: 1,
        topics: [{ topic_id: r.created_topic.topic_id, partitions: [{ partition_index: 0 }] }]
    })
}

/// Creates the row for ShareAcknowledge, whose connection must first open a share session.
fn share_acknowledge() -> Row {
    Row::new(Request::Kafka(KafkaRequest {
        key: ShareAcknowledgeRequest::KEY,
        versions: 1..=1,
        send: Box::new(|connection, version, r| {
            let fetch = open_share_session(r);
            let request = message!(ShareAcknowledgeRequest {
                group_id: Some(r.group()), member_id: Some(text("member")), share_session_epoch: 1,
                topics: [{ topic_id: r.created_topic.topic_id, partitions: [{
                    acknowledgement_batches: [{ acknowledge_types: vec![1] }]
                }] }]
            });
            async move {
                connection.call(version, &fetch).await?;
                Ok(format!("{:?}", connection.call(version, &request).await?))
            }
            .boxed_local()
        }),
    }))
}

#[rustfmt::skip]
fn transactions() -> Vec<Row> {
    vec![
        kafka!(FindCoordinatorRequest, 1..=3, |r| { key_type: 1, key: r.transactional_id() }).needs("Describe X").given(&[Producer]),
        kafka!(InitProducerIdRequest, 0..=5, |_| { transactional_id: None }).needs("Write T | IdempotentWrite C"),
        kafka!(InitProducerIdRequest, 0..=5, |r| { transactional_id: Some(r.transactional_id()), transaction_timeout_ms: 60_000 }).needs("Write X").given(&[Producer]),
        kafka!(AddPartitionsToTxnRequest, 0..=3, |r| { v3_and_below_transactional_id: r.transactional_id(), v3_and_below_producer_id: r.producer_id, v3_and_below_producer_epoch: r.producer_epoch, v3_and_below_topics: [{ name: r.topic(), partitions: vec![0] }] })
            .needs("Write X, Write T").given(&[Producer]),
        kafka!(AddOffsetsToTxnRequest, 0..=4, |r| { transactional_id: r.transactional_id(), producer_id: r.producer_id, producer_epoch: r.producer_epoch, group_id: r.group() })
            .needs("Write X, Read G").given(&[Offsets, Producer]),
        kafka!(ProduceRequest, 3..=12, |r| { transactional_id: Some(r.transactional_id()), acks: -1, timeout_ms: TIMEOUT_MS, topic_data: [{ name: r.topic(), partition_data: [{ records: r.batch(true) }] }] })
            .needs("Write X, Write T").given(&[Producer, Transaction]),
        kafka!(TxnOffsetCommitRequest, 0..=5, |r| { transactional_id: r.transactional_id(), producer_id: r.producer_id, producer_epoch: r.producer_epoch, group_id: r.group(), topics: [{ name: r.topic(), partitions: [{ committed_offset: 1 }] }] })
            .needs("Write X, Read G, Read T").given(&[Offsets, Producer, Transaction]),
        kafka!(EndTxnRequest, 0..=5, |r| { transactional_id: r.transactional_id(), producer_id: r.producer_id, producer_epoch: r.producer_epoch, committed: true })
            .needs("Write X").given(&[Producer, Transaction]),
        kafka!(WriteTxnMarkersRequest, 1..=1, |r| { markers: [{ producer_id: r.producer_id, producer_epoch: r.producer_epoch, topics: [{ name: r.topic(), partition_indexes: vec![0] }] }] })
            .needs("Alter C | ClusterAction C").given(&[Producer, Transaction, TransactionalRecord]).audits("abort_transaction"),
        kafka!(DescribeProducersRequest, 0..=0, |r| { topics: [{ name: r.topic(), partition_indexes: vec![0] }] }).needs("Read T"),
        kafka!(DescribeTransactionsRequest, 0..=0, |r| { transactional_ids: vec![r.transactional_id()] })
            .needs("Describe X").shows("{topic}", "Describe T").given(&[Producer, Transaction]),
        kafka!(ListTransactionsRequest, 0..=2, |_| {}).shows("{transaction}", "Describe X").given(&[Producer]),
    ]
}

#[rustfmt::skip]
fn security() -> Vec<Row> {
    // In a filter, the code 1 matches every value.
    vec![
        kafka!(DescribeAclsRequest, 1..=3, |r| { resource_type_filter: 1, resource_name_filter: None, pattern_type_filter: 1, principal_filter: Some(text(&r.fill("User:{user}"))), host_filter: None, operation: 1, permission_type: 1 })
            .needs("Describe C").given(&[Acl]),
        kafka!(CreateAclsRequest, 1..=3, |r| { creations: vec![r.acl()] }).needs("Alter C").audits("create_acl"),
        kafka!(DeleteAclsRequest, 1..=3, |r| { filters: [{ resource_type_filter: 1, resource_name_filter: None, pattern_type_filter: 1, principal_filter: Some(text(&r.fill("User:{user}"))), host_filter: None, operation: 1, permission_type: 1 }] })
            .needs("Alter C").given(&[Acl]).audits("delete_acl"),
        kafka!(DescribeClientQuotasRequest, 0..=1, |_| {}).needs("DescribeConfigs C"),
        kafka!(AlterClientQuotasRequest, 0..=1, |r| { entries: [{ entity: [{ entity_type: text("user"), entity_name: Some(r.user()) }], ops: [{ key: text("producer_byte_rate"), value: 1_000.0 }] }] })
            .needs("AlterConfigs C").audits("alter_quotas"),
        kafka!(DescribeUserScramCredentialsRequest, 0..=0, |r| { users: Some([{ name: r.user() }]) }).needs("Describe C").given(&[User]),
        kafka!(AlterUserScramCredentialsRequest, 0..=0, |r| { upsertions: [{ name: r.user(), mechanism: 1, iterations: 4_096, salt: Bytes::from("salt"), salted_password: vec![1; 32].into() }] })
            .needs("Alter C").audits("alter_credential"),
        kafka!(CreateDelegationTokenRequest, 1..=3, |_| {}).audits("create_delegation_token"),
        kafka!(CreateDelegationTokenRequest, 3..=3, |r| { owner_principal_type: Some(text("User")), owner_principal_name: Some(r.user()) })
            .needs("CreateTokens U").audits("create_delegation_token"),
        // No token has the empty HMAC. `access::delegation_tokens` tests who may change and see existing ones.
        kafka!(RenewDelegationTokenRequest, 1..=2, |_| {}).fails_with(62),
        kafka!(ExpireDelegationTokenRequest, 1..=2, |_| {}).fails_with(62),
        kafka!(DescribeDelegationTokenRequest, 1..=3, |_| { owners: None }),
    ]
}
