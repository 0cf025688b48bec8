//! Describes this broker's log directories, and handles requests to place replicas in them
//! (KIP-113).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::json;
use trimaran_api::rest::nodes::{LogDirStatus, MoveReplicaRequest, ReplicaUsage};
use trimaran_data_plane::replicas::LogDirContent;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, TopicIdPartition};

use super::{ClusterOps, RequestedPartition};
use crate::{OpError, OpResult, RequestContext};

impl ClusterOps {
    /// Describes all log directories. If `partitions` is set, they list only those replicas.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, which covers the replicas of all topics, as in Kafka.
    pub fn describe_log_dirs(
        &self,
        context: &RequestContext,
        partitions: Option<&BTreeSet<RequestedPartition<'_>>>,
    ) -> OpResult<Vec<LogDirStatus>> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        Ok(self.local_log_dir_statuses(partitions))
    }

    /// Describes this broker's log directories to a caller that has the permission.
    pub fn local_log_dir_statuses(
        &self,
        partitions: Option<&BTreeSet<RequestedPartition<'_>>>,
    ) -> Vec<LogDirStatus> {
        let image = self.metadata.image();
        let describe = |dir: LogDirContent| match dir.has_failed {
            true => LogDirStatus {
                path: dir.path,
                is_offline: true,
                ..LogDirStatus::default()
            },
            false => LogDirStatus {
                is_offline: false,
                is_cordoned: image
                    .is_path_cordoned(self.metadata.broker_id(), &dir.path.to_string_lossy()),
                total_bytes: dir.space.map(|(total, _)| total),
                free_bytes: dir.space.map(|(_, free)| free),
                topics: replicas_by_topic(&image, &dir, partitions),
                path: dir.path,
            },
        };
        self.local_log_dirs().into_iter().map(describe).collect()
    }

    /// Starts to move each local replica to the given directory. The results have the order of
    /// `targets`. Until a replica exists, its result is `REPLICA_NOT_AVAILABLE`, which clients
    /// retry.
    ///
    /// Every partition fails without Alter on the cluster.
    pub async fn alter_replica_log_dirs(
        &self,
        context: &RequestContext,
        targets: &BTreeMap<RequestedPartition<'_>, &Path>,
    ) -> Vec<OpResult<()>> {
        if let Err(denial) = self
            .authorizer
            .require_on_cluster(context, Operation::Alter)
        {
            return vec![Err(denial); targets.len()];
        }
        let results = self.move_local_replicas(targets).await;
        for ((partition, path), result) in targets.iter().zip(&results) {
            let details = json!({
                "broker_id": self.metadata.broker_id(),
                "topic": partition.topic,
                "partition": partition.index,
                "path": path,
            });
            self.authorizer.audit_change(
                context,
                "move_replica",
                Resource::CLUSTER,
                details,
                result,
            );
        }
        // Kafka's response has no field for a message, so the log must explain the rejection.
        if let Some(error) = results
            .iter()
            .filter_map(|it| it.as_ref().err())
            .find(|it| it.code == KafkaError::InvalidReplicaAssignment)
        {
            tracing::warn!(%error, "rejected a request to alter log directories");
        }
        results
    }

    /// Starts one move for a caller that has the permission.
    pub async fn move_local_replica(&self, request: &MoveReplicaRequest) -> OpResult<()> {
        let partition = RequestedPartition {
            topic: &request.topic,
            index: request.partition,
        };
        let path: PathBuf = request.path.components().collect();
        self.move_local_replicas(&[(partition, path.as_path())].into())
            .await
            .into_iter()
            .collect()
    }

    async fn move_local_replicas(
        &self,
        targets: &BTreeMap<RequestedPartition<'_>, &Path>,
    ) -> Vec<OpResult<()>> {
        let (image, mut results) = (self.metadata.image(), Vec::new());
        let changes_directory = |id, target| {
            self.replicas
                .get(id)
                .is_some_and(|it| it.directory_id() != target)
        };
        for placement in check_placements(
            &image,
            self.metadata.broker_id(),
            &self.local_log_dirs(),
            targets,
        ) {
            results.push(match placement {
                Ok((id, target))
                    if image.metadata_version() < MetadataVersion::V8
                        && changes_directory(id, target) =>
                {
                    Err(OpError::new(
                        KafkaError::InvalidReplicaAssignment,
                        "moves between log directories need metadata.version 8: trimaran features \
                         upgrade",
                    ))
                }
                Ok((id, target)) => self
                    .replicas
                    .move_replica(id, target)
                    .await
                    .map_err(|error| {
                        OpError::new(KafkaError::KafkaStorageError, error.to_string())
                    }),
                Err(error) => Err(error),
            });
        }
        results
    }

    /// Returns the log directories under their absolute paths, by which clients identify them.
    pub(crate) fn local_log_dirs(&self) -> Vec<LogDirContent> {
        let mut dirs = self.replicas.log_dirs();
        for dir in &mut dirs {
            if let Ok(path) = std::path::absolute(&dir.path) {
                dir.path = path;
            }
        }
        dirs
    }
}

