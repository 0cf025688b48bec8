//! `GET /topics/{topic}/partitions/{partition}/records`: a stateless read, by long poll.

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
use trimaran_listener::Peer;
use trimaran_records::{BatchHeader, decompression_effort};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::{Backoff, KafkaError, Offset, TopicIdPartition, TopicName};

use super::record_json::{Ask, write_records};
use super::time_query::wanted_time;
use crate::http::answer_body::{answer_body, reserve_answer};
use crate::http::app::{App, ForClients};
use crate::http::content_type::EmbeddedFormat;
use crate::http::partition_refusal::work_failed;
use crate::http::path_names::{PathParts, partition_index, topic_name};
use crate::http::query::{QueryArgs, bad};
use crate::http::topic_lookup::{self, UNKNOWN_TOPIC};
use crate::http::{Answer, Service};

/// What is waited for a record where the query does not say.
const TIMEOUT_MS_DEFAULT: u64 = 1_000;
/// What is read at most where the query does not say.
const BYTES_DEFAULT: u64 = 1024 * 1024;
/// What is read at least after batches that had nothing to show.
const SKIPPED_BYTES: usize = 64 * 1024;

/// The records from an offset or a time on; waits for the first one.
pub(in crate::http) async fn records(
    State(app): State<Arc<App>>,
    ForClients(service): ForClients,
    path: PathParts,
    query: QueryArgs,
    headers: HeaderMap,
    peer: Peer,
) -> Answer {
    let timeout_ms = query.number("timeout")?.unwrap_or(TIMEOUT_MS_DEFAULT);
    let bytes_max = query.number("max_bytes")?.unwrap_or(BYTES_DEFAULT);
    let bytes_max = usize::try_from(bytes_max)
        .unwrap_or(READ_BYTES_MAX)
        .clamp(1, READ_BYTES_MAX);
    let (reader, mut offset) = Reader::open(&app, &service, &path, &query, &headers).await?;
    let wait = Duration::from_millis(timeout_ms.min(LONG_POLL_MS_MAX));
    let mut deadline = Instant::now() + wait;
    let mut read_bytes_max = bytes_max;
    let mut backoff = Backoff::from_millis(2, 200);
    loop {
        let bounds = Bounds {
            read_bytes_max,
            bytes_max,
            records_max: usize::MAX,
            wait: deadline.saturating_duration_since(Instant::now()),
        };
        let reading = reader.page(offset, &bounds);
        let read = match bounds.wait.is_zero() {
            true => Some(reading.await),
            false => peer.while_open(reading).await,
        };
        let page = match read {
            Some(Ok(page)) => page,
            // Somebody else leads since, and is waited for in turn.
            Some(Err(refusal)) if has_moved(&refusal) && Instant::now() < deadline => {
                tokio::time::sleep(backoff.next_delay()).await;
                continue;
            }
            Some(Err(refusal)) => return Err(refusal.into()),
            None => {
                // It gets what is there now.
                deadline = Instant::now();
                continue;
            }
        };
        match page.end.filter(|end| page.count == 0 && *end > offset) {
            // Markers, and what compaction leaves of batches, have nothing to show. Who were told so
            // would ask for the same place for ever.
            Some(end) => (offset, read_bytes_max) = (end, bytes_max.max(SKIPPED_BYTES)),
            None => {
                let mut answer = reader.answer(page.json, reader.format.content_type())?;
                let next = HeaderValue::from(page.next.0);
                answer.headers_mut().insert(NEXT_OFFSET, next);
                return Ok(answer);
            }
        }
    }
}

/// Whether the leader that was asked does not lead any more, or is gone.
fn has_moved(refusal: &ApiError) -> bool {
    matches!(
        refusal.body.kafka_error,
        Some(KafkaError::NotLeaderOrFollower | KafkaError::BrokerNotAvailable)
    )
}

/// One partition, as a request wants to read it.
pub(super) struct Reader<'a> {
    app: &'a App,
    service: &'a Service,
    topic: TopicName,
    id: TopicIdPartition,
    pub(super) format: EmbeddedFormat,
    /// Whether records are shown as v1 did.
    pub(super) is_v1: bool,
    /// Whether those of open and aborted transactions are left out.
    isolation: Isolation,
}

/// How much is read at once.
pub(super) struct Bounds {
    /// Bytes of batches.
    pub(super) read_bytes_max: usize,
    /// Bytes of keys and values.
    pub(super) bytes_max: usize,
    pub(super) records_max: usize,
    /// How long the first record is waited for.
    pub(super) wait: Duration,
}

/// What was read at once.
pub(super) struct Page {
    /// An array.
    pub(super) json: Vec<u8>,
    pub(super) count: usize,
    /// Behind the last record shown.
    pub(super) next: Offset,
    /// Behind the last batch read.
    pub(super) end: Option<Offset>,
    pub(super) high_watermark: Offset,
}

impl<'a> Reader<'a> {
    /// The partition that the path names, and the offset where the query wants to begin.
    pub(super) async fn open(
        app: &'a App,
        service: &'a Service,
        path: &PathParts,
        query: &QueryArgs,
        headers: &HeaderMap,
    ) -> Result<(Self, Offset), ApiError> {
        let topic = topic_name(path.at(0))?;
        let partition = partition_index(path.at(1))?;
        let format = EmbeddedFormat::of_accept(headers)?;
        let (from, isolation) = (wanted(query)?, isolation(query)?);
        let found = topic_lookup::topic(service, &topic, UNKNOWN_TOPIC).await?;
        let id = found.partition(partition)?;
        let offset = from.resolve(service, id, isolation).await?;
        let reader = Self::of(app, service, topic, id, format);
        Ok((reader.with_isolation(isolation), offset))
    }

