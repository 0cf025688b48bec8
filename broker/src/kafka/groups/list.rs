//! `ListGroups` (16): lists the groups that this broker coordinates. Tools query every broker.

use futures_util::future::join_all;
use trimaran_coordinator::{GroupDescription, GroupKind};
use trimaran_types::KafkaError;

use crate::coordinators::groups::CoordinationError;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

/// The group states and types to list. An empty list matches all.
struct GroupFilter {
    states: Vec<String>,
    kinds: Vec<String>,
}

impl GroupFilter {
    fn read(body: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        let mut read_filter = |first_version: i16| {
            if version >= first_version {
                body.array(Reader::string)
            } else {
                Ok(Vec::new())
            }
        };
        let filter = Self {
            states: read_filter(4)?,
            kinds: read_filter(5)?,
        };
        Ok(filter)
    }

    fn includes(&self, group: &GroupDescription) -> bool {
        // Kafka trims the states, but not the types.
        let is_state = |it: &String| it.trim().eq_ignore_ascii_case(group.state.as_str());
        let is_kind = |it: &String| it.eq_ignore_ascii_case(group_type(group));
        (self.states.is_empty() || self.states.iter().any(is_state))
            && (self.kinds.is_empty() || self.kinds.iter().any(is_kind))
    }
}

const fn group_type(group: &GroupDescription) -> &'static str {
    match group.kind {
        GroupKind::Consumer => "consumer",
        GroupKind::Classic | GroupKind::Simple => "classic",
    }
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let filter = request.read(GroupFilter::read)?;
    let version = request.version;
    let groups = local_groups(context).await;
    if version >= 1 {
        reply.i32(0);
    }
    reply.i16(error_code(&groups));
    let groups = groups
        .iter()
        .flatten()
        .filter(|group| filter.includes(group));
    reply.structs(groups.collect::<Vec<_>>(), |reply, group| {
        reply.string(group.group_id.as_str());
        reply.string(&group.protocol_type);
        if version >= 4 {
            reply.string(group.state.as_str());
        }
        if version >= 5 {
            reply.string(group_type(group));
        }
    });
    reply.tags();
    Ok(())
}

async fn local_groups(context: &Context) -> Result<Vec<GroupDescription>, KafkaError> {
    let handles = context.ops.groups().all_local();
    let groups = handles
        .iter()
        .map(|coordinator_handle| coordinator_handle.call(|shard| Ok(shard.all_groups())));
    let mut all = Vec::new();
    for groups in join_all(groups).await {
        match groups {
            Ok(groups) => all.extend(groups),
            // These groups have moved to another broker.
            Err(CoordinationError::NotCoordinator) => {}
            Err(_) => return Err(KafkaError::CoordinatorLoadInProgress),
        }
    }
    Ok(all)
}
