//! `UnregisterBroker` (64): permanently removes a broker's registration from the cluster.

use trimaran_api::controller::RemoveBrokerRequest;
use trimaran_types::{BrokerId, KafkaError};

use crate::kafka::{
    Context, HandlerResult, Request, ResponseError, Writer, error_code_and_message,
};
use crate::rest::remove_broker;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let broker = request.body.i32()?;
    request.body.tags()?;
    let removed = remove(context, broker).await;
    let (code, message) = error_code_and_message(&removed);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    reply.tags();
    Ok(())
}

async fn remove(context: &Context, broker: i32) -> Result<(), ResponseError> {
    let broker_id = u32::try_from(broker).map(BrokerId).map_err(|_| {
        let message = format!("broker {broker} is not registered");
        ResponseError::new(KafkaError::BrokerIdNotRegistered, message)
    })?;
    remove_broker(&context.ops, &RemoveBrokerRequest { broker_id }).await?;
    Ok(())
}
