//! Tests the group operations that the REST API offers, and their form between brokers.

use std::fmt::Debug;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_transport::Peer;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName, TopicPartition};

use super::{ConsumerGroupHeartbeat, GroupId, MemberEpoch, OffsetToCommit};
use crate::test_broker::TestBroker;
use crate::{ClientListener, Reason, RequestContext};

fn context() -> RequestContext {
    let timeout = Duration::from_secs(30);
    RequestContext::new(ClientListener::Http, Peer::default(), timeout)
}

fn offset_in(index: u32) -> (TopicPartition, OffsetToCommit) {
    let partition = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex(index),
    };
    let offset = OffsetToCommit {
        next_offset: Offset(0),
        leader_epoch: None,
        metadata: "note".to_owned(),
    };
    (partition, offset)
}

#[track_caller]
fn assert_survives_forwarding<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
    let decoded: T = from_msgpack(&to_msgpack(value).unwrap()).unwrap();
    assert_eq!(decoded, *value);
}

#[tokio::test]
async fn results_survive_forwarding() {
    let broker = TestBroker::coordinating().await;
    let (ops, context) = (broker.app.ops().unwrap(), context());
    let group = GroupId::new("g").unwrap();
    ops.groups
        .set_offsets(&context, &group, vec![offset_in(0)])
        .await
        .unwrap();
    let join = ConsumerGroupHeartbeat {
        group: "g".to_owned(),
        member: "a".to_owned(),
        may_generate_member_id: false,
        epoch: MemberEpoch::JOIN,
        instance: Some("one".to_owned()),
        rack: None,
        rebalance_timeout_ms: Some(30_000),
        topic_names: Some(vec!["t".to_owned()]),
        pattern: None,
        assignor: None,
        owned: Some(Vec::new()),
    };
    ops.groups
        .consumer_group_heartbeat(&context, join)
        .await
        .unwrap();

    let described = ops.groups.describe_group(&context, &group).await.unwrap();
    assert_eq!(described.members[0].partitions().len(), 3);
    assert_survives_forwarding(&described);
    let lag = ops.groups.group_lag(&context, &group).await.unwrap();
    assert_eq!(lag.partitions[0].records(), Some(0));
    assert_eq!(lag.partitions[1].records(), None);
    assert_survives_forwarding(&lag);
    let offsets = ops
        .groups
        .list_group_offsets(&context, &group)
        .await
        .unwrap();
    assert_eq!(offsets[0].1.metadata, "note");
    assert_survives_forwarding(&offsets);
}

#[tokio::test]
async fn setting_no_offset_or_an_unknown_partition_creates_no_group() {
    let broker = TestBroker::coordinating().await;
    let (ops, context) = (broker.app.ops().unwrap(), context());
    let group = GroupId::new("g").unwrap();
    ops.groups
        .set_offsets(&context, &group, Vec::new())
        .await
        .unwrap();
    let offsets = vec![offset_in(0), offset_in(9)];
    let error = ops
        .groups
        .set_offsets(&context, &group, offsets)
        .await
        .unwrap_err();
    assert_eq!(error.reason, Some(Reason::UnknownPartition));
    let error = ops
        .groups
        .describe_group(&context, &group)
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::GroupIdNotFound);
}
