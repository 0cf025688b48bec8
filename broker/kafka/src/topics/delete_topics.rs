//! `DeleteTopics` (20): deletes topics by name or, from version 6, by id. Each topic succeeds or fails by
//! itself, and a topic that the request lists more than once is not deleted.

use trimaran_broker_ops::OpError;
use trimaran_broker_ops::topics::TopicIdentifier;
use trimaran_kafka_wire::topics::delete_topics::{
    DeleteTopicsRequest, DeleteTopicsResponse, ResponseTopic,
};
use trimaran_types::{KafkaError, TopicId};

use crate::error::error_fields;
use crate::{Context, Request, ResponseError};

/// The first version whose clients know `TOPIC_DELETION_DISABLED`.
const DELETION_DISABLED_FROM: i16 = 3;

/// The first version whose clients know `THROTTLING_QUOTA_EXCEEDED`.
const THROTTLING_ERROR_FROM: i16 = 5;

pub(super) async fn handle(
    context: &Context,
    mut request: Request<DeleteTopicsRequest>,
) -> DeleteTopicsResponse {
    request.context.is_quota_strict = request.version >= THROTTLING_ERROR_FROM;
    let (version, topics) = (request.version, requested_topics(request.body));
    let results = match context
        .ops
        .topics
        .delete_topics(&request.context, &topics)
        .await
    {
        Ok(results) => results,
        Err(error) => topics
            .into_iter()
            .map(|topic| (topic, Err(error.clone())))
            .collect(),
    };
    let responses = results.into_iter().map(|(topic, result)| {
        let result = result.map_err(|error| to_response_error(error, version));
        let (error_code, error_message) = error_fields(&result);
        ResponseTopic {
            name: topic.name,
            topic_id: topic.id.map(|id| id.as_uuid()).unwrap_or_default(),
            error_code,
            error_message,
        }
    });
    DeleteTopicsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

/// Each version has only one of the two lists, and the other is empty.
fn requested_topics(body: DeleteTopicsRequest) -> Vec<TopicIdentifier> {
    let by_name = body.topic_names.into_iter().map(|name| TopicIdentifier {
        name: Some(name),
        id: None,
    });
    let by_name_or_id = body.topics.into_iter().map(|topic| TopicIdentifier {
        name: topic.name,
        id: (!topic.topic_id.is_nil()).then_some(TopicId::from_uuid(topic.topic_id)),
    });
    by_name.chain(by_name_or_id).collect()
}

fn to_response_error(error: OpError, version: i16) -> ResponseError {
    let code = match error.code {
        KafkaError::TopicDeletionDisabled if version < DELETION_DISABLED_FROM => {
            KafkaError::InvalidRequest
        }
        KafkaError::TopicDeletionDisabled => KafkaError::TopicDeletionDisabled,
        _ => return error.into(),
    };
    let message = "topic deletion is disabled: this broker has delete.topic.enable=false";
    ResponseError::new(code, message)
}
