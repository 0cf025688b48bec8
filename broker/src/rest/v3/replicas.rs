//! Reads replicas: those of a partition, a single one, or those on a broker.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::ReplicaData;
use trimaran_metadata::PartitionState;
use trimaran_types::{BrokerId, PartitionIndex, TopicName};

use super::brokers;
use super::cluster_request::ClusterPath;
use super::links::Links;
use super::partitions::resolve_partition;
use super::response::{json, list};
use crate::rest::{Caller, HttpResult};

/// Lists the replicas of a partition.
pub(in crate::rest) async fn replicas(request: ClusterPath) -> HttpResult {
    let (name, index, state) = resolve_partition(&request).await?;
    let replicas = state.replicas.iter();
    let data = replicas.map(|id| to_replica_data(&request.service, &name, index, &state, *id));
    let subpath = format!("/topics/{name}/partitions/{index}/replicas");
    Ok(list(
        &request.service,
        ("KafkaReplicaList", &subpath),
        data,
    )?)
}

/// Returns one replica of a partition.
pub(in crate::rest) async fn replica(request: ClusterPath) -> HttpResult {
    let (name, index, state) = resolve_partition(&request).await?;
    let id = request.path.at(3).parse().ok().map(BrokerId);
    let id = id.filter(|id| state.replicas.contains(id)).ok_or_else(|| {
        let truncated: String = request.path.at(3).chars().take(64).collect();
        let message = format!("partition {name}-{index} has no replica on broker {truncated}");
        ApiError::new(404, message)
    })?;
    let data = to_replica_data(&request.service, &name, index, &state, id);
    Ok(json(StatusCode::OK, &data)?)
}

/// Lists all replicas on a broker.
pub(in crate::rest) async fn list_for_broker(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let broker = brokers::resolve_broker(&image, &request.path)?.broker_id;
    let hosted = image.partitions_hosted_on(broker);
    let data =
        hosted.map(|it| to_replica_data(service, &it.topic.name, it.partition, it.state, broker));
    let subpath = format!("/brokers/{broker}/partition-replicas");
    Ok(list(service, ("KafkaReplicaList", &subpath), data)?)
}

fn to_replica_data(
    service: &Caller,
    name: &TopicName,
    index: PartitionIndex,
    state: &PartitionState,
    id: BrokerId,
) -> ReplicaData {
    let links = Links(service);
    let subpath = format!("/topics/{name}/partitions/{index}/replicas/{id}");
    let crn = format!("/topic={name}/partition={index}/replica={id}");
    ReplicaData {
        kind: "KafkaReplica".to_owned(),
        metadata: links.resource(&subpath, &crn),
        cluster_id: service.cluster_id(),
        topic_name: name.clone(),
        partition_id: index,
        broker_id: id,
        is_leader: state.leader == Some(id),
        is_in_sync: state.isr.contains(&id),
        broker: links.related(&format!("/brokers/{id}")),
    }
}
