//! `LeaveGroup` (13): removes members from a classic group, at their own or an operator's request.
//! Each member gets its own result.

use trimaran_coordinator::{ClassicLeave, InstanceId, MemberId};
use trimaran_types::KafkaError;

use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

/// The first version that can remove several members in one request.
const FIRST_BATCHED_VERSION: i16 = 3;

fn read_request(
    body: &mut Reader,
    version: i16,
) -> Result<(String, Vec<ClassicLeave>), DecodeError> {
    let group = body.string()?;
    let leavers = if version < FIRST_BATCHED_VERSION {
        vec![ClassicLeave {
            member: MemberId::unchecked(&body.string()?),
            instance: None,
        }]
    } else {
        body.structs(|body| {
            let leaver = ClassicLeave {
                member: MemberId::unchecked(&body.string()?),
                instance: body
                    .nullable_string()?
                    .as_deref()
                    .map(InstanceId::unchecked),
            };
            if version >= 5 {
                let _reason = body.nullable_string()?;
            }
            Ok(leaver)
        })?
    };
    Ok((group, leavers))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (group, leavers) = request.read(read_request)?;
    let version = request.version;
    let results = leave(context, &group, &leavers).await;
    if version >= 1 {
        reply.i32(0);
    }
    match results.as_deref() {
        Ok([only]) if version < FIRST_BATCHED_VERSION => reply.i16(error_code(only)),
        _ => reply.i16(error_code(&results)),
    }
    if version >= FIRST_BATCHED_VERSION {
        let results = results.unwrap_or_default();
        reply.structs(leavers.iter().zip(&results), |reply, (leaver, result)| {
            reply.string(leaver.member.as_str());
            reply.nullable_string(leaver.instance.as_ref().map(InstanceId::as_str));
            reply.i16(error_code(result));
        });
    }
    reply.tags();
    Ok(())
}

/// Returns a result for each member, or an error that concerns the whole group.
async fn leave(
    context: &Context,
    group: &str,
    leavers: &[ClassicLeave],
) -> Result<Vec<Result<(), KafkaError>>, KafkaError> {
    let (group, coordinator_handle) = local_coordinator(context, group)?;
    let leavers = leavers.to_vec();
    let results = coordinator_handle.call(move |shard| Ok(shard.classic_leave(&group, &leavers)));
    let results = results.await.map_err(|error| error.to_member_error())?;
    let results = results.into_iter();
    Ok(results
        .map(|it| it.map_err(|error| error.kafka_error()))
        .collect())
}
