//! `SyncGroup` (14): what a member is to read, once the leader has said it.

use trimaran_coordinator::{ClassicSync, MemberId, Synced, WaiterId};
use trimaran_types::KafkaError;

use super::coordinator;
use super::sender::Sender;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Unanswered, Writer, code};

/// The first version that must state the protocol type and name (KIP-559).
const PROTOCOL_FROM: i16 = 5;

struct Sync {
    sender: Sender,
    protocol_type: Option<String>,
    protocol: Option<String>,
    /// From the leader: a member, and what it is to read.
    assignments: Vec<(String, Vec<u8>)>,
}

fn read(body: &mut Reader, version: i16) -> Result<Sync, Malformed> {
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
    Ok(Sync {
        sender,
        protocol_type,
        protocol,
        assignments,
    })
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let asked = request.read(read)?;
    let version = request.version;
    let syncing = context.peer.while_open(sync(context, version, asked));
    let synced = syncing.await.ok_or(Unanswered::NotWanted)?;
    let told = synced.as_ref().ok();
    if version >= 1 {
        reply.i32(0);
    }
    reply.i16(code(&synced));
    if version >= PROTOCOL_FROM {
        reply.nullable_string(told.map(|synced| synced.protocol_type.as_str()));
        reply.nullable_string(told.map(|synced| synced.protocol.as_str()));
    }
    let assignment = told.map(|synced| synced.assignment.clone());
    reply.bytes(assignment.unwrap_or_default().into());
    reply.tags();
    Ok(())
}

async fn sync(context: &Context, version: i16, asked: Sync) -> Result<Synced, KafkaError> {
    if version >= PROTOCOL_FROM && (asked.protocol_type.is_none() || asked.protocol.is_none()) {
        return Err(KafkaError::InconsistentGroupProtocol);
    }
    let (group, handle) = coordinator(context, &asked.sender.group)?;
    // Whoever is no member gets nothing.
    let known =
        |(member, assignment): (String, _)| Some((MemberId::new(&member).ok()?, assignment));
    let sync = ClassicSync {
        sender: asked.sender.of(group),
        protocol_type: asked.protocol_type,
        protocol: asked.protocol,
        assignments: asked.assignments.into_iter().filter_map(known).collect(),
        waiter: WaiterId(0),
    };
    let synced = handle.sync(sync).await;
    synced.map_err(|error| error.for_members())
}
