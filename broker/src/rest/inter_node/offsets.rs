//! Handles offset queries, including lookups by timestamp, that another broker forwards to this
//! broker as the partition leader.

use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::headers;
use trimaran_api::replica::OffsetsQuery;

use super::partition_path::{bad_query, parse_partition};
use crate::peer::routing::RoutingError;
use crate::rest::HttpResult;
use crate::rest::admin::msgpack_bytes;
use crate::rest::app::InterNodeService;
use crate::rest::path_params::PathParams;

/// Returns the offset bounds of the log and, if the query has a timestamp, the matching record.
pub(super) async fn offsets(
    InterNodeService(service): InterNodeService,
    path: PathParams,
    query: Result<Query<OffsetsQuery>, QueryRejection>,
) -> HttpResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let local = service.router().local();
    let offsets = if query.log_start_only {
        local.unconfirmed_offsets(parse_partition(&path)?)
    } else {
        local
            .offsets(parse_partition(&path)?, query.timestamp)
            .await
    };
    let offsets = offsets.map_err(RoutingError::Local)?;
    let content_type = [(CONTENT_TYPE, headers::MSGPACK)];
    Ok((content_type, msgpack_bytes(&offsets)?).into_response())
}
