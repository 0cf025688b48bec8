//! Reads the brokers' segment files, and compares the replicas of each partition byte for byte.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use trimaran_records::BatchHeader;
use trimaran_sim_disk::NodeDisk;
use trimaran_types::{LeaderEpoch, TopicId};

use crate::cluster::{Cluster, LOG_DIRS};
use crate::runtime::Violation;

/// Whether the replicas may differ at their ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writes {
    /// A follower may lag, or may not have truncated a former leader's batches yet.
    Ongoing,
    Finished,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) bytes: Vec<u8>,
}

/// The batches of one replica by their base offsets.
pub(crate) type Batches = BTreeMap<i64, Batch>;

/// Returns the segment files of a partition in the order of their offsets.
pub(crate) fn segments(disk: &NodeDisk, partition: &str) -> Vec<PathBuf> {
    let directory = logs_of(disk, partition).join(partition);
    let entries = disk.mount().list(&directory).unwrap_or_default();
    let segments = entries.iter().filter(|entry| entry.name.ends_with(".log"));
    let mut paths: Vec<PathBuf> = segments.map(|entry| directory.join(&entry.name)).collect();
    paths.sort();
    paths
}

/// Returns the base offset in the name of a segment file.
pub(super) fn base_offset(segment: &Path) -> Option<i64> {
    segment.file_stem()?.to_str()?.parse().ok()
}

/// Returns whether the partition's directory belongs to the topic with this id.
pub(super) fn belongs_to(disk: &NodeDisk, partition: &str, topic: TopicId) -> bool {
    let file = disk.read(
        &logs_of(disk, partition)
            .join(partition)
            .join("partition.metadata"),
    );
    file.is_some_and(|it| String::from_utf8_lossy(&it).contains(&topic.to_string()))
}

/// Returns the first offset after the replica's segments.
pub(super) fn read_log_end(disk: &NodeDisk, partition: &str) -> Option<i64> {
    let last_base = base_offset(segments(disk, partition).last()?)?;
    let last_batch = read_batches(disk, partition).pop_last();
    let header = last_batch.and_then(|(_, it)| BatchHeader::parse(&it.bytes).ok());
    let end = header.map_or(last_base, |it| it.next_offset().0.max(last_base));
    Some(end.max(read_log_start(disk, partition).unwrap_or(0)))
}

/// Compares the in-sync replicas of all partitions, and returns the number of batches compared.
/// It skips compacted topics, because each replica compacts at its own pace.
pub(crate) fn compare(cluster: &Cluster, writes: Writes) -> Result<usize, Violation> {
    let image = cluster.metadata.image();
    let mut compared = 0;
    for partition in image.partitions() {
        let topic = &partition.topic.name;
        let policy = image.effective_config(topic, "cleanup.policy");
        if policy.is_some_and(|policy| policy.contains("compact")) {
            continue;
        }
        let name = format!("{topic}-{}", partition.partition.0);
        let brokers = cluster.brokers.iter();
        let replicas: Vec<(&str, Batches)> = brokers
            .filter(|broker| partition.state.isr.iter().any(|id| id.0 == broker.id))
            .filter_map(|broker| Some((broker.name(), read_batches(broker.log_disk()?, &name))))
            .collect();
        for ((first, ours), (second, theirs)) in replicas.iter().zip(replicas.iter().skip(1)) {
            compared += compare_pair(ours, theirs, writes).map_err(|offset| {
                let detail = format!("{name} differs at offset {offset} on {first} and {second}");
                Violation::new("P-ACKED equal-replicas", detail)
            })?;
        }
    }
    Ok(compared)
}

