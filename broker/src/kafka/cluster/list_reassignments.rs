//! `ListPartitionReassignments` (46): lists the reassignments in progress.

use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::PartitionIndex;

use crate::kafka::brokers::write_brokers;
use crate::kafka::partitions::{PerTopic, resolve_partition, wire_partition_index};
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer};

type Reassignments<'a> = Vec<(&'a str, Vec<(PartitionIndex, &'a PartitionState)>)>;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let body = &mut request.body;
    let _timeout_ms = body.i32()?;
    let requested = body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    body.tags()?;
    let image = context.ops.image();
    reply.i32(0);
    reply.i16(0);
    reply.nullable_string(None);
    reply.array(
        active_reassignments(&image, requested.as_ref()),
        |reply, (topic, partitions)| {
            reply.string(topic);
            reply.structs(partitions, |reply, (index, state)| {
                reply.i32(wire_partition_index(index));
                write_brokers(reply, &state.replicas);
                write_brokers(reply, &state.adding_replicas);
                write_brokers(reply, &state.removing_replicas);
            });
            reply.tags();
        },
    );
    reply.tags();
    Ok(())
}

/// Returns the reassignments in progress. If `requested` is set, includes only those partitions.
fn active_reassignments<'a>(
    image: &'a MetadataImage,
    requested: Option<&PerTopic<i32>>,
) -> Reassignments<'a> {
    let mut reassignments: Reassignments<'_> = match requested {
        None => {
            let topics = image.topics.iter();
            topics
                .map(|topic| (topic.name.as_str(), topic.partitions().collect()))
                .collect()
        }
        Some(requested) => {
            let resolved = requested.iter().filter_map(|(topic, partitions)| {
                let partitions = partitions.iter();
                let resolved =
                    partitions.filter_map(|it| resolve_partition(image, topic, *it).ok());
                let resolved: Vec<_> = resolved.collect();
                let name = resolved.first()?.topic.name.as_str();
                let resolved = resolved.into_iter().map(|it| (it.index, it.state));
                Some((name, resolved.collect()))
            });
            resolved.collect()
        }
    };
    for (_, partitions) in &mut reassignments {
        partitions.retain(|(_, state)| state.is_reassigning());
    }
    reassignments.retain(|(_, partitions)| !partitions.is_empty());
    reassignments
}
