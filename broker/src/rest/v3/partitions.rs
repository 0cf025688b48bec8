//! `/v3/clusters/{cluster}/topics/{topic}/partitions` and `…/partitions/{partition}`.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::PartitionData;
use trimaran_metadata::PartitionState;
use trimaran_types::{PartitionIndex, TopicName};

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use super::topics;
use crate::rest::path_params::partition_index;
use crate::rest::{Caller, HttpResult};

/// Lists the partitions of a topic.
pub(in crate::rest) async fn partitions(request: ClusterPath) -> HttpResult {
    let (name, resolved) = topics::resolve_path_topic(&request).await?;
    let partitions = resolved.topic().partitions();
    let data =
        partitions.map(|(index, state)| to_partition_data(&request.service, &name, index, state));
    let subpath = format!("/topics/{name}/partitions");
    Ok(list(
        &request.service,
        ("KafkaPartitionList", &subpath),
        data,
    )?)
}

/// Returns one partition.
pub(in crate::rest) async fn partition(request: ClusterPath) -> HttpResult {
    let (name, index, state) = resolve_partition(&request).await?;
    let data = to_partition_data(&request.service, &name, index, &state);
    Ok(json(StatusCode::OK, &data)?)
}

/// Resolves the partition that the path names.
pub(super) async fn resolve_partition(
    request: &ClusterPath,
) -> Result<(TopicName, PartitionIndex, PartitionState), ApiError> {
    // Parse the index first, so that an invalid one does not cause a topic lookup.
    let index = partition_index(request.path.at(2))?;
    let (name, topic) = topics::resolve_path_topic(request).await?;
    let id = topic.partition(index)?;
    let state = topic
        .image()
        .partition(id)
        .expect("the image is immutable and contains the partition");
    Ok((name, index, state.clone()))
}

fn to_partition_data(
    service: &Caller,
    name: &TopicName,
    index: PartitionIndex,
    state: &PartitionState,
) -> PartitionData {
    let links = Links(service);
    let subpath = format!("/topics/{name}/partitions/{index}");
    PartitionData {
        kind: "KafkaPartition".to_owned(),
        metadata: links.resource(&subpath, &format!("/topic={name}/partition={index}")),
        cluster_id: service.cluster_id(),
        topic_name: name.clone(),
        partition_id: index,
        leader: state
            .leader
            .map(|leader| links.related(&format!("{subpath}/replicas/{leader}"))),
        replicas: links.related(&format!("{subpath}/replicas")),
        reassignment: links.related(&format!("{subpath}/reassignment")),
    }
}
