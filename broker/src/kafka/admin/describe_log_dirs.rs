//! `DescribeLogDirs` (35): the log directories of this broker, and how large each replica is (KIP-113).

use std::collections::{BTreeMap, HashSet};

use trimaran_data_plane::replicas::{LogDirContent, ReplicaInDir};
use trimaran_metadata::MetadataImage;
use trimaran_types::KafkaError;

use super::partitions::OfTopics;
use crate::kafka::topics::index_number;
use crate::kafka::{Answer, Context, Reader, Request, Writer};

/// Partitions as clients name them.
type Partitions<'a> = HashSet<(&'a str, i32)>;

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    let wanted = body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    body.tags()?;
    let wanted = wanted.as_ref().map(partitions);
    let image = context.service.image();
    let dirs = context.service.router().local().log_dirs();
    reply.i32(0);
    if version >= 3 {
        reply.i16(0);
    }
    reply.structs(&dirs, |reply, dir| {
        write(reply, version, dir, &by_topic(&image, dir, wanted.as_ref()));
    });
    reply.tags();
    Ok(())
}

/// Each by itself, to be looked up: brokers have thousands, and clients may name them all.
fn partitions(topics: &OfTopics<i32>) -> Partitions<'_> {
    let mut partitions = Partitions::new();
    for (topic, numbers) in topics {
        partitions.extend(numbers.iter().map(|number| (topic.as_str(), *number)));
    }
    partitions
}

/// The replicas in a directory, as clients name them; only those that are wanted, if that is said.
fn by_topic<'a>(
    image: &'a MetadataImage,
    dir: &'a LogDirContent,
    wanted: Option<&Partitions<'_>>,
) -> BTreeMap<&'a str, Vec<&'a ReplicaInDir>> {
    let is_wanted = |name: &str, replica: &ReplicaInDir| {
        let number = index_number(replica.partition.partition);
        wanted.is_none_or(|wanted| wanted.contains(&(name, number)))
    };
    let mut topics: BTreeMap<&str, Vec<&ReplicaInDir>> = BTreeMap::new();
    for replica in dir.replicas.iter().filter(|_| !dir.has_failed) {
        let topic = image.topics.get(replica.partition.topic_id);
        let name = topic.map(|topic| topic.name.as_str());
        if let Some(name) = name.filter(|name| is_wanted(name, replica)) {
            topics.entry(name).or_default().push(replica);
        }
    }
    topics
}

fn write(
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
            reply.i32(index_number(replica.partition.partition));
            reply.i64(size(replica.bytes));
            reply.i64(size(replica.lag));
            // None is on its way to another directory.
            reply.bool(false);
        });
    });
    if version >= 4 {
        let space = dir.space.filter(|_| !dir.has_failed);
        reply.i64(space.map_or(-1, |(total, _)| size(total)));
        reply.i64(space.map_or(-1, |(_, free)| size(free)));
    }
}
