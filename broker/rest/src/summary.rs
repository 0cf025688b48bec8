//! The summary routes: all topics, partitions, groups or brokers in one response.

use axum::Json;
use axum::routing::get;
use trimaran_api::paths;
use trimaran_api::rest::summary::{
    BrokerSummaryList, GroupSummaryList, PartitionSummaryList, TopicSummaryList,
};

use super::openapi::DocumentedRoutes;
use super::params::{PathParams, topic_name};
use super::{Caller, HttpError};

type JsonResult<T> = Result<Json<T>, HttpError>;

/// Returns the summary routes of the client listener.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::SUMMARY_TOPICS, get(topics))
        .route(paths::SUMMARY_TOPIC, get(partitions))
        .route(paths::SUMMARY_GROUPS, get(groups))
        .route(paths::SUMMARY_BROKERS, get(brokers))
}

async fn topics(caller: Caller) -> JsonResult<TopicSummaryList> {
    Ok(Json(
        caller.ops.summary.summarize_topics(&caller.context).await?,
    ))
}

async fn partitions(caller: Caller, path: PathParams) -> JsonResult<PartitionSummaryList> {
    let topic = topic_name(&path.topic)?;
    let summary = caller
        .ops
        .summary
        .summarize_partitions(&caller.context, &topic);
    Ok(Json(summary.await?))
}

async fn groups(caller: Caller) -> JsonResult<GroupSummaryList> {
    Ok(Json(
        caller.ops.summary.summarize_groups(&caller.context).await?,
    ))
}

async fn brokers(caller: Caller) -> JsonResult<BrokerSummaryList> {
    let summary = caller.ops.summary.summarize_brokers(&caller.context);
    Ok(Json(summary.await?))
}
