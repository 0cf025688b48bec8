//! [`Volume`]: the directories of a stopped Kafka node, which are only read.
//!
//! `directory` reads one directory's identity and checkpoints, `segments` lists the segments of one log, and
//! `batches` reads them.

mod batches;
mod directory;
mod segments;

#[cfg(test)]
mod source_test;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{
    BrokerId, ClusterId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition,
};

pub(crate) use batches::{BatchReader, TailRule};
pub(crate) use segments::{Segment, list_segments};

use crate::entry_names;
use crate::error::{ImportError, Result};
use crate::internal_topics::SHARE_STATE_TOPIC;
use crate::kraft::{KafkaMetadata, KafkaPartition};
use crate::report::ImportReport;
use directory::{KafkaDirectory, read_optional};

/// The directory of Kafka's metadata log.
pub(crate) const METADATA_LOG: &str = "__cluster_metadata-0";
/// The remedy for a cluster whose volume cannot be imported.
pub(crate) const USE_A_MIRROR: &str = "copy it from the running cluster with 'trimaran mirror'";

/// Returns the directory that holds Kafka's metadata log: `path`, or its only such subdirectory, because
/// some images keep their data one level below the volume.
pub fn find_kafka_directory(path: &Path) -> Option<PathBuf> {
    let has_metadata_log = |it: &Path| it.join(METADATA_LOG).is_dir();
    if has_metadata_log(path) {
        return Some(path.to_owned());
    }
    let children = entry_names(path).ok()?.into_iter().map(|it| path.join(it));
    let mut found = children.filter(|it| has_metadata_log(it));
    found.next().filter(|_| found.next().is_none())
}

/// Reads the election state of the metadata log in `directory`. It changes at every start of Kafka.
pub(crate) fn read_quorum_state(directory: &Path) -> Result<Option<String>> {
    read_optional(&directory.join(METADATA_LOG).join("quorum-state"))
}

/// The directories of one Kafka node.
#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) cluster_id: ClusterId,
    /// The cluster id as Kafka reports it, which may be any text.
    pub(crate) cluster_id_text: String,
    pub(crate) node_id: BrokerId,
    /// The directory that holds [`METADATA_LOG`].
    pub(crate) metadata_directory: PathBuf,
    /// The election state when the volume was opened.
    pub(crate) quorum_state: Option<String>,
    directories: Vec<KafkaDirectory>,
}

/// The log of one partition.
#[derive(Debug)]
pub(crate) struct SourceLog {
    pub(crate) partition: TopicPartition,
    pub(crate) topic_id: TopicId,
    /// The leader epoch in Kafka's metadata.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) path: PathBuf,
    /// The segments that are not entirely below `start`.
    pub(crate) segments: Vec<Segment>,
    pub(crate) start: Offset,
    /// The offset below which Kafka had synced the log.
    pub(crate) recovery_point: Offset,
    pub(crate) tail_rule: TailRule,
}

impl SourceLog {
    pub(crate) fn bytes(&self) -> u64 {
        self.segments.iter().map(|it| it.bytes).sum()
    }
}

/// A directory that may be the log of a partition.
struct Candidate<'a> {
    directory: &'a KafkaDirectory,
    path: PathBuf,
    is_future: bool,
}

type Candidates<'a> = BTreeMap<(TopicId, PartitionIndex), Vec<Candidate<'a>>>;

