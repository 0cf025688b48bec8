//! `DeleteTopics` (20): deletes topics by name or, from version 6, by id. Each topic succeeds or fails by
//! itself, and a topic that the request lists more than once is not deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_types::{KafkaError, TopicId, TopicName};
use uuid::Uuid;

use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::{Ops, delete_topic};

/// The first version whose clients know `TOPIC_DELETION_DISABLED`.
const DELETION_DISABLED_FROM: i16 = 3;
/// How long a request waits for an unknown topic id, which another broker may have just returned.
const METADATA_TIMEOUT: Duration = Duration::from_millis(500);

/// A topic as the request and the response identify it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TopicRef {
    name: Option<String>,
    id: Option<TopicId>,
}

/// The outcome for one topic.
type TopicResult = (TopicRef, Result<(), ResponseError>);

fn read(body: &mut Reader, version: i16) -> Result<Vec<TopicRef>, DecodeError> {
    let topics = body.array(|body| {
        if version < 6 {
            let name = Some(body.string()?);
            return Ok(TopicRef { name, id: None });
        }
        let (name, id) = (body.nullable_string()?, body.uuid()?);
        body.tags()?;
        let id = (!id.is_nil()).then(|| TopicId::from_uuid(id));
        Ok(TopicRef { name, id })
    })?;
    let _timeout_ms = body.i32()?;
    Ok(topics)
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (topics, version) = (request.read(read)?, request.version);
    let results = if context.ops.topic_defaults().delete_enabled {
        delete_all(&context.ops, topics).await
    } else {
        let message = "topic deletion is disabled: this broker has delete.topic.enable=false";
        let error = ResponseError::new(KafkaError::TopicDeletionDisabled, message);
        let rejected = topics.into_iter().map(|topic| (topic, Err(error.clone())));
        rejected.collect()
    };
    reply.i32(0);
    reply.structs(&results, |reply, (topic, result)| {
        let (mut code, message) = error_code_and_message(result);
        if code == KafkaError::TopicDeletionDisabled.code() && version < DELETION_DISABLED_FROM {
            code = KafkaError::InvalidRequest.code();
        }
        reply.nullable_string(topic.name.as_deref());
        if version >= 6 {
            reply.uuid(topic.id.map_or(Uuid::nil(), |id| id.as_uuid()));
        }
        reply.i16(code);
        if version >= 5 {
            reply.nullable_string(message);
        }
    });
    reply.tags();
    Ok(())
}

async fn delete_all(service: &Ops, topics: Vec<TopicRef>) -> Vec<TopicResult> {
    let mut results = Vec::new();
    let mut reject = |topic, message| {
        results.push((
            topic,
            Err(ResponseError::new(KafkaError::InvalidRequest, message)),
        ));
    };
    let mut counts: BTreeMap<TopicRef, usize> = BTreeMap::new();
    for topic in topics {
        if topic.name.is_some() == topic.id.is_some() {
            reject(topic, "specify either the name or the id of a topic");
        } else {
            *counts.entry(topic).or_default() += 1;
        }
    }
    let ids: BTreeSet<TopicId> = counts.keys().filter_map(|topic| topic.id).collect();
    wait_for_topics(service, &ids).await;
    let mut deletions = BTreeSet::new();
    for (topic, count) in counts {
        if count > 1 {
            reject(topic, "the request lists this topic more than once");
        } else {
            deletions.insert(topic);
        }
    }
    let image = service.image();
    for topic in ids.iter().filter_map(|id| image.topics.get(*id)) {
        let (name, id) = (Some(topic.name.to_string()), Some(topic.topic_id));
        let by_name = TopicRef { name, id: None };
        if deletions.remove(&by_name) {
            deletions.remove(&TopicRef { name: None, id });
            let message = "the request lists this topic both by name and by id";
            reject(TopicRef { id, ..by_name }, message);
        }
    }
    let deletions = deletions.into_iter().map(|topic| async move {
        match delete(service, &topic).await {
            Ok(deleted) => (deleted, Ok(())),
            Err(error) => (topic, Err(error)),
        }
    });
    results.extend(join_all(deletions).await);
    results
}

/// Waits briefly for this broker's metadata to contain all `ids`.
async fn wait_for_topics(service: &Ops, ids: &BTreeSet<TopicId>) {
    let mut images = service.images();
    let known = images.wait_for(|image| ids.iter().all(|id| image.topics.get(*id).is_some()));
    // An id that is still missing is reported as unknown.
    let _ = tokio::time::timeout(METADATA_TIMEOUT, known).await;
}

/// Deletes one topic, and returns both its name and its id.
async fn delete(service: &Ops, topic: &TopicRef) -> Result<TopicRef, ResponseError> {
    let name = match topic.id {
        Some(id) => {
            let image = service.image();
            let name = image.topics.get(id).map(|topic| topic.name.clone());
            let message = format!("no topic has the id {id}");
            name.ok_or_else(|| ResponseError::new(KafkaError::UnknownTopicId, message))?
        }
        None => TopicName::new(topic.name.as_deref().unwrap_or_default()).map_err(|cause| {
            ResponseError::new(KafkaError::UnknownTopicOrPartition, cause.to_string())
        })?,
    };
    let id = delete_topic(service, &name, topic.id).await?;
    Ok(TopicRef {
        name: Some(name.to_string()),
        id: Some(id),
    })
}
