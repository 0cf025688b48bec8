//! Parses and validates path parameters: topic names, partition indexes and the cluster id.

use axum::extract::RawPathParams;
use trimaran_api::ApiError;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use crate::ops::Ops;

/// Parses a topic name from a path.
///
/// # Errors
/// Returns 40002 for an illegal topic name, which Kafka also rejects as invalid.
pub(super) fn topic_name(text: &str) -> Result<TopicName, ApiError> {
    TopicName::new(text)
        .map_err(|invalid| ApiError::kafka(KafkaError::InvalidTopicException, invalid.to_string()))
}

/// Parses a partition index from a path.
///
/// # Errors
/// Returns 40402 for a negative number, and 404 for anything else that is not a partition index.
pub(super) fn partition_index(text: &str) -> Result<PartitionIndex, ApiError> {
    text.parse().map(PartitionIndex).map_err(|_| {
        if text.parse::<i32>().is_ok() {
            return ApiError::new(40402, format!("there is no partition {text}"));
        }
        let truncated: String = text.chars().take(64).collect();
        ApiError::new(404, format!("'{truncated}' is not a partition number"))
    })
}

/// Rejects any cluster id other than this cluster's.
pub(super) fn check_cluster(ops: &Ops, text: &str) -> Result<(), ApiError> {
    if text == ops.cluster_id().to_string() {
        return Ok(());
    }
    let truncated: String = text.chars().take(64).collect();
    Err(ApiError::new(
        404,
        format!("Cluster {truncated} cannot be found."),
    ))
}

/// Rejects invalid path parameters before the request is forwarded or handled.
pub(super) fn validate(ops: &Ops, params: &RawPathParams) -> Result<(), ApiError> {
    for (name, text) in params {
        match name {
            "cluster" => check_cluster(ops, text)?,
            "topic" => drop(topic_name(text)?),
            "partition" => drop(partition_index(text)?),
            _ => {}
        }
    }
    Ok(())
}

/// The decoded path parameters, in order.
///
/// This custom extractor exists so that a parameter that is not UTF-8 gets an error in this API's
/// format.
#[derive(Debug)]
pub(super) struct PathParams(Vec<String>);

impl PathParams {
    /// Returns the parameter at `index`, or an empty string if the route has fewer parameters.
    pub(super) fn at(&self, index: usize) -> &str {
        self.0.get(index).map_or("", String::as_str)
    }
}

impl<S: Send + Sync> axum::extract::FromRequestParts<S> for PathParams {
    type Rejection = super::HttpError;

    async fn from_request_parts(
        parts: &mut axum::http::request::Parts,
        state: &S,
    ) -> Result<Self, Self::Rejection> {
        let unreadable = |_| ApiError::new(400, "the path is not valid UTF-8 once decoded");
        let params = RawPathParams::from_request_parts(parts, state)
            .await
            .map_err(unreadable)?;
        Ok(Self(
            params.iter().map(|(_, value)| value.to_owned()).collect(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_parameters_are_distinguished_from_missing_resources() {
        let illegal = topic_name("a b").unwrap_err();
        assert_eq!(
            (illegal.status.as_u16(), illegal.body.error_code),
            (400, 40002)
        );
        assert_eq!(topic_name("a.b").unwrap().as_str(), "a.b");
        assert_eq!(partition_index("7").unwrap(), PartitionIndex(7));
        for (text, code) in [
            ("-1", 40402),
            ("x", 404),
            ("99999999999999999999", 404),
            ("", 404),
        ] {
            let error = partition_index(text).unwrap_err();
            assert_eq!(error.body.error_code, code, "{text}");
        }
    }
}