impl Volume {
    /// Opens the directories, and checks that they belong to one stopped KRaft node.
    pub(crate) fn open(paths: &[PathBuf]) -> Result<Self> {
        let mut directories: Vec<KafkaDirectory> = Vec::new();
        for path in paths {
            let path = find_kafka_directory(path).unwrap_or_else(|| path.clone());
            let path = path.canonicalize().map_err(ImportError::read(&path))?;
            if directories.iter().all(|it| it.path != path) {
                directories.push(KafkaDirectory::open(path)?);
            }
        }
        let Some(main) = directories
            .iter()
            .find(|it| it.path.join(METADATA_LOG).is_dir())
        else {
            let reason = format!("it has no {METADATA_LOG}; name Kafka's metadata.log.dir too");
            let path = paths.first().map_or(Path::new(""), PathBuf::as_path);
            return Err(ImportError::unsupported(path, reason));
        };
        let is_foreign =
            |it: &&KafkaDirectory| (&it.cluster_id, it.node_id) != (&main.cluster_id, main.node_id);
        if let Some(other) = directories.iter().find(is_foreign) {
            let reason = format!(
                "it belongs to another node than {}, and only a single node can be imported; \
                 {USE_A_MIRROR}",
                main.path.display()
            );
            return Err(ImportError::unsupported(&other.path, reason));
        }
        Ok(Self {
            cluster_id: ClusterId::from_setting(&main.cluster_id),
            cluster_id_text: main.cluster_id.clone(),
            node_id: main.node_id,
            metadata_directory: main.path.clone(),
            quorum_state: read_quorum_state(&main.path)?,
            directories,
        })
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.directories.iter().map(|it| it.path.as_path())
    }

    /// Returns whether Kafka had closed all its logs.
    pub(crate) fn is_clean(&self) -> bool {
        let mut log_directories = self.directories.iter().filter(|it| it.is_log_directory);
        log_directories.all(|it| it.is_clean)
    }

    /// Fails if Kafka has started since the volume was opened. After a clean shutdown there is no lock
    /// file, so nothing prevents that.
    pub(crate) fn check_still_stopped(&self) -> Result<()> {
        for path in self.paths() {
            directory::lock(path)?;
        }
        match read_quorum_state(&self.metadata_directory)? == self.quorum_state {
            true => Ok(()),
            false => Err(ImportError::KafkaIsRunning(self.metadata_directory.clone())),
        }
    }

    /// Returns the log of every partition in `metadata`, in order of topic name and partition.
    pub(crate) fn find_logs(
        &self,
        metadata: &KafkaMetadata,
        report: &mut ImportReport,
    ) -> Result<Vec<SourceLog>> {
        let mut candidates = Candidates::new();
        for directory in &self.directories {
            add_candidates(directory, metadata, &mut candidates, report)?;
        }
        let mut logs = Vec::new();
        for (&topic_id, topic) in &metadata.topics {
            if topic.partitions.len() > TOPIC_PARTITIONS_MAX as usize {
                let reason = format!(
                    "{} has more than {TOPIC_PARTITIONS_MAX} partitions",
                    topic.name
                );
                return Err(ImportError::unsupported(&self.metadata_directory, reason));
            }
            for (&index, state) in &topic.partitions {
                let partition = TopicPartition {
                    topic: topic.name.clone(),
                    partition: index,
                };
                let found = candidates.remove(&(topic_id, index)).unwrap_or_default();
                let mut log = SourceLog {
                    path: self.metadata_directory.join(partition.to_string()),
                    partition,
                    topic_id,
                    leader_epoch: state.leader_epoch,
                    segments: Vec::new(),
                    start: Offset::ZERO,
                    recovery_point: Offset::ZERO,
                    tail_rule: TailRule::Complete,
                };
                match choose(found, state)? {
                    Some(candidate) => locate(&mut log, candidate)?,
                    None => self.check_never_created(&log, state, report)?,
                }
                logs.push(log);
            }
        }
        logs.sort_by(|left, right| left.partition.cmp(&right.partition));
        Ok(logs)
    }

