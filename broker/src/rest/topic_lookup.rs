//! TRANSITION: topic lookups of handlers that do not call `ops` yet.

use trimaran_api::ApiError;
use trimaran_types::TopicName;

use super::Ops;
use crate::ops::Reason;
pub(super) use crate::ops::topics::ResolvedTopic;

pub(super) const UNKNOWN_TOPIC: u32 = 40403;
pub(super) const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

pub(super) async fn resolve_topic(
    ops: &Ops,
    name: &TopicName,
    code: u32,
) -> Result<ResolvedTopic, ApiError> {
    let resolved = match code {
        UNKNOWN_TOPIC_ON_PRODUCE => ops.resolve_writable_topic(name).await,
        _ => ops.resolve_topic(name).await,
    };
    resolved.map_err(|error| match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(code),
        _ => error.into(),
    })
}

pub(crate) async fn topic_exists(ops: &Ops, name: &TopicName) -> bool {
    ops.resolve_topic(name).await.is_ok()
}
