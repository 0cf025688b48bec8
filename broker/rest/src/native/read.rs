//! `GET /v1/topics/{topic}/records`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use tokio::time::Instant;
use trimaran_api::replica::TimestampQuery;
use trimaran_api::rest::native::FollowedRecords;
use trimaran_api::rest::search::SearchFilter;
use trimaran_api::{ApiError, accepted_media_types, time_text};
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::ReadStart;
use trimaran_broker_ops::records::follow::{BatchLimits, Follow, Follower};
use trimaran_broker_ops::response_body::{budgeted_body, reserve_response};
use trimaran_broker_rest_common::json::json_bytes;
use trimaran_broker_rest_common::params::{PathParams, bad_request, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_rest_body::native::{Cursor, StrictQuery, split_assignment};
use trimaran_types::TopicName;
use trimaran_types::limits::{LONG_POLL_MS_MAX, REQUEST_RECORDS_MAX};

use super::stream::{FollowerStream, push_array, records_response};
use crate::record_stream::StreamFormat;

const PARAMETERS: &[&str] = &[
    "from",
    "last",
    "cursor",
    "partition",
    "offset",
    "max_records",
    "max_bytes",
    "wait_ms",
    "key",
    "text",
    "header",
    "json",
    "format",
    "key_format",
];
pub(super) const JSON: &str = "application/json";
const RECORDS_DEFAULT: usize = 1_000;
/// A soft limit on the size of a response.
pub(super) const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A smaller number is more likely an offset or a time in seconds than one in milliseconds.
const TIME_MS_MIN: i64 = 100_000_000_000;

pub(super) async fn follow(
    State(app): State<Arc<App>>,
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let topic = topic_name(&path.topic)?;
    let query = StrictQuery::parse(uri.query(), PARAMETERS)?;
    let format = stream_format(&headers)?;
    let count_max = if format.is_some() {
        usize::MAX
    } else {
        REQUEST_RECORDS_MAX
    };
    let records_max = query
        .number("max_records", 1..=count_max as u64)?
        .map(|count| count as usize);
    let wait = query
        .number("wait_ms", 0..=LONG_POLL_MS_MAX)?
        .map(Duration::from_millis);
    let bytes_max = query.number("max_bytes", 1..=u32::MAX.into())?;
    let bytes_max = bytes_max.map_or(RESPONSE_BYTES_MAX, |bytes| {
        RESPONSE_BYTES_MAX.min(bytes as usize)
    });
    let request = parse_request(topic, &query, &headers)?;
    let records_default = request
        .last
        .map_or(RECORDS_DEFAULT, |count| RECORDS_DEFAULT.max(count as usize));
    let mut follower = ops.records.follow(&context, request).await?;
    if let Some(format) = format {
        follower.confirm_positions().await?;
        return Ok(FollowerStream::new(
            app,
            &context,
            follower,
            format,
            records_max,
            bytes_max,
            wait,
        )
        .into_response());
    }
    let limits = BatchLimits {
        records_max: records_max.unwrap_or(records_default),
        bytes_max,
        deadline: Instant::now() + wait.unwrap_or_default(),
    };
    let batch = follower.next_batch(limits).await?;
    let json = encode_response(&follower, &batch.lines)?;
    let share = reserve_response(&app.memory.for_responses(&context.principal), json.len())?;
    Ok(records_response(JSON, budgeted_body(json.into(), share)))
}

fn encode_response(follower: &Follower, lines: &[u8]) -> Result<Vec<u8>, ApiError> {
    let envelope = json_bytes(&FollowedRecords {
        records: Vec::new(),
        cursor: follower.cursor(),
        caught_up: follower.is_caught_up(),
        next_offset: follower.next_offset(),
        unavailable_partitions: follower.unavailable_partitions(),
    })?;
    let rest = envelope
        .strip_prefix(br#"{"records":[]"#)
        .expect("the records come first");
    let mut json = Vec::with_capacity(envelope.len() + lines.len() + 1);
    json.extend_from_slice(br#"{"records":"#);
    push_array(&mut json, lines);
    json.extend_from_slice(rest);
    json.push(b'\n');
    Ok(json)
}

/// Returns the stream format that the client prefers, or `None` for one JSON response.
fn stream_format(headers: &HeaderMap) -> Result<Option<StreamFormat>, ApiError> {
    let format = StreamFormat::from_accept(headers);
    let is_json = |accepted: &String| [JSON, "application/*", "*/*"].contains(&accepted.as_str());
    if format.is_none()
        && accepted_media_types(headers).is_some_and(|accepted| !accepted.iter().any(is_json))
    {
        return Err(ApiError::new(
            406,
            "accept application/json, application/x-ndjson or text/event-stream",
        ));
    }
    Ok(format)
}

fn parse_request(
    topic: TopicName,
    query: &StrictQuery<'_>,
    headers: &HeaderMap,
) -> Result<Follow, ApiError> {
    let last_event = headers
        .get("last-event-id")
        .map(|value| value.to_str().unwrap_or("?"));
    let cursor = [last_event, query.text("cursor")?]
        .into_iter()
        .flatten()
        .find(|text| !text.is_empty());
    let invalid = || {
        bad_request(format!(
            "invalid cursor: it is damaged, or no response for topic {topic} has contained it"
        ))
    };
    let last = query.number("last", 1..=REQUEST_RECORDS_MAX as u64)?;
    if last.is_some() && query.text("from")?.or(query.text("offset")?).is_some() {
        return Err(bad_request(
            "'last' is a start, so omit 'from' and 'offset'".to_owned(),
        ));
    }
    Ok(Follow {
        last: last.map(|count| count as u32),
        cursor: cursor
            .map(|text| Cursor::decode(text.trim(), &topic).ok_or_else(invalid))
            .transpose()?,
        start: parse_start(query)?,
        partitions: query.partitions("partition")?,
        filters: parse_filters(query)?,
        key_format: query.choice("key_format")?,
        format: query.choice("format")?,
        topic,
    })
}

fn parse_start(query: &StrictQuery<'_>) -> Result<ReadStart, ApiError> {
    let message = match (query.text("from")?, query.offset("offset")?) {
        (None, Some(offset)) => return Ok(ReadStart::At(offset)),
        (None | Some("earliest"), None) => return Ok(ReadStart::Earliest),
        (Some("latest"), None) => return Ok(ReadStart::Latest),
        (Some(text), None) => match time_text::parse(text) {
            Ok(time)
                if !text
                    .parse::<i64>()
                    .is_ok_and(|number| (1..TIME_MS_MIN).contains(&number)) =>
            {
                return Ok(ReadStart::Time(TimestampQuery::AtLeast(time)));
            }
            _ => {
                "invalid value for 'from': expected earliest, latest, milliseconds since 1970 or a time \
                  such as 2027-01-31T12:00:00Z; for an offset, use 'offset'"
            }
        },
        (Some(_), Some(_)) => "give either 'from' or 'offset'",
    };
    Err(bad_request(message.to_owned()))
}

fn parse_filters(query: &StrictQuery<'_>) -> Result<Vec<SearchFilter>, ApiError> {
    let assignments = |name| {
        query
            .all(name)
            .map(split_assignment)
            .map(|(name, value)| (name.to_owned(), value.map(str::to_owned)))
    };
    let mut filters = Vec::from_iter(query.text("key")?.map(|key| SearchFilter::Key {
        equals: key.to_owned(),
    }));
    filters.extend(query.all("text").map(|text| SearchFilter::Text {
        text: text.to_owned(),
    }));
    filters
        .extend(assignments("header").map(|(name, equals)| SearchFilter::Header { name, equals }));
    filters.extend(assignments("json").map(|(path, equals)| SearchFilter::Json { path, equals }));
    Ok(filters)
}
