//! The diagnosis routes: the brokers' problems, the cluster's health, explanations and group lag.

use axum::Json;
use axum::extract::Query;
use trimaran_api::problems::ClusterProblemsResponse;
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::groups::parse_group_id;
use trimaran_broker_ops::wall_clock;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, bad_request, partition_index, topic_name,
};
use trimaran_broker_rest_common::{Caller, HttpError};
use trimaran_diagnosis::can_stop::{StopReport, StoppingNodes};
use trimaran_diagnosis::{
    Diagnosis, Explanation, LagFilter, LagReport, ProcessManager, Subject, Verdict,
};
use trimaran_transport::routing::get;
use trimaran_types::{BrokerId, PartitionIndex, TopicPartition};

use super::v3::consumer_groups::to_lag_data;

type JsonResult<T> = Result<Json<T>, HttpError>;

/// Returns the routes that only the client listener serves.
pub(super) fn routes() -> DocumentedRoutes {
    let explain_with = |subject: fn(&PathParams) -> Result<Subject, ApiError>| {
        get(move |caller, path: PathParams, query| async move {
            explain(caller, subject(&path)?, query).await
        })
    };
    DocumentedRoutes::new()
        .route(paths::BROKER_PROBLEMS, get(cluster_problems))
        .route(paths::HEALTH, get(health))
        .route(paths::CAN_STOP, get(can_stop))
        .route(paths::EXPLAIN_QUORUM, explain_with(|_| Ok(Subject::Quorum)))
        .route(
            paths::EXPLAIN_BROKER,
            explain_with(|path| broker_id(path).map(Subject::Broker)),
        )
        .route(
            paths::EXPLAIN_PARTITION,
            explain_with(|path| partition(path).map(Subject::Partition)),
        )
        .route(
            paths::EXPLAIN_REASSIGNMENT,
            explain_with(|path| partition(path).map(Subject::Reassignment)),
        )
        .route(paths::GROUP_LAG, get(group_lag))
}

async fn cluster_problems(caller: Caller) -> JsonResult<ClusterProblemsResponse> {
    let problems = caller
        .ops
        .diagnosis
        .describe_cluster_problems(&caller.context);
    let brokers = problems.await?;
    Ok(Json(ClusterProblemsResponse { brokers }))
}

/// Responds with status 200 whatever the verdict is, so that a client can tell an unhealthy cluster
/// from a broker that cannot serve the request.
async fn health(caller: Caller, query: QueryArgs) -> JsonResult<Diagnosis<Verdict>> {
    let manager = process_manager(&query)?;
    Ok(Json(
        caller
            .ops
            .diagnosis
            .health(&caller.context, manager)
            .await?,
    ))
}

/// Responds with status 200 whether or not the nodes can stop.
async fn can_stop(
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> JsonResult<StopReport> {
    let nodes = StoppingNodes::from_query(&query)?;
    let report = caller.ops.diagnosis.can_stop(&caller.context, nodes);
    Ok(Json(report.await?))
}

async fn explain(
    caller: Caller,
    subject: Subject,
    query: QueryArgs,
) -> JsonResult<Diagnosis<Explanation>> {
    let manager = process_manager(&query)?;
    let diagnosis = caller
        .ops
        .diagnosis
        .explain(&caller.context, &subject, manager);
    Ok(Json(diagnosis.await?))
}

async fn group_lag(caller: Caller, path: PathParams, query: QueryArgs) -> JsonResult<LagReport> {
    let group = &path.group;
    let filter = lag_filter(&query)?;
    let lag = caller
        .ops
        .groups
        .group_lag(&caller.context, &parse_group_id(group)?)
        .await?;
    let partitions = lag.partitions.into_iter();
    let lags = partitions
        .map(|lag| to_lag_data(&caller, group, lag))
        .collect();
    Ok(Json(LagReport::new(
        group.to_owned(),
        wall_clock::now(),
        lags,
        &filter,
    )))
}

fn process_manager(query: &QueryArgs) -> Result<ProcessManager, ApiError> {
    let Some(name) = query.text(ProcessManager::PARAMETER) else {
        return Ok(trimaran_broker_ops::diagnosis::local_process_manager());
    };
    ProcessManager::from_name(name).ok_or_else(|| {
        let names = ProcessManager::ALL.map(ProcessManager::name).join(" or ");
        bad_request(format!("'{}' must be {names}", ProcessManager::PARAMETER))
    })
}

fn lag_filter(query: &QueryArgs) -> Result<LagFilter, ApiError> {
    let index = |number: u64| {
        let index = u32::try_from(number).map(PartitionIndex);
        index.map_err(|_| {
            bad_request(format!(
                "invalid value '{number}' for 'partition': it is too large"
            ))
        })
    };
    Ok(LagFilter {
        topic: query.text("topic").map(topic_name).transpose()?,
        partition: query.number("partition")?.map(index).transpose()?,
    })
}

fn broker_id(path: &PathParams) -> Result<BrokerId, ApiError> {
    path.broker.parse().map(BrokerId).map_err(|_| {
        let truncated: String = path.broker.chars().take(64).collect();
        ApiError::new(404, format!("'{truncated}' is not a broker id"))
    })
}

fn partition(path: &PathParams) -> Result<TopicPartition, ApiError> {
    Ok(TopicPartition {
        topic: topic_name(&path.topic)?,
        partition: partition_index(&path.partition)?,
    })
}
