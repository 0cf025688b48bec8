//! `…/topics/{topic}/partitions`: reads partitions with their replicas and offsets, elects their
//! leaders, and deletes their oldest records.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::ALLOW;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{
    ElectionBody, ElectionData, PartitionData, PartitionOffsetsData, ReplicaData, TruncateBody,
    TruncationData,
};
use trimaran_broker_ops::cluster::ElectionRequest;
use trimaran_broker_ops::leaders::Route;
use trimaran_broker_ops::records::{DeleteBefore, DeleteRecords, OffsetQuery};
use trimaran_broker_ops::topics::Replica;
use trimaran_broker_rest_common::cluster_request::{ClusterPath, ClusterRequest};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpError, HttpResult};
use trimaran_metadata::PartitionState;
use trimaran_types::{BrokerId, KafkaError, Offset, PartitionIndex, TopicName, TopicPartition};

use super::clusters::resolve_broker;
use super::links::Links;
use super::response::list;

/// The only supported `offset_type`.
const EARLIEST_AND_LATEST: &str = "earliest_and_latest";
/// The `before_offset` value that means the high watermark, as in Kafka's DeleteRecords.
const HIGH_WATERMARK: i64 = -1;

/// Lists the partitions of a topic.
pub(crate) async fn partitions(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let name = topic_name(&request.path.topic)?;
    let topic = caller
        .ops
        .topics
        .describe_topic(&caller.context, &name)
        .await?;
    let partitions = topic.partitions();
    let data = partitions.map(|(index, state)| to_partition_data(caller, &name, index, state));
    let subpath = format!("/topics/{name}/partitions");
    Ok(list(caller, "KafkaPartitionList", &subpath, data)?)
}

