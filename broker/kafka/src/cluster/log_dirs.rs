//! `DescribeLogDirs` (35) returns this broker's log directories and the size of each replica, and
//! `AlterReplicaLogDirs` (34) names the directories that replicas should be in (KIP-113).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use trimaran_api::rest::nodes::{LogDirStatus, ReplicaUsage};

use trimaran_kafka_wire::cluster::alter_replica_log_dirs::{
    self, AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
};
use trimaran_kafka_wire::cluster::describe_log_dirs::{
    self, DescribeLogDirsRequest, DescribeLogDirsResponse, LogDir,
};
use trimaran_types::KafkaError;

use super::{requested_partitions, saturating_i64};
use crate::fields::wire_partition_index;
use crate::{Context, Request};

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeLogDirsRequest>,
) -> DescribeLogDirsResponse {
    let requested: Option<BTreeSet<_>> = request.body.topics.as_ref().map(|topics| {
        let topics = topics.iter();
        topics
            .flat_map(|it| requested_partitions(&it.topic, &it.partitions))
            .collect()
    });
    let dirs = context
        .ops
        .cluster
        .describe_log_dirs(&request.context, requested.as_ref());
    DescribeLogDirsResponse {
        error_code: dirs.as_ref().err().map(|error| error.code).into(),
        results: dirs.iter().flatten().map(to_log_dir).collect(),
        ..Default::default()
    }
}

fn to_log_dir(dir: &LogDirStatus) -> LogDir {
    let to_partition = |replica: &ReplicaUsage| describe_log_dirs::ResponsePartition {
        partition_index: wire_partition_index(replica.partition),
        partition_size: saturating_i64(replica.bytes),
        offset_lag: saturating_i64(replica.lag),
        is_future_key: replica.is_future,
    };
    let topics = dir.topics.iter();
    let topics = topics.map(|(name, replicas)| describe_log_dirs::ResponseTopic {
        name: name.clone(),
        partitions: replicas.iter().map(to_partition).collect(),
    });
    let error = dir.is_offline.then_some(KafkaError::KafkaStorageError);
    LogDir {
        error_code: error.into(),
        log_dir: dir.path.to_string_lossy().into_owned(),
        topics: topics.collect(),
        total_bytes: dir.total_bytes.map_or(-1, saturating_i64),
        usable_bytes: dir.free_bytes.map_or(-1, saturating_i64),
        is_cordoned: dir.is_cordoned,
    }
}

pub(super) async fn alter(
    context: &Context,
    request: Request<AlterReplicaLogDirsRequest>,
) -> AlterReplicaLogDirsResponse {
    // As in Kafka, the last directory counts for a partition that is listed several times.
    let mut targets = BTreeMap::new();
    for dir in &request.body.dirs {
        for topic in &dir.topics {
            let partitions = requested_partitions(&topic.name, &topic.partitions);
            targets.extend(partitions.map(|partition| (partition, Path::new(&dir.path))));
        }
    }
    let results = context
        .ops
        .cluster
        .alter_replica_log_dirs(&request.context, &targets)
        .await;
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (partition, result) in targets.keys().zip(results) {
        let result = alter_replica_log_dirs::ResponsePartition {
            partition_index: partition.index,
            error_code: result.err().map(|error| error.code).into(),
        };
        topics.entry(partition.topic).or_default().push(result);
    }
    let topics = topics.into_iter();
    let topics = topics.map(|(name, partitions)| alter_replica_log_dirs::ResponseTopic {
        topic_name: name.to_owned(),
        partitions,
    });
    AlterReplicaLogDirsResponse {
        results: topics.collect(),
        ..Default::default()
    }
}