fn replicas_by_topic(
    image: &MetadataImage,
    dir: &LogDirContent,
    requested: Option<&BTreeSet<RequestedPartition<'_>>>,
) -> BTreeMap<String, Vec<ReplicaUsage>> {
    let mut topics: BTreeMap<String, Vec<ReplicaUsage>> = BTreeMap::new();
    let (current, future) = (
        dir.replicas.iter().map(|it| (it, false)),
        dir.future_replicas.iter().map(|it| (it, true)),
    );
    for (replica, is_future) in current.chain(future) {
        let Some(topic) = image.topics.get(replica.partition.topic_id) else {
            continue;
        };
        let partition = replica.partition.partition;
        let name = RequestedPartition::existing(&topic.name, partition);
        if requested.is_none_or(|requested| requested.contains(&name)) {
            let usage = ReplicaUsage {
                partition,
                bytes: replica.bytes,
                lag: replica.lag,
                is_future,
            };
            topics
                .entry(topic.name.to_string())
                .or_default()
                .push(usage);
        }
    }
    topics
}

/// Checks each target directory and then its replica, in the order in which Kafka does.
fn check_placements(
    image: &MetadataImage,
    broker: BrokerId,
    dirs: &[LogDirContent],
    targets: &BTreeMap<RequestedPartition<'_>, &Path>,
) -> Vec<OpResult<(TopicIdPartition, DirectoryId)>> {
    let current_dirs: BTreeMap<TopicIdPartition, &LogDirContent> = dirs
        .iter()
        .flat_map(|dir| dir.replicas.iter().map(move |it| (it.partition, dir)))
        .collect();

    let check = |partition: RequestedPartition<'_>, path: &Path| {
        // Kafka compares the paths as text, so a trailing slash names another directory.
        let text = path.as_os_str();
        let Some(target) = dirs.iter().find(|dir| dir.path.as_os_str() == text) else {
            let message = format!("broker {broker} has no log directory {}", path.display());
            return Err(OpError::new(KafkaError::LogDirNotFound, message));
        };
        check_online(target)?;
        if image.is_path_cordoned(broker, &path.to_string_lossy()) {
            let message = format!("log directory {} is cordoned", path.display());
            return Err(OpError::new(KafkaError::InvalidReplicaAssignment, message));
        }
        let id = partition.resolve(image)?.id();
        let Some(current) = current_dirs.get(&id) else {
            let message = format!("broker {broker} has no replica of {partition}");
            return Err(OpError::new(KafkaError::ReplicaNotAvailable, message));
        };
        check_online(current)?;
        Ok((id, target.id.expect("a directory that is online has an id")))
    };
    let targets = targets.iter();
    targets.map(|(it, path)| check(*it, path)).collect()
}

fn check_online(dir: &LogDirContent) -> OpResult<()> {
    if !dir.has_failed {
        return Ok(());
    }
    let message = format!("log directory {} is offline", dir.path.display());
    Err(OpError::new(KafkaError::KafkaStorageError, message))
}

#[cfg(test)]
mod tests {
    use trimaran_data_plane::replicas::ReplicaInDir;
    use trimaran_test_replicas::{image, partition};

    use super::*;

    fn log_dir(path: &str, has_failed: bool, partitions: &[u32]) -> LogDirContent {
        let replicas = partitions.iter().map(|index| ReplicaInDir {
            partition: partition(1, *index),
            bytes: 0,
            lag: 0,
        });
        LogDirContent {
            path: path.into(),
            has_failed,
            id: Some(DirectoryId::LOST),
            future_replicas: Vec::new(),
            space: None,
            replicas: replicas.collect(),
        }
    }

    #[test]
    fn move_needs_a_local_replica_and_two_online_directories() {
        let image = image("t", &[Some(1); 3]);
        let dirs = [
            log_dir("/a", false, &[0]),
            log_dir("/b", false, &[]),
            log_dir("/failed", true, &[1]),
        ];
        for (index, path, expected) in [
            (0, "/a", None),
            (0, "/b", None),
            (0, "/a/", Some(KafkaError::LogDirNotFound)),
            (0, "/c", Some(KafkaError::LogDirNotFound)),
            (0, "/failed", Some(KafkaError::KafkaStorageError)),
            (1, "/a", Some(KafkaError::KafkaStorageError)),
            (2, "/b", Some(KafkaError::ReplicaNotAvailable)),
            (2, "/c", Some(KafkaError::LogDirNotFound)),
            (3, "/a", Some(KafkaError::UnknownTopicOrPartition)),
        ] {
            let partition = RequestedPartition { topic: "t", index };
            let targets = BTreeMap::from([(partition, Path::new(path))]);
            let results = check_placements(&image, BrokerId(1), &dirs, &targets);
            let error = results[0].as_ref().err().map(|error| error.code);
            assert_eq!(error, expected, "{partition} in {path}");
        }
    }
}
