//! Reads the ongoing reassignments of a partition, a topic or the whole cluster.

use axum::http::StatusCode;
use trimaran_api::rest::ReassignmentData;
use trimaran_metadata::{PartitionRef, PartitionState};
use trimaran_types::{PartitionIndex, TopicName};

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::partitions::resolve_partition;
use super::reassignment_progress::add_progress;
use super::response::{json, list};
use super::topics;
use crate::rest::{Caller, HttpResult};

/// Returns the reassignment of one partition. If none is in progress, the lists of adding and
/// removing replicas are empty.
pub(in crate::rest) async fn reassignment(request: ClusterPath) -> HttpResult {
    let (name, index, state) = resolve_partition(&request).await?;
    let mut data = vec![to_reassignment_data(&request.service, &name, index, &state)];
    add_progress(&request.service, &mut data).await;
    Ok(json(StatusCode::OK, &data.remove(0))?)
}

/// Lists the ongoing reassignments of one topic.
pub(in crate::rest) async fn list_for_topic(request: ClusterPath) -> HttpResult {
    let (name, resolved) = topics::resolve_path_topic(&request).await?;
    let ongoing = resolved.topic().partitions();
    let ongoing = ongoing.filter(|(_, state)| state.is_reassigning());
    let ongoing =
        ongoing.map(|(index, state)| to_reassignment_data(&request.service, &name, index, state));
    let subpath = format!("/topics/{name}/partitions/-/reassignment");
    list_with_progress(&request.service, &subpath, ongoing.collect()).await
}

/// Lists all ongoing reassignments.
pub(in crate::rest) async fn list_all(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let ongoing = image.partitions().filter(|it| it.state.is_reassigning());
    let describe = |it: PartitionRef<'_>| {
        to_reassignment_data(service, &it.topic.name, it.partition, it.state)
    };
    let data = ongoing.map(describe).collect();
    list_with_progress(service, "/topics/-/partitions/-/reassignment", data).await
}

async fn list_with_progress(
    service: &Caller,
    subpath: &str,
    mut data: Vec<ReassignmentData>,
) -> HttpResult {
    add_progress(service, &mut data).await;
    Ok(list(service, ("KafkaReassignmentList", subpath), data)?)
}

pub(super) fn to_reassignment_data(
    service: &Caller,
    name: &TopicName,
    index: PartitionIndex,
    state: &PartitionState,
) -> ReassignmentData {
    let links = Links(service);
    let subpath = format!("/topics/{name}/partitions/{index}");
    let crn = format!("/topic={name}/partition={index}/reassignment");
    ReassignmentData {
        kind: "KafkaReassignment".to_owned(),
        metadata: links.resource(&format!("{subpath}/reassignment"), &crn),
        cluster_id: service.cluster_id(),
        topic_name: name.clone(),
        partition_id: index,
        adding_replicas: state.adding_replicas.clone(),
        removing_replicas: state.removing_replicas.clone(),
        bytes_total: None,
        bytes_left: None,
        seconds_left: None,
        replicas: links.related(&format!("{subpath}/replicas")),
    }
}
