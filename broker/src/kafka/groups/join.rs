//! `JoinGroup` (11): answered when all members have joined, or the slowest had its time.

use trimaran_coordinator::{ClassicJoin, GroupError, Joined, MemberId, WaiterId};
use trimaran_types::KafkaError;

use super::sender::instance;
use super::{CLIENT_ID_BYTES_MAX, client, coordinator};
use crate::groups::CoordinationError;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Unanswered, Writer, code};

/// The first version whose clients come back with the id that they are given (KIP-394).
const ID_FIRST_FROM: i16 = 4;
/// The first version whose clients may lead and leave the assignment as it is (KIP-814).
const SKIPS_ASSIGNMENT_FROM: i16 = 9;

struct Join {
    group: String,
    session_timeout_ms: i32,
    rebalance_timeout_ms: i32,
    member: String,
    instance: Option<String>,
    protocol_type: String,
    protocols: Vec<(String, Vec<u8>)>,
}

fn read(body: &mut Reader, version: i16) -> Result<Join, Malformed> {
    let group = body.string()?;
    let session_timeout_ms = body.i32()?;
    let rebalance_timeout_ms = if version >= 1 {
        body.i32()?
    } else {
        session_timeout_ms
    };
    let join = Join {
        group,
        session_timeout_ms,
        rebalance_timeout_ms,
        member: body.string()?,
        instance: if version >= 5 {
            body.nullable_string()?
        } else {
            None
        },
        protocol_type: body.string()?,
        protocols: body.structs(|body| {
            let name = body.string()?;
            Ok((name, body.nullable_bytes()?.unwrap_or_default().to_vec()))
        })?,
    };
    if version >= 8 {
        let _reason = body.nullable_string()?;
    }
    Ok(join)
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let asked = request.read(read)?;
    let mut member = asked.member.clone();
    // Who has closed the connection is not waited with. Its session ends, or it comes again.
    let joining = context.peer.while_open(join(context, &request, asked));
    let joined = joining.await.ok_or(Unanswered::NotWanted)?;
    let joined = joined.map_err(|refused| {
        if let Some(given) = refused.given {
            member = given.to_string();
        } else if refused.error == KafkaError::NotCoordinator {
            // Kafka does not echo the member id with this error.
            member.clear();
        }
        refused.error
    });
    write(reply, request.version, &member, &joined);
    Ok(())
}

/// Why a member is not in.
struct Refused {
    error: KafkaError,
    /// The id to come back with.
    given: Option<MemberId>,
}

impl From<KafkaError> for Refused {
    fn from(error: KafkaError) -> Self {
        Self { error, given: None }
    }
}

impl From<CoordinationError> for Refused {
    fn from(error: CoordinationError) -> Self {
        Self {
            error: error.for_members(),
            given: match error {
                CoordinationError::Group(GroupError::MemberIdRequired { member }) => Some(member),
                _ => None,
            },
        }
    }
}

async fn join(context: &Context, request: &Request, asked: Join) -> Result<Joined, Refused> {
    let (group, handle) = coordinator(context, &asked.group)?;
    let client = client(context, request);
    let ms = |ms| u32::try_from(ms).unwrap_or_default();
    let prefix = asked.instance.as_ref().unwrap_or(&client.id);
    let prefix = &prefix[..prefix.floor_char_boundary(CLIENT_ID_BYTES_MAX)];
    let fresh_member = format!("{prefix}-{}", uuid::Uuid::new_v4());
    let member = Some(asked.member.as_str()).filter(|member| !member.is_empty());
    let id = |text: &str| MemberId::new(text).map_err(|_| KafkaError::UnknownMemberId);
    let join = ClassicJoin {
        group,
        member: member.map(id).transpose()?,
        fresh_member: id(&fresh_member)?,
        must_know_its_id: request.version >= ID_FIRST_FROM,
        may_skip_assignment: request.version >= SKIPS_ASSIGNMENT_FROM,
        instance: instance(asked.instance.as_deref())?,
        client,
        protocol_type: asked.protocol_type,
        protocols: asked.protocols,
        session_timeout_ms: ms(asked.session_timeout_ms),
        rebalance_timeout_ms: ms(asked.rebalance_timeout_ms),
        waiter: WaiterId(0),
    };
    Ok(handle.join(join).await?)
}

fn write(reply: &mut Writer, version: i16, member: &str, joined: &Result<Joined, KafkaError>) {
    let told = joined.as_ref().ok();
    if version >= 2 {
        reply.i32(0);
    }
    reply.i16(code(joined));
    reply.i32(told.map_or(-1, |joined| joined.generation));
    let protocol = told.map(|joined| joined.protocol.as_str());
    if version >= 7 {
        reply.nullable_string(told.map(|joined| joined.protocol_type.as_str()));
        reply.nullable_string(protocol);
    } else {
        reply.string(protocol.unwrap_or_default());
    }
    reply.string(told.map_or("", |joined| joined.leader.as_str()));
    if version >= SKIPS_ASSIGNMENT_FROM {
        reply.bool(told.is_some_and(|joined| joined.skips_assignment));
    }
    reply.string(told.map_or(member, |joined| joined.member.as_str()));
    let members = told.map_or(&[][..], |joined| &joined.members);
    reply.structs(members, |reply, (member, instance, wish)| {
        reply.string(member.as_str());
        if version >= 5 {
            reply.nullable_string(instance.as_ref().map(|instance| instance.as_str()));
        }
        reply.bytes(wish.clone().into());
    });
    reply.tags();
}
