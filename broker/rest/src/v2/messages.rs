//! `GET /topics/{topic}/partitions/{partition}/messages?offset=&count=`: the v1 API for reading a
//! partition. Later versions of the REST Proxy dropped it, but clients such as npm's `kafka-rest`
//! still use it.

use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderMap;
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::json::JsonEncoder;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs};
use trimaran_broker_rest_common::{Caller, HttpResult};

use super::records::{budgeted_response, parse_read};

/// Returns up to `count` records (default 1) starting at `offset`, without waiting for more.
pub(crate) async fn messages(
    State(app): State<Arc<App>>,
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
) -> HttpResult {
    let count = query.records_max()?.map_or(1, usize::from);
    let (position, format) = parse_read(&path, &query, &headers)?;
    let encoder = JsonEncoder {
        format: format.into(),
        key_format: format.into(),
        is_v1: true,
    };
    let Caller { ops, context, .. } = &caller;
    let json = ops
        .records
        .read_available_records(context, position, count, encoder)
        .await?;
    Ok(budgeted_response(&app, json, format.content_type_v1())?)
}
