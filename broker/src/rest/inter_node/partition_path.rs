//! Parses the topic id and partition index in an inter-node path.

use trimaran_api::{ApiError, describe_query_error};
use trimaran_types::{KafkaError, PartitionIndex, TopicIdPartition};

use crate::rest::path_params::PathParams;

/// Returns the partition that the path identifies.
pub(super) fn parse_partition(path: &PathParams) -> Result<TopicIdPartition, ApiError> {
    let topic_id = path.at(0).parse();
    let index = path.at(1).parse().map(PartitionIndex);
    match (topic_id, index) {
        (Ok(topic_id), Ok(partition)) => Ok(TopicIdPartition {
            topic_id,
            partition,
        }),
        _ => Err(ApiError::kafka(
            KafkaError::InvalidRequest,
            "the path must contain a valid topic id and partition index",
        )),
    }
}

/// Converts a failure to parse an inter-node query string into an API error.
pub(super) fn bad_query(error: &axum::extract::rejection::QueryRejection) -> ApiError {
    ApiError::kafka(
        KafkaError::InvalidRequest,
        describe_query_error(&error.body_text()),
    )
}
