//! [`PartitionReader`]: reads one partition from a given offset with stateless long polls.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::HeaderMap;
use serde_json::Value;
use trimaran_api::client::CallError;
use trimaran_api::headers::{LEADER_EPOCH, NEXT_OFFSET, TOPIC_ID};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{FetchedRecord, OffsetsAtTimeV2, OffsetsOfEpochV2, OffsetsV2};
use trimaran_types::{
    KafkaError, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName,
};

use crate::connection::{Connection, RequestError};
use crate::failure::{Failure, Result};

/// The media type that encodes keys and values as base64, so that any bytes can be read.
pub(crate) const BINARY: &str = "application/vnd.kafka.binary.v2+json";

/// Maximum bytes requested per read. A larger record is still returned whole.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// A record with its key, value and headers decoded to raw bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadRecord {
    pub(crate) partition: PartitionIndex,
    pub(crate) offset: Offset,
    pub(crate) timestamp: Timestamp,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Fetches the start and end offsets of a partition for this isolation level.
pub(crate) async fn offsets(
    connection: &Connection,
    topic: &TopicName,
    partition: PartitionIndex,
    isolation: Isolation,
) -> Result<OffsetsV2> {
    let path = format!("topics/{topic}/partitions/{partition}/offsets");
    connection.get(&path, &isolation_query(isolation)).await
}

fn isolation_query(isolation: Isolation) -> Vec<(&'static str, String)> {
    vec![("isolation_level", isolation.as_str().to_owned())]
}

/// Fetches the start and end offsets of a partition, and the first record at or after `time`.
pub(crate) async fn offsets_at_time(
    connection: &Connection,
    topic: &TopicName,
    partition: PartitionIndex,
    isolation: Isolation,
    time: Timestamp,
) -> Result<OffsetsAtTimeV2> {
    let path = format!("topics/{topic}/partitions/{partition}/offsets");
    let mut query = isolation_query(isolation);
    query.push(("timestamp", time.0.to_string()));
    connection.get(&path, &query).await
}

/// Fetches the start and end offsets of a partition, and the end of `epoch` if the broker can tell.
pub(crate) async fn offsets_of_epoch(
    connection: &Connection,
    topic: &TopicName,
    partition: PartitionIndex,
    epoch: Option<LeaderEpoch>,
) -> Result<OffsetsOfEpochV2> {
    let path = format!("topics/{topic}/partitions/{partition}/offsets");
    let query = Vec::from_iter(epoch.map(|epoch| ("leader_epoch", epoch.to_string())));
    connection.get(&path, &query).await
}

/// Reads one partition and tracks the position in it.
#[derive(Debug)]
pub(crate) struct PartitionReader<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    partition: PartitionIndex,
    next_offset: Offset,
    isolation: Isolation,
    leader_epoch: Option<LeaderEpoch>,
    topic_id: Option<TopicId>,
}

impl<'a> PartitionReader<'a> {
    /// Creates a reader that starts at `next_offset`.
    pub(crate) fn new(
        connection: &'a Connection,
        topic: &'a TopicName,
        partition: PartitionIndex,
        next_offset: Offset,
    ) -> Self {
        Self {
            connection,
            topic,
            partition,
            next_offset,
            isolation: Isolation::ReadUncommitted,
            leader_epoch: None,
            topic_id: None,
        }
    }

