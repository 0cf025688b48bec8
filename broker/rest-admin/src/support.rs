//! The routes of `trimaran support-bundle`, which also work while the broker is starting.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use trimaran_api::support::ReportQuery;
use trimaran_broker_ops::App;
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::caller::ClientContext;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::QueryArgs;

pub(super) async fn nodes(
    State(app): State<Arc<App>>,
    ClientContext(context): ClientContext,
) -> HttpResult {
    json_response(&app.support.list_nodes(&context).await?)
}

pub(super) async fn report(
    State(app): State<Arc<App>>,
    ClientContext(context): ClientContext,
    query: QueryArgs,
) -> HttpResult {
    let query = ReportQuery::parse(query.text("node"), query.text("file"))?;
    Ok(text_response(app.support.report(&context, query).await?))
}

/// Returns this broker's report to another broker, which has checked its client's permission.
pub(super) async fn local_report(State(app): State<Arc<App>>, query: QueryArgs) -> HttpResult {
    let query = ReportQuery::parse(None, query.text("file"))?;
    Ok(text_response(app.support.local_report(query.kind).await?))
}

fn text_response(report: Bytes) -> Response {
    ([(CONTENT_TYPE, "text/plain; charset=utf-8")], report).into_response()
}