    /// Fails unless a partition has no log because Kafka stopped before it created one.
    fn check_never_created(
        &self,
        log: &SourceLog,
        state: &KafkaPartition,
        report: &mut ImportReport,
    ) -> Result<()> {
        let partition = &log.partition;
        let is_assigned = |it: &KafkaDirectory| state.directory.is_none_or(|id| it.id == Some(id));
        let mut assigned = self.directories.iter().filter(|it| is_assigned(it));
        if !assigned.any(|it| it.is_log_directory) {
            let reason =
                format!("{partition} is in another directory; name all of Kafka's log.dirs");
            return Err(ImportError::unsupported(&self.metadata_directory, reason));
        }
        for directory in &self.directories {
            let synced = directory.recovery_point(partition);
            if synced > Offset::ZERO {
                let cause =
                    format!("the log of {partition} is missing, but had reached offset {synced}");
                return Err(ImportError::damaged(&directory.path, cause));
            }
        }
        report
            .warnings
            .push(format!("{partition} has no log, so it starts empty"));
        Ok(())
    }
}

/// Adds the logs of `directory` that belong to a current topic, and reports the others.
fn add_candidates<'a>(
    directory: &'a KafkaDirectory,
    metadata: &KafkaMetadata,
    candidates: &mut Candidates<'a>,
    report: &mut ImportReport,
) -> Result<()> {
    for name in entry_names(&directory.path)? {
        let path = directory.path.join(&name);
        let future = name
            .strip_suffix("-future")
            .and_then(|it| it.rsplit_once('.'));
        let plain = future.map_or(name.as_str(), |(plain, _)| plain);
        let Some((topic, index)) = plain.rsplit_once('-') else {
            continue;
        };
        let is_log = path.is_dir() && name != METADATA_LOG && topic != SHARE_STATE_TOPIC;
        let Some(index) = index.parse().ok().filter(|_| is_log).map(PartitionIndex) else {
            continue;
        };
        let topic_id = directory::read_topic_id(&path)?;
        let is_current = |id: &TopicId| {
            let topic = metadata.topics.get(id);
            topic.is_some_and(|it| it.partitions.contains_key(&index))
        };
        if let Some(id) = topic_id.filter(is_current) {
            candidates.entry((id, index)).or_default().push(Candidate {
                directory,
                path,
                is_future: future.is_some(),
            });
        } else if topic_id.is_some() {
            report
                .skipped
                .push(format!("the directory {name}: its topic was deleted"));
        } else if list_segments(&path)?.iter().any(|it| it.bytes > 0) {
            // Kafka syncs the topic id before it appends the first batch.
            return Err(ImportError::damaged(
                &path,
                "partition.metadata has no topic id",
            ));
        }
    }
    Ok(())
}

/// Selects a partition's log. The copy of a move between directories counts only without the original,
/// and, as in Kafka's `recoverAbandonedFutureLogs`, once the metadata assigns the partition to its directory.
fn choose<'a>(found: Vec<Candidate<'a>>, state: &KafkaPartition) -> Result<Option<Candidate<'a>>> {
    let (futures, mut current): (Vec<_>, Vec<_>) = found.into_iter().partition(|it| it.is_future);
    let is_assigned = |it: &Candidate<'_>| {
        state
            .directory
            .is_some_and(|id| it.directory.id == Some(id))
    };
    if let [first, second, ..] = &current[..] {
        let cause = format!("{} is the log of the same partition", second.path.display());
        return Err(ImportError::damaged(&first.path, cause));
    }
    Ok(current
        .pop()
        .or_else(|| futures.into_iter().find(is_assigned)))
}

/// Fills in the segments and the checkpointed offsets of `log`.
fn locate(log: &mut SourceLog, candidate: Candidate<'_>) -> Result<()> {
    let mut segments = list_segments(&candidate.path)?;
    let first = segments.first().map_or(Offset::ZERO, |it| it.base);
    log.start = candidate.directory.log_start(&log.partition).max(first);
    let started = segments.partition_point(|it| it.base <= log.start);
    log.segments = segments.split_off(started.saturating_sub(1));
    log.recovery_point = candidate.directory.recovery_point(&log.partition);
    if !candidate.directory.is_clean {
        log.tail_rule = TailRule::UnsyncedFrom(log.recovery_point);
    }
    log.path = candidate.path;
    Ok(())
}