    /// A partition that was found before.
    pub(super) fn of(
        app: &'a App,
        service: &'a Service,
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

    /// The same for somebody who sees transactions so.
    pub(super) fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation, ..self }
    }

    /// Reads once, from `offset` on.
    pub(super) async fn page(&self, offset: Offset, bounds: &Bounds) -> Result<Page, ApiError> {
        let read = ReadQuery {
            offset,
            bytes_max: bounds.read_bytes_max,
            bytes_min: 1,
            wait_ms: u64::try_from(bounds.wait.as_millis()).unwrap_or(LONG_POLL_MS_MAX),
            isolation: self.isolation,
        };
        let records = self.service.router().read(self.id, read).await?;
        let high_watermark = records.high_watermark;
        let fetched_bytes = records.bytes.len();
        let room = 64 + fetched_bytes + fetched_bytes / 2;
        let _share = reserve_answer(&self.app.answer_budget, fetched_bytes + room)?;
        let (codec_effort, end) = survey(&records.bytes);
        let (topic, partition) = (self.topic.clone(), self.id.partition);
        let (bytes_max, records_max) = (bounds.bytes_max, bounds.records_max);
        let (format, is_v1) = (self.format, self.is_v1);
        let write = move || {
            let ask = Ask {
                topic: &topic,
                partition,
                offset,
                bytes_max,
                records_max,
                format,
                is_v1,
            };
            let mut json = Vec::with_capacity(room);
            write_records(&mut json, &ask, &records).map(|written| (json, written))
        };
        let effort = codec_effort.saturating_add(CodecWork::json_effort(fetched_bytes));
        let (json, written) = self
            .service
            .codecs
            .run(effort, write)
            .await
            .map_err(work_failed)??;
        self.app.metrics.fetched(written.count, fetched_bytes);
        Ok(Page {
            json,
            count: written.count,
            next: written.next,
            end,
            high_watermark,
        })
    }

    /// An array on its way out.
    pub(super) fn answer(&self, json: Vec<u8>, kind: &'static str) -> Result<Response, ApiError> {
        let share = reserve_answer(&self.app.answer_budget, json.len())?;
        let body = answer_body(json.into(), share);
        Ok(([(CONTENT_TYPE, kind)], body).into_response())
    }
}

/// Appends the items of a JSON array to another one.
pub(super) fn join(array: &mut Vec<u8>, more: &[u8]) {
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

/// The effort of decompressing the batches, and the offset after the last one.
fn survey(batches: &[u8]) -> (usize, Option<Offset>) {
    let (mut rest, mut effort, mut end) = (batches, 0_usize, None);
    while let Ok(header) = BatchHeader::parse(rest) {
        effort = effort.saturating_add(decompression_effort(&header, rest));
        end = Some(header.next_offset());
        rest = rest.get(header.total_bytes()..).unwrap_or_default();
    }
    (effort, end)
}

/// Where the caller wants to begin.
enum From {
    At(Offset),
    Earliest,
    Latest,
    /// At the record that is asked for by its timestamp; where there is none, behind the last one.
    Time(TimestampQuery),
}

fn wanted(query: &QueryArgs) -> Result<From, ApiError> {
    let offset = query.text("offset");
    if let Some(time) = wanted_time(query)? {
        return match offset {
            None => Ok(From::Time(time)),
            Some(_) => Err(bad(
                "'offset' and 'timestamp' both say where to begin: give one of them".to_owned(),
            )),
        };
    }
    match offset {
        Some("earliest") => Ok(From::Earliest),
        Some("latest") => Ok(From::Latest),
        Some(text) => match text.parse() {
            Ok(offset) if offset >= 0 => Ok(From::At(Offset(offset))),
            _ => {
                let shown: String = text.chars().take(64).collect();
                Err(bad(format!(
                    "'offset' = '{shown}' is not usable: expected a number from 0 up, 'earliest' \
                     or 'latest'"
                )))
            }
        },
        None => Err(bad(
            "'offset' is missing: give a number from 0 up, 'earliest' or 'latest'; or give \
             'timestamp'"
                .to_owned(),
        )),
    }
}

/// Kafka's `isolation.level`.
pub(super) fn isolation(query: &QueryArgs) -> Result<Isolation, ApiError> {
    let Some(text) = query.text("isolation_level") else {
        return Ok(Isolation::default());
    };
    text.parse().map_err(|cause: UnknownIsolation| {
        let shown: String = text.chars().take(64).collect();
        bad(format!(
            "'isolation_level' = '{shown}' is not usable: {cause}"
        ))
    })
}

impl From {
    async fn resolve(
        &self,
        service: &Service,
        partition: TopicIdPartition,
        isolation: Isolation,
    ) -> Result<Offset, ApiError> {
        let time = match self {
            Self::At(offset) => return Ok(*offset),
            Self::Earliest => return Ok(service.router().log_start(partition).await?),
            Self::Latest => None,
            Self::Time(time) => Some(*time),
        };
        let told = service.router().offsets(partition, time).await?;
        let end = told.end_for(isolation);
        Ok(told.found.map_or(end, |found| found.offset.min(end)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_become_one_array() {
        let mut array = b"[]".to_vec();
        for (page, expected) in [
            ("[]", "[]"),
            ("[1,2]", "[1,2]"),
            ("[]", "[1,2]"),
            ("[3]", "[1,2,3]"),
        ] {
            join(&mut array, page.as_bytes());
            assert_eq!(array, expected.as_bytes());
        }
    }
}
