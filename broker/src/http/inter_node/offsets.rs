//! A broker asks for the bounds of a partition that this one should lead, and where a time lies.

use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::headers;
use trimaran_api::replica::OffsetsQuery;

use super::partition_path::{bad_query, partition};
use crate::http::Answer;
use crate::http::admin::msgpack_bytes;
use crate::http::app::ForBrokers;
use crate::http::path_names::PathParts;
use crate::routing::RoutingError;

/// The bounds of the log, and the record that is asked for by its timestamp.
pub(super) async fn offsets(
    ForBrokers(service): ForBrokers,
    path: PathParts,
    query: Result<Query<OffsetsQuery>, QueryRejection>,
) -> Answer {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let local = service.router().local();
    let offsets = if query.log_start_only {
        local.own_offsets(partition(&path)?)
    } else {
        local.offsets(partition(&path)?, query.timestamp).await
    };
    let offsets = offsets.map_err(RoutingError::Here)?;
    let kind = [(CONTENT_TYPE, headers::MSGPACK)];
    Ok((kind, msgpack_bytes(&offsets)?).into_response())
}
