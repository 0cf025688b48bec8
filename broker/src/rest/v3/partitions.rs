//! Reads the partitions of a topic, and the replicas of a partition or of a broker.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::{PartitionData, ReplicaData};
use trimaran_metadata::PartitionState;
use trimaran_types::{BrokerId, PartitionIndex, TopicName};

use super::brokers::resolve_broker;
use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use crate::ops::topics::Replica;
use crate::rest::path_params::{PathParams, partition_index, topic_name};
use crate::rest::{Caller, HttpResult};

/// Lists the partitions of a topic.
pub(in crate::rest) async fn partitions(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let name = topic_name(request.path.at(1))?;
    let topic = caller.ops.describe_topic(&caller.context, &name).await?;
    let partitions = topic.partitions();
    let data = partitions.map(|(index, state)| to_partition_data(caller, &name, index, state));
    let subpath = format!("/topics/{name}/partitions");
    Ok(list(caller, ("KafkaPartitionList", &subpath), data)?)
}

/// Returns one partition.
pub(in crate::rest) async fn partition(request: ClusterPath) -> HttpResult {
    let (name, index, state) = resolve_partition(&request).await?;
    let data = to_partition_data(&request.caller, &name, index, &state);
    Ok(json(StatusCode::OK, &data)?)
}

/// Lists the replicas of a partition.
pub(in crate::rest) async fn replicas(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let (ops, context) = (&caller.ops, &caller.context);
    let (name, index) = parse_partition(&request.path)?;
    let replicas = ops.list_partition_replicas(context, &name, index).await?;
    let data = replicas.into_iter().map(|it| to_replica_data(caller, it));
    let subpath = format!("/topics/{name}/partitions/{index}/replicas");
    Ok(list(caller, ("KafkaReplicaList", &subpath), data)?)
}

/// Returns one replica of a partition.
pub(in crate::rest) async fn replica(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let (ops, context) = (&caller.ops, &caller.context);
    let (name, index) = parse_partition(&request.path)?;
    let replicas = ops.list_partition_replicas(context, &name, index).await?;
    let broker = request.path.at(3).parse().ok().map(BrokerId);
    let Some(replica) = replicas.into_iter().find(|it| Some(it.broker) == broker) else {
        let truncated: String = request.path.at(3).chars().take(64).collect();
        let message = format!("partition {name}-{index} has no replica on broker {truncated}");
        return Err(ApiError::new(404, message).into());
    };
    Ok(json(StatusCode::OK, &to_replica_data(caller, replica))?)
}

/// Lists all replicas on a broker.
pub(in crate::rest) async fn broker_replicas(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let broker = resolve_broker(caller, &request.path)?.broker_id;
    let replicas = caller.ops.list_broker_replicas(&caller.context, broker);
    let data = replicas.into_iter().map(|it| to_replica_data(caller, it));
    let subpath = format!("/brokers/{broker}/partition-replicas");
    Ok(list(caller, ("KafkaReplicaList", &subpath), data)?)
}

fn parse_partition(path: &PathParams) -> Result<(TopicName, PartitionIndex), ApiError> {
    let index = partition_index(path.at(2))?;
    Ok((topic_name(path.at(1))?, index))
}

/// Describes the partition that the path names.
pub(super) async fn resolve_partition(
    request: &ClusterPath,
) -> Result<(TopicName, PartitionIndex, PartitionState), ApiError> {
    let (ops, context) = (&request.caller.ops, &request.caller.context);
    let (name, index) = parse_partition(&request.path)?;
    let state = ops.describe_partition(context, &name, index).await?;
    Ok((name, index, state))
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
        cluster_id: caller.ops.cluster_id(),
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
    let (name, index, id) = (replica.topic, replica.partition, replica.broker);
    let subpath = format!("/topics/{name}/partitions/{index}/replicas/{id}");
    let crn = format!("/topic={name}/partition={index}/replica={id}");
    ReplicaData {
        kind: "KafkaReplica".to_owned(),
        metadata: links.resource(&subpath, &crn),
        cluster_id: caller.ops.cluster_id(),
        topic_name: name,
        partition_id: index,
        broker_id: id,
        is_leader: replica.is_leader,
        is_in_sync: replica.is_in_sync,
        broker: links.related(&format!("/brokers/{id}")),
    }
}
