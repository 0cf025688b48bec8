//! `trimaran topic delete-records`: advances a partition's log start offset.

use clap::Args;
use reqwest::Method;
use trimaran_api::rest::{TruncateBody, TruncationData};
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use crate::connection::Connection;
use crate::failure::{Failure, Result};

/// Arguments of `trimaran topic delete-records`.
#[derive(Debug, Args)]
pub(crate) struct DeleteRecordsArguments {
    /// The topic.
    pub(crate) topic: TopicName,
    /// The partition.
    #[arg(long, short, value_name = "P")]
    partition: u32,
    /// The first offset to keep, or 'latest' to delete all committed records.
    #[arg(long, value_name = "OFFSET", value_parser = parse_before_offset)]
    before: i64,
}

/// Parses an offset for Kafka's DeleteRecords, in which -1 means the high watermark.
fn parse_before_offset(text: &str) -> Result<i64, String> {
    match text.parse() {
        Ok(offset) if offset >= 0 => Ok(offset),
        _ if text == "latest" => Ok(-1),
        _ => Err("expected a non-negative offset or 'latest'".to_owned()),
    }
}

impl DeleteRecordsArguments {
    /// Permanently deletes the records before the offset.
    pub(crate) async fn delete(&self, connection: &Connection) -> Result<TruncationData> {
        let cluster_id = connection.cluster_id().await?;
        let (topic, partition) = (&self.topic, PartitionIndex(self.partition));
        let path =
            format!("v3/clusters/{cluster_id}/topics/{topic}/partitions/{partition}:truncate");
        let body = TruncateBody {
            before_offset: self.before,
            timeout_ms: None,
        };
        let result = connection
            .send_mutation(Method::POST, &path, Some(&body))
            .await;
        result.map_err(with_delete_hint)
    }
}

/// Replaces the default hint for an out-of-range offset, which is meant for consumers.
fn with_delete_hint(failure: Failure) -> Failure {
    if failure.has_kafka_error(KafkaError::OffsetOutOfRange) {
        failure.try_next("--before latest   (deletes all committed records)")
    } else {
        failure
    }
}

/// Formats the result as human-readable text.
pub(crate) fn format_result(truncation: &TruncationData) -> String {
    format!(
        "{}-{} starts at offset {} now",
        truncation.topic_name, truncation.partition_id, truncation.log_start_offset
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_out_of_range_suggests_before_latest() {
        let error = trimaran_api::ApiError::kafka(KafkaError::OffsetOutOfRange, "too far");
        let output = format!("{:?}", with_delete_hint(Failure::from_api_error(&error)));
        assert!(output.contains("--before latest"), "{output}");
        assert!(!output.contains("--from"), "{output}");
    }

    #[test]
    fn before_accepts_a_non_negative_offset_or_latest() {
        assert_eq!(
            [parse_before_offset("0"), parse_before_offset("17")],
            [Ok(0), Ok(17)]
        );
        assert_eq!(parse_before_offset("latest"), Ok(-1));
        for invalid in ["-1", "x", "", "earliest"] {
            assert!(parse_before_offset(invalid).is_err(), "{invalid}");
        }
    }
}
