//! `Heartbeat` (12): a member is alive, and learns whether it has to join again.

use trimaran_types::KafkaError;

use super::coordinator;
use super::sender::Sender;
use crate::kafka::{Answer, Context, Request, Writer, code};

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let sender = Sender::read(&mut request.body, request.version >= 3)?;
    request.body.tags()?;
    let heard = beat(context, &sender).await;
    if request.version >= 1 {
        reply.i32(0);
    }
    reply.i16(code(&heard));
    reply.tags();
    Ok(())
}

async fn beat(context: &Context, sender: &Sender) -> Result<(), KafkaError> {
    let (group, handle) = coordinator(context, &sender.group)?;
    let sender = sender.of(group);
    let heard = handle.call(move |shard| shard.classic_heartbeat(&sender));
    heard.await.map_err(|error| error.for_members())
}
