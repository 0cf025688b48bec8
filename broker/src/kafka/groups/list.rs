//! `ListGroups` (16): the groups that this broker coordinates. Tools ask every broker.

use futures_util::future::join_all;
use trimaran_coordinator::{GroupDescription, GroupKind};
use trimaran_types::KafkaError;

use crate::groups::CoordinationError;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code};

/// Groups in these states, and of these kinds; an empty list takes all.
struct Wanted {
    states: Vec<String>,
    kinds: Vec<String>,
}

impl Wanted {
    fn read(body: &mut Reader, version: i16) -> Result<Self, Malformed> {
        let mut words = |from: i16| {
            if version >= from {
                body.array(Reader::string)
            } else {
                Ok(Vec::new())
            }
        };
        let wanted = Self {
            states: words(4)?,
            kinds: words(5)?,
        };
        Ok(wanted)
    }

    fn includes(&self, group: &GroupDescription) -> bool {
        // Kafka trims the states, but not the types.
        let is_state = |it: &String| it.trim().eq_ignore_ascii_case(group.state.as_str());
        let is_kind = |it: &String| it.eq_ignore_ascii_case(kind(group));
        (self.states.is_empty() || self.states.iter().any(is_state))
            && (self.kinds.is_empty() || self.kinds.iter().any(is_kind))
    }
}

const fn kind(group: &GroupDescription) -> &'static str {
    match group.kind {
        GroupKind::Consumer => "consumer",
        GroupKind::Classic | GroupKind::Simple => "classic",
    }
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let wanted = request.read(Wanted::read)?;
    let version = request.version;
    let groups = all(context).await;
    if version >= 1 {
        reply.i32(0);
    }
    reply.i16(code(&groups));
    let groups = groups
        .iter()
        .flatten()
        .filter(|group| wanted.includes(group));
    reply.structs(groups.collect::<Vec<_>>(), |reply, group| {
        reply.string(group.group.as_str());
        reply.string(&group.protocol_type);
        if version >= 4 {
            reply.string(group.state.as_str());
        }
        if version >= 5 {
            reply.string(kind(group));
        }
    });
    reply.tags();
    Ok(())
}

async fn all(context: &Context) -> Result<Vec<GroupDescription>, KafkaError> {
    let handles = context.service.groups().all_here();
    let groups = handles
        .iter()
        .map(|handle| handle.call(|shard| Ok(shard.all_groups())));
    let mut all = Vec::new();
    for groups in join_all(groups).await {
        match groups {
            Ok(groups) => all.extend(groups),
            // Another broker has them now.
            Err(CoordinationError::NotCoordinator) => {}
            Err(_) => return Err(KafkaError::CoordinatorLoadInProgress),
        }
    }
    Ok(all)
}
