//! Handles reads that another broker forwards on behalf of a client.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use bytes::Bytes;
use trimaran_api::headers;
use trimaran_api::replica::{
    ABORTED, AbortedRange, HIGH_WATERMARK, LAST_STABLE, LEADER_EPOCH, LOG_START, ReadQuery,
};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::partition_path::{bad_query, parse_partition};
use crate::peer::routing::RoutingError;
use crate::rest::HttpResult;
use crate::rest::app::{App, InterNodeService};
use crate::rest::path_params::PathParams;
use crate::rest::response_body::{budgeted_body, reserve_response};

/// Returns record batches as they are stored in the log, with the log's offsets in the response
/// headers.
pub(super) async fn read(
    State(app): State<Arc<App>>,
    InterNodeService(service): InterNodeService,
    path: PathParams,
    query: Result<Query<ReadQuery>, QueryRejection>,
) -> HttpResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let query = ReadQuery {
        bytes_max: query.bytes_max.min(READ_BYTES_MAX),
        wait_ms: query.wait_ms.min(LONG_POLL_MS_MAX),
        ..query
    };
    let records = service
        .router()
        .local()
        .read(parse_partition(&path)?, query)
        .await
        .map_err(RoutingError::Local)?;
    let bytes = match records.aborted.is_empty() {
        true => records.bytes,
        false => prepend_aborted(&records.aborted, &records.bytes),
    };
    let share = reserve_response(&app.response_budget, bytes.len())?;
    let mut response = budgeted_body(bytes, share).into_response();
    let response_headers = response.headers_mut();
    response_headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static(headers::RECORD_BATCHES),
    );
    response_headers.insert(HIGH_WATERMARK, records.high_watermark.0.into());
    response_headers.insert(LAST_STABLE, records.last_stable.0.into());
    if !records.aborted.is_empty() {
        response_headers.insert(ABORTED, records.aborted.len().into());
    }
    response_headers.insert(LOG_START, records.log_start.0.into());
    response_headers.insert(LEADER_EPOCH, records.leader_epoch.0.into());
    Ok(response)
}

/// Encodes the aborted transactions followed by the records.
fn prepend_aborted(aborted: &[AbortedRange], records: &Bytes) -> Bytes {
    let mut bytes = Vec::with_capacity(aborted.len() * AbortedRange::BYTES + records.len());
    for transaction in aborted {
        transaction.encode(&mut bytes);
    }
    bytes.extend_from_slice(records);
    bytes.into()
}
