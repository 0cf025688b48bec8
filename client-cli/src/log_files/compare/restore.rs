//! Appends the missing records of a log to their partition, in their original order.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};
use trimaran_api::headers::IDEMPOTENCY_KEY;
use trimaran_api::rest::ProduceResponseV2;
use trimaran_types::{Offset, TopicPartition};

use super::comparison::{OffsetRun, State};
use super::source_log::{LocalRecord, ORIGIN_HEADER, SourceLog};
use crate::connection::{Connection, RequestError};
use crate::failure::{Failure, Result};
use crate::partition_reader::BINARY;

/// The size at which a request is sent. A larger record is sent alone.
const REQUEST_BYTES: usize = 512 * 1024;
const REQUEST_RECORDS: usize = 1000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The records of one request.
#[derive(Default)]
struct Request {
    offsets: Vec<Offset>,
    records: Vec<String>,
    bytes: usize,
    /// The origin of the first record.
    origin: String,
}

/// Writes the records that `runs` lists as missing, and returns their number.
pub(super) async fn run(
    connection: &Connection,
    source: &mut SourceLog,
    partition: &TopicPartition,
    runs: &[OffsetRun],
) -> Result<u64> {
    let prefix = source.origin_prefix();
    let (mut request, mut count) = (Request::default(), 0);
    source.rewind();
    while let Some(local) = source.next_record()? {
        let run = runs.get(runs.partition_point(|run| run.last_offset < local.offset));
        if run.is_none_or(|run| run.state != State::Missing) {
            continue;
        }
        let origin = local.origin(&prefix);
        let record = encode(&local, &origin).to_string();
        if request.bytes + record.len() > REQUEST_BYTES || request.records.len() == REQUEST_RECORDS
        {
            std::mem::take(&mut request)
                .send(connection, partition)
                .await?;
        }
        if request.records.is_empty() {
            request.origin = origin;
        }
        request.offsets.push(local.offset);
        request.bytes += record.len();
        request.records.push(record);
        count += 1;
    }
    request.send(connection, partition).await?;
    Ok(count)
}

fn encode(local: &LocalRecord, origin: &str) -> Value {
    let base64 = |bytes: Option<&[u8]>| bytes.map(|bytes| STANDARD.encode(bytes));
    let origin = (ORIGIN_HEADER.to_owned(), Some(origin.as_bytes()));
    let headers = local.headers().chain([origin]);
    let headers = headers.map(|(name, value)| json!({"key": name, "value": base64(value)}));
    let mut record = json!({
        "key": base64(local.record.key.as_deref()),
        "value": base64(local.record.value.as_deref()),
        "headers": headers.collect::<Vec<_>>(),
    });
    if local.record.timestamp.0 >= 0 {
        record["timestamp"] = local.record.timestamp.0.into();
    }
    record
}

impl Request {
    async fn send(self, connection: &Connection, partition: &TopicPartition) -> Result {
        let Some(last) = self.offsets.last() else {
            return Ok(());
        };
        // The next run cannot see a request that is still in flight, but repeats it with the same key.
        // Another history of a restored disk can have other records at the same offsets.
        let body = format!("{{\"records\":[{}]}}", self.records.join(","));
        let content = BuildHasherDefault::<DefaultHasher>::new().hash_one(&body);
        let key = format!("restore:{}-{last}:{content:x}", self.origin);
        let TopicPartition { topic, partition } = partition;
        let post = |http: &reqwest::Client, base: &str| {
            http.post(format!("{base}/topics/{topic}/partitions/{partition}"))
                .timeout(REQUEST_TIMEOUT)
                .header(CONTENT_TYPE, BINARY)
                .header(IDEMPOTENCY_KEY, &key)
                .body(body.clone())
        };
        let response = connection.send_with_retries(&post).await;
        let response: Result<ProduceResponseV2, RequestError> =
            response.and_then(|response| Ok(response.json()?));
        let note = &format!(
            "the restore has stopped at offset {}; repeating the command duplicates no record. Records are \
             sent uncompressed, so the topic may need a higher max.message.bytes",
            self.offsets[0]
        );
        let response = response.map_err(|error| Failure::from(error).with_note(note))?;
        for (offset, result) in self.offsets.iter().zip(response.offsets) {
            if let Some(error) = result.error {
                let message = format!("cannot restore the record of offset {offset}: {error}");
                return Err(Failure::failed(message).with_note(note));
            }
        }
        Ok(())
    }
}
