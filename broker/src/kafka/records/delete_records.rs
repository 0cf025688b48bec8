//! `DeleteRecords` (21): deletes the oldest records of partitions by advancing the log start offset
//! (KIP-107).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_types::{KafkaError, Offset};

use crate::coordinators::runtime::internal_topic_kind;
use crate::kafka::partitions::resolve_partition;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code, to_kafka_error,
};

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// The first offset to keep, by topic and partition. If a request repeats a partition, its last offset counts.
type Deletions = BTreeMap<String, BTreeMap<i32, i64>>;

fn read(body: &mut Reader, _version: i16) -> Result<(Deletions, Duration), DecodeError> {
    let partition = |body: &mut Reader| Ok((body.i32()?, body.i64()?));
    let topics = body.structs(|body| Ok((body.string()?, body.structs(partition)?)))?;
    let mut deletions = Deletions::new();
    for (topic, partitions) in topics.into_iter().filter(|(_, it)| !it.is_empty()) {
        deletions.entry(topic).or_default().extend(partitions);
    }
    let timeout = Duration::from_millis(u64::try_from(body.i32()?).unwrap_or(0));
    Ok((deletions, timeout))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (deletions, timeout) = request.read(read)?;
    let timeout = timeout.min(context.ops.request_timeout());
    let mut pending = Vec::new();
    for (topic, partitions) in &deletions {
        for (partition, before) in partitions {
            pending.push(delete_before(context, topic, *partition, *before, timeout));
        }
    }
    let mut results = join_all(pending).await.into_iter();
    reply.i32(0);
    reply.structs(&deletions, |reply, (topic, partitions)| {
        reply.string(topic);
        reply.structs(partitions.keys(), |reply, partition| {
            let result = results
                .next()
                .unwrap_or(Err(KafkaError::UnknownServerError));
            reply.i32(*partition);
            reply.i64(result.map_or(-1, |log_start| log_start.0));
            reply.i16(error_code(&result));
        });
    });
    reply.tags();
    Ok(())
}

/// Deletes the records before an offset, and returns the new log start offset.
async fn delete_before(
    context: &Context,
    topic: &str,
    partition: i32,
    before: i64,
    timeout: Duration,
) -> Result<Offset, KafkaError> {
    let image = context.ops.image();
    let id = resolve_partition(&image, topic, partition)
        .map_err(|it| it.error)?
        .id();
    if internal_topic_kind(topic).is_some() {
        return Err(KafkaError::InvalidTopicException);
    }
    let local = context.ops.router().local();
    let before = match before {
        HIGH_WATERMARK => {
            let offsets = local.offsets(id, None).await;
            offsets.map_err(|it| to_kafka_error(&it))?.high_watermark
        }
        // The partition rejects this offset as out of range, after it has checked its role and cleanup policy.
        ..0 => Offset(i64::MAX),
        before => Offset(before),
    };
    let deleted = Arc::clone(local).delete_records(id, before, timeout).await;
    deleted.map_err(|error| to_kafka_error(&error))
}
