//! `LeaveGroup` (13): members go, each by itself; or an operator sends them away.

use trimaran_coordinator::{ClassicLeave, InstanceId, MemberId};
use trimaran_types::KafkaError;

use super::coordinator;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code};

/// The first version in which several members go at once.
const SEVERAL_FROM: i16 = 3;

fn read(body: &mut Reader, version: i16) -> Result<(String, Vec<ClassicLeave>), Malformed> {
    let group = body.string()?;
    let leavers = if version < SEVERAL_FROM {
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

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (group, leavers) = request.read(read)?;
    let version = request.version;
    let results = leave(context, &group, &leavers).await;
    if version >= 1 {
        reply.i32(0);
    }
    match results.as_deref() {
        Ok([only]) if version < SEVERAL_FROM => reply.i16(code(only)),
        _ => reply.i16(code(&results)),
    }
    if version >= SEVERAL_FROM {
        let results = results.unwrap_or_default();
        reply.structs(leavers.iter().zip(&results), |reply, (leaver, result)| {
            reply.string(leaver.member.as_str());
            reply.nullable_string(leaver.instance.as_ref().map(InstanceId::as_str));
            reply.i16(code(result));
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
    let (group, handle) = coordinator(context, group)?;
    let leavers = leavers.to_vec();
    let results = handle.call(move |shard| Ok(shard.classic_leave(&group, &leavers)));
    let results = results.await.map_err(|error| error.for_members())?;
    let results = results.into_iter();
    Ok(results
        .map(|it| it.map_err(|error| error.kafka()))
        .collect())
}
