//! `Heartbeat` (12): keeps a classic member's session alive and reports whether the member must
//! rejoin.

use trimaran_types::KafkaError;

use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::group_sender::Sender;
use crate::kafka::{Context, HandlerResult, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let sender = Sender::read(&mut request.body, request.version >= 3)?;
    request.body.tags()?;
    let result = process_heartbeat(context, &sender).await;
    if request.version >= 1 {
        reply.i32(0);
    }
    reply.i16(error_code(&result));
    reply.tags();
    Ok(())
}

async fn process_heartbeat(context: &Context, sender: &Sender) -> Result<(), KafkaError> {
    let (group, coordinator_handle) = local_coordinator(context, &sender.group)?;
    let sender = sender.to_classic_sender(group);
    let result = coordinator_handle.call(move |shard| shard.classic_heartbeat(&sender));
    result.await.map_err(|error| error.to_member_error())
}
