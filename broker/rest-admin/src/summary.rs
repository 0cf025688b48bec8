//! The summary routes: all topics, partitions, groups or brokers in one response.

use axum::Json;
use trimaran_api::paths;
use trimaran_api::rest::summary::{
    BrokerSummaryList, GroupSummaryList, PartitionSummaryList, TopicSummaryList,
};
use trimaran_api::rest::top::Top;
use trimaran_broker_ops::summary::TopicQuery;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::params::QueryArgs;
use trimaran_broker_rest_common::params::{PathParams, topic_name};
use trimaran_broker_rest_common::{Caller, HttpError};
use trimaran_transport::routing::get;

type JsonResult<T> = Result<Json<T>, HttpError>;

/// Returns the summary routes of the client listener.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::SUMMARY_TOPICS, get(topics))
        .route(paths::SUMMARY_TOPIC, get(partitions))
        .route(paths::SUMMARY_GROUPS, get(groups))
        .route(paths::SUMMARY_BROKERS, get(brokers))
        .route(paths::TOP, get(top))
}

async fn topics(caller: Caller, query: QueryArgs) -> JsonResult<TopicSummaryList> {
    let partitions_max = query.number("max_partitions")?;
    let query = TopicQuery {
        search: query.all("search").join(" "),
        partitions_max: partitions_max.map(|max| usize::try_from(max).unwrap_or(usize::MAX)),
        is_metadata_only: query.flag("metadata_only")?,
    };
    let summary = caller.ops.summary.summarize_topics(&caller.context, query);
    Ok(Json(summary.await?))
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

async fn top(caller: Caller, query: QueryArgs) -> JsonResult<Top> {
    let limit = usize::try_from(query.number("limit")?.unwrap_or(10)).unwrap_or(usize::MAX);
    Ok(Json(caller.ops.summary.top(&caller.context, limit).await?))
}
