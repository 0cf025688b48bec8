//! `GET /topics/{topic}/partitions/{partition}/records`: a stateless long-polling read.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::headers::NEXT_OFFSET;
use trimaran_api::replica::{Isolation, ReadQuery, TimestampQuery, UnknownIsolation};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_records::{BatchHeader, decompression_effort};
use trimaran_transport::Peer;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::{Backoff, KafkaError, Offset, TopicIdPartition, TopicName};

use super::record_json::{EncodeParams, write_records};
use super::time_query::parse_timestamp_query;
use crate::response_body::{budgeted_body, reserve_response};
use crate::rest::app::{App, ClientService};
use crate::rest::content_type::EmbeddedFormat;
use crate::rest::partition_errors::work_failed;
use crate::rest::path_params::{PathParams, partition_index, topic_name};
use crate::rest::query::{QueryArgs, bad_request};
use crate::rest::topic_lookup::{self, UNKNOWN_TOPIC};
use crate::rest::{HttpResult, Ops};

/// Default time to wait for a record, in milliseconds.
const TIMEOUT_MS_DEFAULT: u64 = 1_000;
/// Default limit on the size of a read, in bytes.
const BYTES_DEFAULT: u64 = 1024 * 1024;
/// Minimum size of the next read after batches that contained no visible records.
const READ_AFTER_SKIP_BYTES_MIN: usize = 64 * 1024;

/// Returns records starting at an offset or a timestamp, waiting for the first one if necessary.
pub(in crate::rest) async fn records(
    State(app): State<Arc<App>>,
    ClientService(service): ClientService,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
    peer: Peer,
) -> HttpResult {
    let timeout_ms = query.number("timeout")?.unwrap_or(TIMEOUT_MS_DEFAULT);
    let bytes_max = query.number("max_bytes")?.unwrap_or(BYTES_DEFAULT);
    let bytes_max = usize::try_from(bytes_max)
        .unwrap_or(READ_BYTES_MAX)
        .clamp(1, READ_BYTES_MAX);
    let (reader, mut offset) =
        PartitionReader::open(&app, &service, &path, &query, &headers).await?;
    let wait = Duration::from_millis(timeout_ms.min(LONG_POLL_MS_MAX));
    let mut deadline = Instant::now() + wait;
    let mut read_bytes_max = bytes_max;
    let mut backoff = Backoff::from_millis(2, 200);
    loop {
        let limits = ReadLimits {
            read_bytes_max,
            bytes_max,
            records_max: usize::MAX,
            wait: deadline.saturating_duration_since(Instant::now()),
        };
        let reading = reader.read_page(offset, &limits);
        let read = match limits.wait.is_zero() {
            true => Some(reading.await),
            false => peer.while_open(reading).await,
        };
        let page = match read {
            Some(Ok(page)) => page,
            // The leader has changed; continue the long poll at the new leader.
            Some(Err(error)) if is_leader_change(&error) && Instant::now() < deadline => {
                tokio::time::sleep(backoff.next_delay()).await;
                continue;
            }
            Some(Err(error)) => return Err(error.into()),
            None => {
                // The client's side of the connection has closed; return whatever is available now.
                deadline = Instant::now();
                continue;
            }
        };
        match page.end.filter(|end| page.count == 0 && *end > offset) {
            // Markers and batches emptied by compaction contain no visible records. Skip them here;
            // otherwise the client would get an empty response and request the same offset forever.
            Some(end) => (offset, read_bytes_max) = (end, bytes_max.max(READ_AFTER_SKIP_BYTES_MIN)),
            None => {
                let mut response =
                    reader.build_response(page.json, reader.format.content_type())?;
                let next = HeaderValue::from(page.next.0);
                response.headers_mut().insert(NEXT_OFFSET, next);
                return Ok(response);
            }
        }
    }
}

/// Returns whether the queried broker is no longer the leader or is unreachable.
fn is_leader_change(error: &ApiError) -> bool {
    matches!(
        error.body.kafka_error,
        Some(KafkaError::NotLeaderOrFollower | KafkaError::BrokerNotAvailable)
    )
}