/// Returns the log start offset that the replica has persisted.
fn read_log_start(disk: &NodeDisk, partition: &str) -> Option<i64> {
    let file = disk.read(&logs_of(disk, partition).join("log-start-offset-checkpoint"))?;
    let (topic, index) = partition.rsplit_once('-')?;
    let prefix = format!("{topic} {index} ");
    let mut lines = str::from_utf8(&file).ok()?.lines();
    lines.find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Reads the batches from the log start offset on. Earlier ones may differ between replicas, because
/// a leader cannot compare the epochs of records that it has deleted.
pub(crate) fn read_batches(disk: &NodeDisk, partition: &str) -> Batches {
    let log_start = read_log_start(disk, partition).unwrap_or(0);
    let mut batches = Batches::new();
    for path in segments(disk, partition) {
        let file = disk.read(&path).unwrap_or_default();
        let mut rest = file.as_slice();
        // The batches end at the end of the file or at its preallocated zeros.
        while let Ok(header) = BatchHeader::parse(rest)
            && let Some((bytes, after)) = rest.split_at_checked(header.total_bytes())
        {
            let batch = Batch {
                leader_epoch: header.leader_epoch,
                bytes: bytes.to_vec(),
            };
            if header.last_offset().0 >= log_start {
                batches.insert(header.base_offset.0, batch);
            }
            rest = after;
        }
    }
    batches
}

/// Returns the number of equal batches, or the offset of the first difference. Retention may have
/// deleted more of one replica than of the other.
fn compare_pair(ours: &Batches, theirs: &Batches, writes: Writes) -> Result<usize, i64> {
    let (Some(our_start), Some(their_start)) = (ours.keys().next(), theirs.keys().next()) else {
        return Ok(0);
    };
    // Logs that have a batch of the same leader at one offset are equal up to that batch.
    let has_same_epoch = |(offset, batch): &(&i64, &Batch)| {
        let other = theirs.get(*offset);
        other.is_some_and(|other| other.leader_epoch == batch.leader_epoch)
    };
    let end = match writes {
        Writes::Ongoing => ours.iter().rfind(has_same_epoch).map_or(-1, |last| *last.0),
        Writes::Finished => i64::MAX,
    };
    let range = *our_start.max(their_start)..=end;
    let offsets = ours.keys().chain(theirs.keys()).copied();
    let differences = offsets.filter(|at| range.contains(at) && ours.get(at) != theirs.get(at));
    match differences.min() {
        Some(offset) => Err(offset),
        None => Ok(ours.keys().filter(|at| range.contains(*at)).count()),
    }
}

/// Returns the `logs` directory that has the partition's log.
fn logs_of(disk: &NodeDisk, partition: &str) -> PathBuf {
    let [first, second] = LOG_DIRS.map(|it| Path::new(it).join("logs"));
    if disk.mount().list(&second.join(partition)).is_ok() {
        second
    } else {
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a log from the offset, the leader epoch and the only byte of each batch.
    fn log(batches: &[(i64, i32, u8)]) -> Batches {
        let batch = |&(offset, epoch, byte): &(i64, i32, u8)| {
            let (leader_epoch, bytes) = (Some(LeaderEpoch(epoch)), vec![byte]);
            (
                offset,
                Batch {
                    leader_epoch,
                    bytes,
                },
            )
        };
        batches.iter().map(batch).collect()
    }

    #[test]
    fn divergent_tail_is_allowed_only_while_writes_continue() {
        let leader = log(&[(0, 1, 7), (1, 1, 8), (2, 2, 9)]);
        let follower = log(&[(1, 1, 8), (2, 1, 5)]);
        assert_eq!(compare_pair(&leader, &follower, Writes::Ongoing), Ok(1));
        assert_eq!(compare_pair(&leader, &follower, Writes::Finished), Err(2));
    }

    #[test]
    fn difference_before_a_common_batch_is_always_reported() {
        let leader = log(&[(0, 2, 7), (1, 2, 8)]);
        let follower = log(&[(0, 1, 6), (1, 2, 8)]);
        assert_eq!(compare_pair(&leader, &follower, Writes::Ongoing), Err(0));
    }
}
