//! `OffsetDelete` (47): deletes a group's committed offsets, except for topics to which the group
//! subscribes.

use trimaran_types::TopicPartition;

use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::partition_offsets::{PartitionErrors, RequestedPartitions};
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let body = &mut request.body;
    let group = body.string()?;
    let topics = body.array(|body| {
        let read_index = |body: &mut Reader| Ok((body.i32()?, ()));
        Ok((body.string()?, body.array(read_index)?))
    })?;
    let image = context.ops.image();
    let partitions = RequestedPartitions::new(&topics, &image);
    let errors = delete(context, &group, partitions.existing()).await;
    reply.i16(error_code(&errors));
    reply.i32(0);
    if errors.is_ok() {
        partitions.write_results(reply, &errors);
    } else {
        // A group-level error is followed by an empty topics array.
        reply.i32(0);
    }
    Ok(())
}

async fn delete(
    context: &Context,
    group: &str,
    partitions: Vec<(TopicPartition, ())>,
) -> PartitionErrors {
    let (group, coordinator_handle) = local_coordinator(context, group)?;
    let partitions: Vec<_> = partitions
        .into_iter()
        .map(|(partition, ())| partition)
        .collect();
    let rejected =
        coordinator_handle.call(move |shard| shard.delete_partition_offsets(&group, &partitions));
    rejected.await.map_err(|error| error.to_admin_error())
}