/// Reads one partition with the format and isolation level of a request.
pub(super) struct PartitionReader<'a> {
    app: &'a App,
    service: &'a Ops,
    topic: TopicName,
    id: TopicIdPartition,
    pub(super) format: EmbeddedFormat,
    /// Whether to encode records in the v1 format.
    pub(super) is_v1: bool,
    /// Whether to omit the records of open and aborted transactions.
    isolation: Isolation,
}

/// The limits of a single read.
pub(super) struct ReadLimits {
    /// Maximum size of the batches to read, in bytes.
    pub(super) read_bytes_max: usize,
    /// Maximum size of the keys and values to return, in bytes.
    pub(super) bytes_max: usize,
    pub(super) records_max: usize,
    /// How long to wait for the first record.
    pub(super) wait: Duration,
}

/// The result of a single read.
pub(super) struct RecordPage {
    /// The records as a JSON array.
    pub(super) json: Vec<u8>,
    pub(super) count: usize,
    /// The offset after the last returned record.
    pub(super) next: Offset,
    /// The offset after the last batch that was read.
    pub(super) end: Option<Offset>,
    pub(super) high_watermark: Offset,
}

impl<'a> PartitionReader<'a> {
    /// Creates a reader for the partition in the path, and resolves the start offset in the query.
    pub(super) async fn open(
        app: &'a App,
        service: &'a Ops,
        path: &PathParams,
        query: &QueryArgs,
        headers: &HeaderMap,
    ) -> Result<(Self, Offset), ApiError> {
        let topic = topic_name(path.at(0))?;
        let partition = partition_index(path.at(1))?;
        let format = EmbeddedFormat::from_accept(headers)?;
        let (start, isolation) = (parse_start(query)?, parse_isolation(query)?);
        let resolved = topic_lookup::resolve_topic(service, &topic, UNKNOWN_TOPIC).await?;
        let id = resolved.partition(partition)?;
        let offset = start.resolve(service, id, isolation).await?;
        let reader = Self::for_partition(app, service, topic, id, format);
        Ok((reader.with_isolation(isolation), offset))
    }

    /// Creates a reader for a partition that is already resolved.
    pub(super) fn for_partition(
        app: &'a App,
        service: &'a Ops,
        topic: TopicName,
        id: TopicIdPartition,
        format: EmbeddedFormat,
    ) -> Self {
        Self {
            app,
            service,
            topic,
            id,
            format,
            is_v1: false,
            isolation: Isolation::default(),
        }
    }

    /// Sets the isolation level of the reader.
    pub(super) fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation, ..self }
    }

    /// Performs a single read starting at `offset`.
    pub(super) async fn read_page(
        &self,
        offset: Offset,
        limits: &ReadLimits,
    ) -> Result<RecordPage, ApiError> {
        let read = ReadQuery {
            offset,
            bytes_max: limits.read_bytes_max,
            bytes_min: 1,
            wait_ms: u64::try_from(limits.wait.as_millis()).unwrap_or(LONG_POLL_MS_MAX),
            isolation: self.isolation,
        };
        let records = self.service.router().read(self.id, read).await?;
        let high_watermark = records.high_watermark;
        let fetched_bytes = records.bytes.len();
        let json_capacity = 64 + fetched_bytes + fetched_bytes / 2;
        let _share = reserve_response(&self.app.response_budget, fetched_bytes + json_capacity)?;
        let (codec_effort, end) = scan_batch_headers(&records.bytes);
        let (topic, partition) = (self.topic.clone(), self.id.partition);
        let (bytes_max, records_max) = (limits.bytes_max, limits.records_max);
        let (format, is_v1) = (self.format, self.is_v1);
        let write = move || {
            let params = EncodeParams {
                topic: &topic,
                partition,
                offset,
                bytes_max,
                records_max,
                format,
                is_v1,
            };
            let mut json = Vec::with_capacity(json_capacity);
            write_records(&mut json, &params, &records).map(|written| (json, written))
        };
        let effort = codec_effort.saturating_add(CodecWork::json_effort(fetched_bytes));
        let (json, written) = self
            .service
            .codecs
            .run(effort, write)
            .await
            .map_err(work_failed)??;
        self.app.metrics.fetched(written.count, fetched_bytes);
        Ok(RecordPage {
            json,
            count: written.count,
            next: written.next,
            end,
            high_watermark,
        })
    }

    /// Wraps a JSON array in a response that counts against the response budget.
    pub(super) fn build_response(
        &self,
        json: Vec<u8>,
        content_type: &'static str,
    ) -> Result<Response, ApiError> {
        let share = reserve_response(&self.app.response_budget, json.len())?;
        let body = budgeted_body(json.into(), share);
        Ok(([(CONTENT_TYPE, content_type)], body).into_response())
    }
}

