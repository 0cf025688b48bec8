//! `SyncGroup` (14): returns a member's assignment once the group leader has submitted it.

use trimaran_coordinator::{ClassicSync, MemberId, Sync, WaiterId};
use trimaran_types::KafkaError;

use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::group_sender::Sender;
use crate::kafka::{
    Context, DecodeError, HandlerResult, NoResponse, Reader, Request, Writer, error_code,
};

/// The first version that must state the protocol type and name (KIP-559).
const PROTOCOL_FROM: i16 = 5;

struct SyncGroupRequest {
    sender: Sender,
    protocol_type: Option<String>,
    protocol: Option<String>,
    /// Each member's id and assignment. Only the group leader sends these.
    assignments: Vec<(String, Vec<u8>)>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<SyncGroupRequest, DecodeError> {
    let sender = Sender::read(body, version >= 3)?;
    let (mut protocol_type, mut protocol) = (None, None);
    if version >= PROTOCOL_FROM {
        protocol_type = body.nullable_string()?;
        protocol = body.nullable_string()?;
    }
    let assignments = body.structs(|body| {
        let member = body.string()?;
        Ok((member, body.nullable_bytes()?.unwrap_or_default().to_vec()))
    })?;
    Ok(SyncGroupRequest {
        sender,
        protocol_type,
        protocol,
        assignments,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let parsed = request.read(read_request)?;
    let version = request.version;
    let syncing = context.peer.while_open(sync(context, version, parsed));
    let synced = syncing.await.ok_or(NoResponse::NotRequested)?;
    let success = synced.as_ref().ok();
    if version >= 1 {
        reply.i32(0);
    }
    reply.i16(error_code(&synced));
    if version >= PROTOCOL_FROM {
        reply.nullable_string(success.map(|synced| synced.protocol_type.as_str()));
        reply.nullable_string(success.map(|synced| synced.protocol.as_str()));
    }
    let assignment = success.map(|synced| synced.assignment.clone());
    reply.bytes(assignment.unwrap_or_default().into());
    reply.tags();
    Ok(())
}

async fn sync(
    context: &Context,
    version: i16,
    parsed: SyncGroupRequest,
) -> Result<Sync, KafkaError> {
    if version >= PROTOCOL_FROM && (parsed.protocol_type.is_none() || parsed.protocol.is_none()) {
        return Err(KafkaError::InconsistentGroupProtocol);
    }
    let (group, coordinator_handle) = local_coordinator(context, &parsed.sender.group)?;
    // Drop assignments with an invalid member id.
    let parse_assignment =
        |(member, assignment): (String, _)| Some((MemberId::new(&member).ok()?, assignment));
    let sync = ClassicSync {
        sender: parsed.sender.to_classic_sender(group),
        protocol_type: parsed.protocol_type,
        protocol: parsed.protocol,
        assignments: parsed
            .assignments
            .into_iter()
            .filter_map(parse_assignment)
            .collect(),
        waiter: WaiterId(0),
    };
    let synced = coordinator_handle.sync(sync).await;
    synced.map_err(|error| error.to_member_error())
}