/// Returns one partition.
pub(crate) async fn partition(request: ClusterPath) -> HttpResult {
    let ops = &request.caller.ops;
    let context = &request.caller.context;
    let (name, index) = parse_partition(&request.path)?;
    let state = ops.topics.describe_partition(context, &name, index).await?;
    let data = to_partition_data(&request.caller, &name, index, &state);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Lists the replicas of a partition.
pub(crate) async fn replicas(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let ops = &caller.ops;
    let context = &caller.context;
    let (name, index) = parse_partition(&request.path)?;
    let replicas = ops
        .topics
        .list_partition_replicas(context, &name, index)
        .await?;
    let data = replicas
        .into_iter()
        .map(|replica| to_replica_data(caller, replica));
    let subpath = format!("/topics/{name}/partitions/{index}/replicas");
    Ok(list(caller, "KafkaReplicaList", &subpath, data)?)
}

/// Returns one replica of a partition.
pub(crate) async fn replica(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let ops = &caller.ops;
    let context = &caller.context;
    let (name, index) = parse_partition(&request.path)?;
    let replicas = ops
        .topics
        .list_partition_replicas(context, &name, index)
        .await?;
    let broker = request.path.broker.parse().ok().map(BrokerId);
    let Some(replica) = replicas
        .into_iter()
        .find(|replica| Some(replica.broker) == broker)
    else {
        let truncated: String = request.path.broker.chars().take(64).collect();
        let message = format!("partition {name}-{index} has no replica on broker {truncated}");
        return Err(ApiError::new(404, message).into());
    };
    Ok(json_with_status(
        StatusCode::OK,
        &to_replica_data(caller, replica),
    )?)
}

/// Lists all replicas on a broker.
pub(crate) async fn broker_replicas(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let broker = resolve_broker(caller, &request.path)?.broker_id;
    let replicas = caller
        .ops
        .topics
        .list_broker_replicas(&caller.context, broker);
    let data = replicas
        .into_iter()
        .map(|replica| to_replica_data(caller, replica));
    let subpath = format!("/brokers/{broker}/partition-replicas");
    Ok(list(caller, "KafkaReplicaList", &subpath, data)?)
}

/// Returns the leader's log start offset and high watermark.
pub(crate) async fn partition_offset(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let offset_type = query.text("offset_type").unwrap_or(EARLIEST_AND_LATEST);
    if offset_type != EARLIEST_AND_LATEST {
        let truncated: String = offset_type.chars().take(64).collect();
        let message =
            format!("offset_type '{truncated}' is not supported, expected '{EARLIEST_AND_LATEST}'");
        return Err(ApiError::new(400, message).into());
    }
    let (name, index) = parse_partition(&request.path)?;
    let query = OffsetQuery {
        topic: name.clone(),
        partition: index,
        timestamp: None,
        isolation: Isolation::ReadUncommitted,
    };
    let caller = &request.caller;
    let offsets = caller
        .ops
        .records
        .query_offsets(&caller.context, query)
        .await?;
    let subpath = format!("/topics/{name}/partitions/{index}/offset");
    let crn = format!("/topic={name}/partition={index}/offset_type={EARLIEST_AND_LATEST}");
    let data = PartitionOffsetsData {
        kind: "KafkaPartitionWithOffsets".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: name,
        partition_id: index,
        earliest_offset: offsets.log_start,
        latest_offset: offsets.end,
    };
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Runs a leader election (Kafka's ElectLeaders), and responds once the result is committed.
pub(crate) async fn elect(mut request: ClusterRequest) -> HttpResult {
    let topic = request.topic()?;
    let partition = partition_index(&request.path.partition)?;
    let body: ElectionBody = request.read_body().await?;
    let caller = &request.caller;
    let election = ElectionRequest {
        topic: &topic,
        partition,
        election_type: body.election_type,
        validate_only: body.validate_only,
    };
    let elected = caller
        .ops
        .cluster
        .elect_leader(&caller.context, election)
        .await?;
    let subpath = format!("/topics/{topic}/partitions/{partition}/election");
    let crn = format!("/topic={topic}/partition={partition}/election");
    let data = ElectionData {
        kind: "KafkaLeaderElection".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: topic,
        partition_id: partition,
        leader_id: elected.leader,
        possible_loss: elected.possible_loss,
    };
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Deletes the records before an offset (Kafka's DeleteRecords, KIP-107), and responds once all
/// in-sync replicas have deleted them.
pub(crate) async fn truncate(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let Some(number) = request.path.partition.strip_suffix(":truncate") else {
        let message = "POST on a partition supports only ':truncate', as in partitions/0:truncate";
        let error = HttpError(ApiError::new(405, message));
        return Ok(([(ALLOW, "GET,HEAD")], error).into_response());
    };
    let partition = partition_index(number)?;
    let body = validate_truncation(request.read_body().await?)?;
    let caller = request.caller;
    let deletion = DeleteRecords {
        partition: TopicPartition {
            topic: name.clone(),
            partition,
        },
        before: match body.before_offset {
            HIGH_WATERMARK => DeleteBefore::HighWatermark,
            offset => DeleteBefore::Offset(Offset(offset)),
        },
        timeout: body.timeout_ms.map(Duration::from_millis),
        route: Route::AnyLeader,
    };
    let log_start_offset = caller
        .ops
        .records
        .delete_records(&caller.context, deletion)
        .await?;
    let subpath = format!("/topics/{name}/partitions/{partition}");
    let data = TruncationData {
        kind: "KafkaPartitionTruncation".to_owned(),
        metadata: Links(&caller).resource(
            &format!("{subpath}:truncate"),
            &format!("/topic={name}/partition={partition}"),
        ),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: name,
        partition_id: partition,
        log_start_offset,
    };
    Ok(json_with_status(StatusCode::OK, &data)?)
}

fn validate_truncation(body: TruncateBody) -> Result<TruncateBody, ApiError> {
    if body.before_offset < HIGH_WATERMARK {
        let message = format!(
            "'before_offset' is {}: expected the first offset to keep, or -1 for the high watermark",
            body.before_offset
        );
        return Err(ApiError::kafka(KafkaError::InvalidRequest, message));
    }
    Ok(body)
}

fn parse_partition(path: &PathParams) -> Result<(TopicName, PartitionIndex), ApiError> {
    let index = partition_index(&path.partition)?;
    Ok((topic_name(&path.topic)?, index))
}

fn to_partition_data(
    caller: &Caller,
    name: &TopicName,
    index: PartitionIndex,
    state: &PartitionState,
) -> PartitionData {
    let links = Links(caller);
    let subpath = format!("/topics/{name}/partitions/{index}");
    PartitionData {
        kind: "KafkaPartition".to_owned(),
        metadata: links.resource(&subpath, &format!("/topic={name}/partition={index}")),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: name.clone(),
        partition_id: index,
        leader: state
            .leader
            .map(|leader| links.related(&format!("{subpath}/replicas/{leader}"))),
        replicas: links.related(&format!("{subpath}/replicas")),
        reassignment: links.related(&format!("{subpath}/reassignment")),
    }
}

fn to_replica_data(caller: &Caller, replica: Replica) -> ReplicaData {
    let links = Links(caller);
    let name = replica.topic;
    let index = replica.partition;
    let id = replica.broker;
    let subpath = format!("/topics/{name}/partitions/{index}/replicas/{id}");
    let crn = format!("/topic={name}/partition={index}/replica={id}");
    ReplicaData {
        kind: "KafkaReplica".to_owned(),
        metadata: links.resource(&subpath, &crn),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: name,
        partition_id: index,
        broker_id: id,
        is_leader: replica.is_leader,
        is_in_sync: replica.is_in_sync,
        broker: links.related(&format!("/brokers/{id}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_broker_rest_common::strict_body;

    #[test]
    fn truncate_body_requires_a_valid_before_offset() {
        let table: [(&str, Result<i64, u16>); 9] = [
            (r#"{"before_offset":7}"#, Ok(7)),
            (r#"{"before_offset":"7","timeout_ms":"5"}"#, Ok(7)),
            (r#"{"before_offset":-1,"timeout_ms":5}"#, Ok(-1)),
            (r#"{"before_offset":-2}"#, Err(400)),
            (r#"{}"#, Err(400)),
            (r#"{"before_offset":"all"}"#, Err(400)),
            (r#"{"before_offset":1,"before":1}"#, Err(422)),
            ("[7, 5]", Err(400)),
            ("", Err(422)),
        ];
        for (text, expected) in table {
            let parsed = strict_body::parse(text.as_bytes()).and_then(validate_truncation);
            let actual = parsed
                .map(|body| body.before_offset)
                .map_err(|error| error.status.as_u16());
            assert_eq!(actual, expected, "{text}");
        }
    }
}
