//! `OffsetDelete` (47): forgets how far a group has come, except where it reads.

use trimaran_types::TopicPartition;

use super::coordinator;
use super::named_offsets::{Refusals, RequestedPartitions};
use crate::kafka::{Answer, Context, Reader, Request, Writer, code};

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let body = &mut request.body;
    let group = body.string()?;
    let topics = body.array(|body| {
        let numbers = |body: &mut Reader| Ok((body.i32()?, ()));
        Ok((body.string()?, body.array(numbers)?))
    })?;
    let image = context.service.image();
    let partitions = RequestedPartitions::new(&topics, &image);
    let refusals = delete(context, &group, partitions.existing()).await;
    reply.i16(code(&refusals));
    reply.i32(0);
    if refusals.is_ok() {
        partitions.write_results(reply, &refusals);
    } else {
        // After an error of the whole group, the array of topics is empty.
        reply.i32(0);
    }
    Ok(())
}

async fn delete(context: &Context, group: &str, partitions: Vec<(TopicPartition, ())>) -> Refusals {
    let (group, handle) = coordinator(context, group)?;
    let partitions: Vec<_> = partitions.into_iter().map(|(it, ())| it).collect();
    let rejected = handle.call(move |shard| shard.delete_some_offsets(&group, &partitions));
    rejected.await.map_err(|error| error.for_operators())
}