/// Appends the items of the JSON array `more` to the JSON array `array`.
pub(super) fn append_json_array(array: &mut Vec<u8>, more: &[u8]) {
    let items = more
        .get(1..more.len().saturating_sub(1))
        .unwrap_or_default();
    if items.is_empty() {
        return;
    }
    array.pop();
    if array.len() > 1 {
        array.push(b',');
    }
    array.extend_from_slice(items);
    array.push(b']');
}

/// Returns the cost of decompressing the batches, and the offset after the last batch.
fn scan_batch_headers(batches: &[u8]) -> (usize, Option<Offset>) {
    let (mut rest, mut effort, mut end) = (batches, 0_usize, None);
    while let Ok(header) = BatchHeader::parse(rest) {
        effort = effort.saturating_add(decompression_effort(&header, rest));
        end = Some(header.next_offset());
        rest = rest.get(header.total_bytes()..).unwrap_or_default();
    }
    (effort, end)
}

/// The position at which a read starts.
enum ReadStart {
    At(Offset),
    Earliest,
    Latest,
    /// The record that the timestamp selects, or the end of the log if there is none.
    Time(TimestampQuery),
}

fn parse_start(query: &QueryArgs) -> Result<ReadStart, ApiError> {
    let offset = query.text("offset");
    if let Some(time) = parse_timestamp_query(query)? {
        return match offset {
            None => Ok(ReadStart::Time(time)),
            Some(_) => Err(bad_request(
                "'offset' and 'timestamp' are mutually exclusive: give only one of them".to_owned(),
            )),
        };
    }
    match offset {
        Some("earliest") => Ok(ReadStart::Earliest),
        Some("latest") => Ok(ReadStart::Latest),
        Some(text) => match text.parse() {
            Ok(offset) if offset >= 0 => Ok(ReadStart::At(Offset(offset))),
            _ => {
                let truncated: String = text.chars().take(64).collect();
                Err(bad_request(format!(
                    "invalid value '{truncated}' for 'offset': expected a non-negative integer, \
                     'earliest' or 'latest'"
                )))
            }
        },
        None => Err(bad_request(
            "'offset' is missing: give a non-negative integer, 'earliest' or 'latest', or give \
             'timestamp' instead"
                .to_owned(),
        )),
    }
}

/// Parses the `isolation_level` parameter, which corresponds to Kafka's `isolation.level`.
pub(super) fn parse_isolation(query: &QueryArgs) -> Result<Isolation, ApiError> {
    let Some(text) = query.text("isolation_level") else {
        return Ok(Isolation::default());
    };
    text.parse().map_err(|cause: UnknownIsolation| {
        let truncated: String = text.chars().take(64).collect();
        bad_request(format!(
            "invalid value '{truncated}' for 'isolation_level': {cause}"
        ))
    })
}

impl ReadStart {
    async fn resolve(
        &self,
        service: &Ops,
        partition: TopicIdPartition,
        isolation: Isolation,
    ) -> Result<Offset, ApiError> {
        let time = match self {
            Self::At(offset) => return Ok(*offset),
            Self::Earliest => return Ok(service.router().log_start(partition).await?),
            Self::Latest => None,
            Self::Time(time) => Some(*time),
        };
        let leader_offsets = service.router().offsets(partition, time).await?;
        let end = leader_offsets.end_for(isolation);
        Ok(leader_offsets
            .found
            .map_or(end, |found| found.offset.min(end)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_joined_into_one_array() {
        let mut array = b"[]".to_vec();
        for (page, expected) in [
            ("[]", "[]"),
            ("[1,2]", "[1,2]"),
            ("[]", "[1,2]"),
            ("[3]", "[1,2,3]"),
        ] {
            append_json_array(&mut array, page.as_bytes());
            assert_eq!(array, expected.as_bytes());
        }
    }
}
