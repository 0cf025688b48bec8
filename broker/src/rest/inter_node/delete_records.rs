//! Handles a request to delete the oldest records, which another broker forwards to this broker as
//! the partition leader.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::headers;
use trimaran_api::replica::{DeleteRecordsQuery, DeleteRecordsResponse};

use super::partition_path::{bad_query, parse_partition};
use crate::peer::routing::RoutingError;
use crate::rest::HttpResult;
use crate::rest::admin::msgpack_bytes;
use crate::rest::app::InterNodeService;
use crate::rest::path_params::PathParams;

/// Upper limit on the timeout that a caller may request.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// Deletes records from the local partition and returns the new log start offset.
pub(super) async fn delete_records(
    InterNodeService(service): InterNodeService,
    path: PathParams,
    query: Result<Query<DeleteRecordsQuery>, QueryRejection>,
) -> HttpResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let timeout = Duration::from_millis(query.timeout_ms).min(TIMEOUT_MAX);
    let local = Arc::clone(service.router().local());
    let log_start = local
        .delete_records(parse_partition(&path)?, query.before, timeout)
        .await;
    let log_start = log_start.map_err(RoutingError::Local)?;
    let content_type = [(CONTENT_TYPE, headers::MSGPACK)];
    Ok((
        content_type,
        msgpack_bytes(&DeleteRecordsResponse { log_start })?,
    )
        .into_response())
}