    /// Sets the isolation level.
    pub(crate) fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation, ..self }
    }

    /// Returns the next offset to read.
    pub(crate) fn position(&self) -> Offset {
        self.next_offset
    }

    /// Returns the epoch of the leader that served the last read. Brokers of earlier releases do not report it.
    pub(crate) fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.leader_epoch
    }

    /// Returns the id of the topic of the last read. Brokers of earlier releases do not report it.
    pub(crate) fn topic_id(&self) -> Option<TopicId> {
        self.topic_id
    }

    /// Returns the next records, or none if none arrive within `wait`.
    pub(crate) async fn read(&mut self, wait: Duration) -> Result<Vec<ReadRecord>> {
        let path = format!(
            "topics/{}/partitions/{}/records",
            self.topic, self.partition
        );
        let mut query = isolation_query(self.isolation);
        query.extend([
            ("offset", self.next_offset.to_string()),
            ("timeout", wait.as_millis().to_string()),
            ("max_bytes", READ_BYTES_MAX.to_string()),
        ]);
        let response = self
            .connection
            .read_undecoded(&path, &query, wait, Some(BINARY))
            .await
            .and_then(|response| Ok((response.json()?, response.headers)));
        let (records, response_headers): (Vec<FetchedRecord>, HeaderMap) =
            response.map_err(|error| self.to_failure(&error))?;
        let records: Vec<ReadRecord> = records.into_iter().map(decode).collect::<Result<_>>()?;
        for record in &records {
            if record.offset < self.next_offset || record.partition != self.partition {
                return Err(Failure::failed(format!(
                    "requested {}-{} from offset {} but received offset {} of partition {}",
                    self.topic, self.partition, self.next_offset, record.offset, record.partition
                )));
            }
            self.next_offset = record.offset.next();
        }
        // Transaction markers and aborted records occupy offsets but are not returned, so skip past
        // them.
        let reported_offset = response_headers
            .get(NEXT_OFFSET)
            .and_then(|header| header.to_str().ok()?.parse().ok());
        self.next_offset = reported_offset.map_or(self.next_offset, |reported_offset| {
            self.next_offset.max(Offset(reported_offset))
        });
        let epoch = response_headers.get(LEADER_EPOCH);
        self.leader_epoch =
            epoch.and_then(|header| header.to_str().ok()?.parse().ok().map(LeaderEpoch));
        self.topic_id = response_headers
            .get(TOPIC_ID)
            .and_then(|header| header.to_str().ok()?.parse().ok());
        Ok(records)
    }

    fn to_failure(&self, error: &RequestError) -> Failure {
        let failure = Failure::from_read_error(error);
        match &error.cause {
            CallError::Refused(api_error)
                if api_error.body.kafka_error == Some(KafkaError::OffsetOutOfRange) =>
            {
                failure.try_next(format!(
                    "trimaran consume {} --partition {} --from earliest",
                    self.topic, self.partition
                ))
            }
            _ => failure,
        }
    }
}

/// Decodes the base64 key, value and headers of a record.
pub(crate) fn decode(record: FetchedRecord) -> Result<ReadRecord> {
    let bytes = |field: &str, value: Option<Value>| match value {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => STANDARD.decode(text).map(Some).map_err(|error| {
            Failure::failed(format!(
                "the {field} at offset {} is not valid base64: {error}",
                record.offset
            ))
        }),
        Some(other) => Err(Failure::failed(format!(
            "the {field} at offset {} is not a base64 string: {other}",
            record.offset
        ))),
    };
    let headers = record.headers.into_iter().map(|header| {
        let value = header.value.map(Value::String);
        Ok((header.key, bytes("value of a header", value)?))
    });
    Ok(ReadRecord {
        headers: headers.collect::<Result<_>>()?,
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: bytes("key", record.key)?,
        value: bytes("value", record.value)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetched(key: Value, value: Value) -> FetchedRecord {
        serde_json::from_value(serde_json::json!({
            "topic": "t", "partition": 1, "offset": 7, "timestamp": 5, "key": key, "value": value,
        }))
        .unwrap()
    }

    #[test]
    fn null_is_not_empty() {
        let record = decode(fetched(Value::Null, "".into())).unwrap();
        assert_eq!((record.key, record.value), (None, Some(Vec::new())));
        let record = decode(fetched("AP8=".into(), Value::Null)).unwrap();
        assert_eq!((record.key, record.value), (Some(vec![0, 255]), None));
    }

    #[test]
    fn header_order_is_preserved() {
        let mut record = fetched(Value::Null, Value::Null);
        record.headers = serde_json::from_str(
            r#"[{"key":"b","value":"AP8="},{"key":"a","value":null},{"key":"b","value":""}]"#,
        )
        .unwrap();
        let expected = [("b", Some(vec![0, 255])), ("a", None), ("b", Some(vec![]))];
        let expected = expected.map(|(name, value)| (name.to_owned(), value));
        assert_eq!(decode(record).unwrap().headers, expected);
    }

    #[test]
    fn invalid_base64_is_rejected() {
        for value in [Value::from("%"), Value::from(1)] {
            let failure = decode(fetched(Value::Null, value)).unwrap_err();
            assert!(
                failure.message().contains("value at offset 7"),
                "{failure:?}"
            );
        }
    }
}
