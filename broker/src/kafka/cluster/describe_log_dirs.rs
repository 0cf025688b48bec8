//! `DescribeLogDirs` (35): returns this broker's log directories and the size of each replica
//! (KIP-113).

use std::collections::{BTreeMap, HashSet};

use trimaran_data_plane::replicas::{LogDirContent, ReplicaInDir};
use trimaran_metadata::MetadataImage;
use trimaran_types::KafkaError;

use crate::kafka::partitions::{PerTopic, wire_partition_index};
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer};

/// A set of partitions, identified by topic name and partition index.
type PartitionSet<'a> = HashSet<(&'a str, i32)>;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let requested = body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    body.tags()?;
    let requested = requested.as_ref().map(partition_set);
    let image = context.ops.image();
    let dirs = context.ops.router().local().log_dirs();
    reply.i32(0);
    if version >= 3 {
        reply.i16(0);
    }
    reply.structs(&dirs, |reply, dir| {
        write_log_dir(
            reply,
            version,
            dir,
            &replicas_by_topic(&image, dir, requested.as_ref()),
        );
    });
    reply.tags();
    Ok(())
}

/// Builds a set for fast lookups, because a request can list thousands of partitions.
fn partition_set(topics: &PerTopic<i32>) -> PartitionSet<'_> {
    let mut partitions = PartitionSet::new();
    for (topic, numbers) in topics {
        partitions.extend(numbers.iter().map(|number| (topic.as_str(), *number)));
    }
    partitions
}

/// Groups the replicas in a directory by topic name. If `requested` is set, includes only those
/// partitions.
fn replicas_by_topic<'a>(
    image: &'a MetadataImage,
    dir: &'a LogDirContent,
    requested: Option<&PartitionSet<'_>>,
) -> BTreeMap<&'a str, Vec<&'a ReplicaInDir>> {
    let is_requested = |name: &str, replica: &ReplicaInDir| {
        let number = wire_partition_index(replica.partition.partition);
        requested.is_none_or(|requested| requested.contains(&(name, number)))
    };
    let mut topics: BTreeMap<&str, Vec<&ReplicaInDir>> = BTreeMap::new();
    for replica in dir.replicas.iter().filter(|_| !dir.has_failed) {
        let topic = image.topics.get(replica.partition.topic_id);
        let name = topic.map(|topic| topic.name.as_str());
        if let Some(name) = name.filter(|name| is_requested(name, replica)) {
            topics.entry(name).or_default().push(replica);
        }
    }
    topics
}

fn write_log_dir(
    reply: &mut Writer,
    version: i16,
    dir: &LogDirContent,
    topics: &BTreeMap<&str, Vec<&ReplicaInDir>>,
) {
    let size = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let failure = dir.has_failed.then_some(KafkaError::KafkaStorageError);
    reply.i16(failure.map_or(0, KafkaError::code));
    let path = std::path::absolute(&dir.path);
    reply.string(&path.as_ref().unwrap_or(&dir.path).to_string_lossy());
    reply.structs(topics, |reply, (name, replicas)| {
        reply.string(name);
        reply.structs(replicas, |reply, replica| {
            reply.i32(wire_partition_index(replica.partition.partition));
            reply.i64(size(replica.bytes));
            reply.i64(size(replica.lag));
            // `is_future_key`: no replica is being moved between directories.
            reply.bool(false);
        });
    });
    if version >= 4 {
        let space = dir.space.filter(|_| !dir.has_failed);
        reply.i64(space.map_or(-1, |(total, _)| size(total)));
        reply.i64(space.map_or(-1, |(_, free)| size(free)));
    }
}
