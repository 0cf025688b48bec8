//! The rows for the APIs of streams groups, which the `kafka-protocol` crate lacks.

use anyhow::{Result, ensure};
use futures_util::FutureExt as _;
use trimaran_kafka_wire::groups::streams_group_describe::StreamsGroupDescribeRequest;
use trimaran_kafka_wire::groups::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, Subtopology, Topology,
};
use trimaran_kafka_wire::groups::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use trimaran_kafka_wire::{ApiRequest, ErrorCode};
use trimaran_security::acl::ResourceType;
use trimaran_tests::client::KafkaConnection;

use super::case::Resources;
use super::fixtures::Fixture::{Offsets, StreamsMember};
use super::row::{KafkaRequest, Request, Row};

const UNSUPPORTED_VERSION: i32 = 35;

pub(super) fn rows() -> Vec<Row> {
    let describe = |resources: &Resources| StreamsGroupDescribeRequest {
        group_ids: vec![resources.name(ResourceType::Group)],
        ..Default::default()
    };
    let update = |resources: &Resources| StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: resources.name(ResourceType::Group),
        ..Default::default()
    };
    vec![
        row(joining).needs("Read G, Describe T").given(&[Offsets]),
        row(describe)
            .needs("Describe G, Describe T")
            .given(&[StreamsMember]),
        row(update).needs("Read G").fails_with(UNSUPPORTED_VERSION),
    ]
}

/// Makes the group a streams group.
pub(super) async fn join(admin: &mut KafkaConnection, resources: &Resources) -> Result<()> {
    let response = admin.call_with_own_codec(1, &joining(resources)).await?;
    ensure!(response.error_code == ErrorCode::NONE, "{response:?}");
    Ok(())
}

fn joining(resources: &Resources) -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec![resources.name(ResourceType::Topic)],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: resources.name(ResourceType::Group),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies: vec![subtopology],
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

fn row<R>(build: fn(&Resources) -> R) -> Row
where
    R: ApiRequest<Response: std::fmt::Debug> + 'static,
{
    Row::new(Request::Kafka(KafkaRequest {
        key: R::KEY.code(),
        versions: R::VERSIONS,
        send: Box::new(move |connection, version, resources| {
            let request = build(resources);
            async move {
                let response = connection.call_with_own_codec(version, &request).await?;
                Ok(format!("{response:?}"))
            }
            .boxed_local()
        }),
    }))
}
