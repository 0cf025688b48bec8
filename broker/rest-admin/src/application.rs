//! The routes under `/v1` with which an application manages its own topics and groups, and the list of starting points.

use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::IntoResponse as _;
use trimaran_api::rest::groups::{
    GroupList, GroupListEntry, GroupMemberStatus, GroupPartitionStatus, GroupSeekBody, GroupStatus,
};
use trimaran_api::rest::topics::{ApiIndex, IndexedRoute, TopicBody, TopicChangeBody};
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::topics::is_internal_topic;
use trimaran_broker_rest_common::json::json_line;
use trimaran_broker_rest_common::params::{PathParams, bad_request, group_id, topic_name};
use trimaran_broker_rest_common::strict_body::{OptionalStrictBody, StrictBody};
use trimaran_broker_rest_common::{Caller, DocumentedRoutes, HttpResult};
use trimaran_transport::routing::{FurtherMethods as _, get, post};

use crate::views;

/// The method, the path and the summary of each starting point.
const STARTING_POINTS: [(&str, &str, &str); 13] = [
    ("GET", paths::TOPICS, "List the topics"),
    ("PUT", paths::TOPIC, "Create a topic, unless it exists"),
    ("POST", paths::RECORDS, "Write records"),
    (
        "GET",
        paths::RECORDS,
        "Read or follow records from a cursor",
    ),
    (
        "POST",
        paths::GROUP_RECEIVE,
        "Share a topic among workers, in order",
    ),
    ("GET", paths::GROUPS, "List the groups"),
    (
        "POST",
        paths::QUEUE_RECEIVE,
        "Share a topic among workers, record by record",
    ),
    ("GET", paths::QUEUES, "List the queues"),
    (
        "POST",
        paths::TRANSACTIONS,
        "Write records and acknowledge a receipt atomically",
    ),
    ("POST", paths::TOKENS, "Issue a token for one topic"),
    ("GET", paths::HEALTH, "Check the cluster"),
    (
        "GET",
        "/openapi.json",
        "Describe every route for a code generator",
    ),
    ("GET", "/docs", "Describe every route for people"),
];

/// The body of a deletion, which would ignore any field.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct NoFields {}

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::INDEX, get(index))
        .route(
            paths::TOPIC,
            get(views::topic)
                .or_put(declare_topic)
                .or_patch(change_topic)
                .or_delete(delete_topic),
        )
        .route(paths::GROUPS, get(list_groups))
        .route(paths::GROUP, get(describe_group).or_delete(delete_group))
        .route(paths::GROUP_SEEK, post(seek_group))
}

async fn index() -> HttpResult {
    let routes = STARTING_POINTS.map(|(method, path, summary)| IndexedRoute {
        method: method.to_owned(),
        path: path.to_owned(),
        summary: summary.to_owned(),
    });
    json_line(&ApiIndex {
        routes: routes.into(),
    })
}

fn reject_query(uri: &Uri) -> Result<(), ApiError> {
    match uri.query() {
        None | Some("") => Ok(()),
        Some(_) => Err(bad_request(
            "this route accepts no parameters in its query".to_owned(),
        )),
    }
}

/// Rejects what a client may mistake for a condition or a dry run, because the change would ignore it.
fn reject_modifiers(uri: &Uri, headers: &HeaderMap) -> Result<(), ApiError> {
    reject_query(uri)?;
    let unsupported = [
        header::IF_MATCH,
        header::IF_NONE_MATCH,
        header::CONTENT_RANGE,
    ];
    match unsupported
        .into_iter()
        .find(|name| headers.contains_key(name))
    {
        Some(name) => Err(bad_request(format!("the header '{name}' is not supported"))),
        None => Ok(()),
    }
}

async fn declare_topic(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
    OptionalStrictBody(body): OptionalStrictBody<TopicBody>,
) -> HttpResult {
    reject_modifiers(&uri, &headers)?;
    let (outline, is_new) = ops
        .settings
        .declare_topic(&context, &topic_name(&path.topic)?, body)
        .await?;
    let status = match is_new {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    Ok((status, json_line(&outline)?).into_response())
}

async fn change_topic(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
    StrictBody(body): StrictBody<TopicChangeBody>,
) -> HttpResult {
    reject_modifiers(&uri, &headers)?;
    json_line(
        &ops.settings
            .change_topic(&context, &topic_name(&path.topic)?, body)
            .await?,
    )
}

async fn delete_topic(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
    _: OptionalStrictBody<NoFields>,
) -> HttpResult {
    reject_modifiers(&uri, &headers)?;
    let topic = topic_name(&path.topic)?;
    if is_internal_topic(topic.as_str()) {
        let message =
            format!("{topic} holds the cluster's own state, so this route does not delete it");
        return Err(bad_request(message).into());
    }
    ops.topics.delete_topic(&context, &topic, false).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn list_groups(Caller { ops, context, .. }: Caller, uri: Uri) -> HttpResult {
    reject_query(&uri)?;
    let listed = ops.groups.list_groups(&context).await?.into_iter();
    let mut groups: Vec<_> = listed
        .map(|group| GroupListEntry {
            group: group.overview.group_id,
            members: group.overview.members,
        })
        .collect();
    groups.sort_by(|left, right| left.group.cmp(&right.group));
    json_line(&GroupList { groups })
}

async fn describe_group(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
) -> HttpResult {
    reject_query(&uri)?;
    let group = group_id(&path.group)?;
    let description = ops.groups.describe_group(&context, &group).await?;
    let lag = ops.groups.group_lag(&context, &group).await?;
    let incidents = ops.groups.count_incidents(&context, &group).await?;
    let members = description.members.iter().map(|member| GroupMemberStatus {
        member: member.member.to_string(),
        is_http: member.is_http_consumer(),
    });
    let partitions = lag.partitions.iter().map(|lag| GroupPartitionStatus {
        topic: lag.partition.topic.clone(),
        partition: lag.partition.partition,
        offset: lag.committed_offset,
        end_offset: lag.high_watermark,
        lag: lag.records(),
        member: lag
            .consumer
            .as_ref()
            .map(|consumer| consumer.member_id.clone()),
    });
    json_line(&GroupStatus {
        group: group.to_string(),
        members: members.collect(),
        partitions: partitions.collect(),
        lag: lag.total_records(),
        is_incomplete: lag.partitions.is_empty()
            || lag.partitions.iter().any(|lag| lag.records().is_none()),
        expired_leases: incidents.expired_leases,
        skipped_offsets: incidents.skipped_offsets,
    })
}

async fn delete_group(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
    _: OptionalStrictBody<NoFields>,
) -> HttpResult {
    reject_modifiers(&uri, &headers)?;
    let group = group_id(&path.group)?;
    // The deletion would also accept a queue of this name, which the description rejects.
    ops.groups.describe_group(&context, &group).await?;
    ops.groups.delete_group(&context, &group).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn seek_group(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
    StrictBody(body): StrictBody<GroupSeekBody>,
) -> HttpResult {
    reject_modifiers(&uri, &headers)?;
    json_line(
        &ops.consumers
            .seek_group(&context, &ops.groups, &group_id(&path.group)?, body)
            .await?,
    )
}
