//! `AlterPartitionReassignments` (45) starts or cancels partition reassignments, and
//! `ListPartitionReassignments` (46) lists those in progress (KIP-455).

use std::collections::BTreeMap;

use trimaran_broker_ops::cluster::{ReassignmentStatus, RequestedPartition, RequestedReassignment};
use trimaran_kafka_wire::cluster::alter_partition_reassignments::{
    self as alter_reassignments, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
};
use trimaran_kafka_wire::cluster::list_partition_reassignments::{
    self as list_reassignments, ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
};

use crate::error::error_fields;
use crate::fields::{wire_broker_ids, wire_partition_index};
use crate::{Context, Request, ResponseError};

pub(super) async fn alter(
    context: &Context,
    request: Request<AlterPartitionReassignmentsRequest>,
) -> AlterPartitionReassignmentsResponse {
    let topics = &request.body.topics;
    let allows_factor_change = request.body.allow_replication_factor_change;
    let mut requested = Vec::new();
    for topic in topics {
        requested.extend(topic.partitions.iter().map(|it| RequestedReassignment {
            partition: RequestedPartition {
                topic: &topic.name,
                index: it.partition_index,
            },
            replicas: it.replicas.as_deref(),
        }));
    }
    let results = context
        .ops
        .cluster
        .reassign_independently(&request.context, &requested, allows_factor_change)
        .await;
    // A denial is reported at the top level and for every partition.
    let outcome = results.as_ref().map_err(|denial| denial.clone().into());
    let (error_code, error_message) = error_fields(&outcome);
    let is_denied = results.is_err();
    let results = results.unwrap_or_else(|denial| vec![Err(denial); requested.len()]);
    let mut results = results.into_iter();
    let responses = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results);
        let partitions = partitions.map(|(partition, result)| {
            let (error_code, error_message) = error_fields(&result.map_err(ResponseError::from));
            alter_reassignments::ResponsePartition {
                partition_index: partition.partition_index,
                error_code,
                error_message,
            }
        });
        alter_reassignments::ResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        }
    });
    AlterPartitionReassignmentsResponse {
        // Kafka echoes the flag only if it has processed a topic.
        allow_replication_factor_change: allows_factor_change || topics.is_empty() || is_denied,
        error_code,
        error_message,
        responses: responses.collect(),
        ..Default::default()
    }
}

pub(super) async fn list(
    context: &Context,
    request: Request<ListPartitionReassignmentsRequest>,
) -> ListPartitionReassignmentsResponse {
    let mut ongoing = match context.ops.cluster.list_reassignments(&request.context) {
        Ok(ongoing) => ongoing,
        Err(denial) => return list_error(request.body, denial.into()),
    };
    ongoing.sort_by(|left, right| left.topic.cmp(&right.topic));
    let topics = match &request.body.topics {
        Some(requested) => select_requested(&ongoing, requested),
        None => ongoing
            .chunk_by(|left, right| left.topic == right.topic)
            .map(|statuses| list_reassignments::ResponseTopic {
                name: statuses[0].topic.to_string(),
                partitions: statuses.iter().map(to_partition).collect(),
            })
            .collect(),
    };
    ListPartitionReassignmentsResponse {
        topics,
        ..Default::default()
    }
}

/// Rejects the whole request. As in Kafka, the response repeats the requested partitions.
fn list_error(
    request: ListPartitionReassignmentsRequest,
    failure: ResponseError,
) -> ListPartitionReassignmentsResponse {
    let to_partition = |partition_index| list_reassignments::ResponsePartition {
        partition_index,
        ..Default::default()
    };
    let topics = request.topics.into_iter().flatten();
    let topics = topics.map(|topic| list_reassignments::ResponseTopic {
        name: topic.name,
        partitions: (topic.partition_indexes.into_iter().map(to_partition)).collect(),
    });
    ListPartitionReassignmentsResponse {
        error_code: failure.error.into(),
        error_message: Some(failure.message),
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Returns the requested reassignments in the order of the request, without topics that have none.
fn select_requested(
    ongoing: &[ReassignmentStatus],
    requested: &[list_reassignments::RequestTopic],
) -> Vec<list_reassignments::ResponseTopic> {
    let by_partition = ongoing.iter().map(|status| {
        let index = wire_partition_index(status.partition.partition);
        ((status.topic.as_str(), index), status)
    });
    let by_partition: BTreeMap<_, _> = by_partition.collect();
    let topics = requested.iter().map(|topic| {
        let indexes = topic.partition_indexes.iter();
        let statuses = indexes.filter_map(|it| by_partition.get(&(topic.name.as_str(), *it)));
        list_reassignments::ResponseTopic {
            name: topic.name.clone(),
            partitions: statuses.copied().map(to_partition).collect(),
        }
    });
    topics.filter(|it| !it.partitions.is_empty()).collect()
}

fn to_partition(status: &ReassignmentStatus) -> list_reassignments::ResponsePartition {
    list_reassignments::ResponsePartition {
        partition_index: wire_partition_index(status.partition.partition),
        replicas: wire_broker_ids(&status.replicas),
        adding_replicas: wire_broker_ids(&status.adding_replicas),
        removing_replicas: wire_broker_ids(&status.removing_replicas),
    }
}
