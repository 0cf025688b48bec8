//! Describes this broker's log directories, and handles requests to place replicas in them
//! (KIP-113).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use trimaran_data_plane::replicas::LogDirContent;
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::Operation;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicIdPartition, TopicName};

use super::{ClusterOps, RequestedPartition};
use crate::{OpError, OpResult, RequestContext};

/// A log directory and its replicas. Only the path of an offline directory is known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogDirStatus {
    /// The absolute path.
    pub path: PathBuf,
    pub is_offline: bool,
    /// Whether the directory is closed to new replicas.
    pub is_cordoned: bool,
    /// The size of the directory's file system.
    pub total_bytes: Option<u64>,
    /// The free space of that file system.
    pub free_bytes: Option<u64>,
    pub topics: BTreeMap<TopicName, Vec<ReplicaUsage>>,
}

/// A replica in a log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaUsage {
    pub partition: PartitionIndex,
    /// The size of the replica's log.
    pub bytes: u64,
    /// The number of offsets by which the replica is behind the leader's high watermark.
    pub lag: u64,
}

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
        let image = self.metadata.image();
        let is_cordoned = image.is_cordoned(self.metadata.broker_id());
        let describe = |dir: LogDirContent| match dir.has_failed {
            true => LogDirStatus {
                path: dir.path,
                is_offline: true,
                ..LogDirStatus::default()
            },
            false => LogDirStatus {
                is_offline: false,
                is_cordoned,
                total_bytes: dir.space.map(|(total, _)| total),
                free_bytes: dir.space.map(|(_, free)| free),
                topics: replicas_by_topic(&image, &dir, partitions),
                path: dir.path,
            },
        };
        Ok(self.local_log_dirs().into_iter().map(describe).collect())
    }

    /// Confirms for each partition that the local replica is in the given directory. The results
    /// have the order of `targets`.
    ///
    /// Replicas cannot move between directories. A partition that returns to a broker with unchanged
    /// directories is placed in its former directory, so the rollback of a reassignment needs no move.
    /// Until the returning replica exists, the result is `REPLICA_NOT_AVAILABLE`, which clients retry.
    ///
    /// Every partition fails without Alter on the cluster. Nothing changes, so nothing is audited.
    pub fn alter_replica_log_dirs(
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
        let (image, dirs) = (self.metadata.image(), self.local_log_dirs());
        let results = check_placements(&image, self.metadata.broker_id(), &dirs, targets);
        // Kafka's response has no field for a message, so the log must explain the rejection.
        let errors = results.iter().filter_map(|result| result.as_ref().err());
        let mut rejected = errors.filter(|it| it.code == KafkaError::InvalidReplicaAssignment);
        if let Some(error) = rejected.next() {
            let replicas = 1 + rejected.count();
            tracing::warn!(replicas, %error, "rejected a request to alter log directories");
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
) -> BTreeMap<TopicName, Vec<ReplicaUsage>> {
    let mut topics: BTreeMap<TopicName, Vec<ReplicaUsage>> = BTreeMap::new();
    for replica in &dir.replicas {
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
            };
            topics.entry(topic.name.clone()).or_default().push(usage);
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
) -> Vec<OpResult<()>> {
    let current_dirs: BTreeMap<TopicIdPartition, &LogDirContent> = dirs
        .iter()
        .flat_map(|dir| dir.replicas.iter().map(move |it| (it.partition, dir)))
        .collect();
    let is_cordoned = image.is_cordoned(broker);
    let check = |partition: RequestedPartition<'_>, path: &Path| {
        // Kafka compares the paths as text, so a trailing slash names another directory.
        let text = path.as_os_str();
        let Some(target) = dirs.iter().find(|dir| dir.path.as_os_str() == text) else {
            let message = format!("broker {broker} has no such log directory");
            return Err(OpError::new(KafkaError::LogDirNotFound, message));
        };
        check_online(target)?;
        if is_cordoned {
            let message = format!("log directory {} is cordoned", path.display());
            return Err(OpError::new(KafkaError::InvalidReplicaAssignment, message));
        }
        let Some(current) = current_dirs.get(&partition.resolve(image)?.id()) else {
            let message = format!("broker {broker} has no replica of {partition}");
            return Err(OpError::new(KafkaError::ReplicaNotAvailable, message));
        };
        check_online(current)?;
        if current.path == target.path {
            return Ok(());
        }
        let message = format!(
            "cannot move {partition} from {} to {}: moving replicas between log directories is \
             not supported",
            current.path.display(),
            path.display()
        );
        Err(OpError::new(KafkaError::InvalidReplicaAssignment, message))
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
            space: None,
            replicas: replicas.collect(),
        }
    }

    #[test]
    fn only_the_current_directory_of_a_replica_is_accepted() {
        let image = image("t", &[Some(1); 3]);
        let dirs = [
            log_dir("/a", false, &[0]),
            log_dir("/b", false, &[]),
            log_dir("/failed", true, &[1]),
        ];
        for (index, path, expected) in [
            (0, "/a", None),
            (0, "/b", Some(KafkaError::InvalidReplicaAssignment)),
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
