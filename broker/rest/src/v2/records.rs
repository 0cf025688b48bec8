//! `GET /topics/{topic}/partitions/{partition}/records`: a stateless long-polling read.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use trimaran_api::ApiError;
use trimaran_api::headers::{LEADER_EPOCH, NEXT_OFFSET, TOPIC_ID};
use trimaran_api::replica::{Isolation, UnknownIsolation};
use trimaran_api::rest::EmbeddedFormat;
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::json::JsonEncoder;
use trimaran_broker_ops::records::{ReadPosition, ReadStart};
use trimaran_broker_ops::response_body::{budgeted_body, reserve_response};
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, bad_request, partition_index, topic_name,
};
use trimaran_broker_rest_common::{Caller, HttpResult, memory};
use trimaran_types::Offset;

use super::time_query::parse_timestamp_query;
use crate::content_type::accepted_format;

/// Default time to wait for a record, in milliseconds.
const TIMEOUT_MS_DEFAULT: u64 = 1_000;
/// Default limit on the size of a read, in bytes.
const BYTES_DEFAULT: u64 = 1024 * 1024;

/// Returns records starting at an offset or a timestamp, waiting for the first one if necessary.
pub(crate) async fn records(
    State(app): State<Arc<App>>,
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
) -> HttpResult {
    let wait = Duration::from_millis(query.wait_ms()?.unwrap_or(TIMEOUT_MS_DEFAULT));
    let bytes_max = query.number("max_bytes")?.unwrap_or(BYTES_DEFAULT);
    let (position, format) = parse_read(&path, &query, &headers)?;
    let encoder = JsonEncoder {
        format: format.into(),
        key_format: query.choice("key_format")?.unwrap_or(format).into(),
        is_v1: false,
    };
    let Caller { ops, context, .. } = &caller;
    let page = ops
        .records
        .poll_partition(
            context,
            position,
            usize::try_from(bytes_max).unwrap_or(usize::MAX),
            query.records_max()?.map_or(usize::MAX, usize::from),
            wait,
            encoder,
        )
        .await?;
    let mut response = budgeted_response(&app, page.encoded, format.content_type())?;
    let next = HeaderValue::from(page.next.0);
    response.headers_mut().insert(NEXT_OFFSET, next);
    response
        .headers_mut()
        .insert(LEADER_EPOCH, page.leader_epoch.0.into());
    let topic_id = HeaderValue::try_from(page.topic_id.to_string()).expect("an id is base64");
    response.headers_mut().insert(TOPIC_ID, topic_id);
    Ok(response)
}

/// Parses the partition in the path, the start in the query and the format in `Accept`.
pub(super) fn parse_read(
    path: &PathParams,
    query: &QueryArgs,
    headers: &HeaderMap,
) -> Result<(ReadPosition, EmbeddedFormat), ApiError> {
    let (topic, partition) = (topic_name(&path.topic)?, partition_index(&path.partition)?);
    let format = accepted_format(headers)?;
    let position = ReadPosition {
        topic,
        partition,
        start: parse_start(query)?,
        isolation: parse_isolation(query)?,
    };
    Ok((position, format))
}

/// Wraps a JSON array in a response that counts against the response budget.
pub(super) fn budgeted_response(
    app: &App,
    json: Vec<u8>,
    content_type: &'static str,
) -> Result<Response, ApiError> {
    let share = reserve_response(&app.memory.for_responses(&memory::principal()), json.len())?;
    let body = budgeted_body(json.into(), share);
    Ok(([(CONTENT_TYPE, content_type)], body).into_response())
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
    Ok(requested_isolation(query)?.unwrap_or_default())
}

/// Like [`parse_isolation`], but returns `None` without the parameter.
pub(super) fn requested_isolation(query: &QueryArgs) -> Result<Option<Isolation>, ApiError> {
    let Some(text) = query.text("isolation_level").or(query.text("isolation")) else {
        return Ok(None);
    };
    text.parse().map(Some).map_err(|cause: UnknownIsolation| {
        let truncated: String = text.chars().take(64).collect();
        bad_request(format!(
            "invalid value '{truncated}' for 'isolation_level': {cause}"
        ))
    })
}
