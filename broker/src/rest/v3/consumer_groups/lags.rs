//! Handlers for a group's lag, per partition and in total.

use axum::http::StatusCode;
use axum::response::Response;
use trimaran_api::ApiError;
use trimaran_api::rest::{LagData, LagSummaryData};
use trimaran_types::TopicPartition;

use super::describe::{GroupPath, subpath};
use super::lag_calculation::{self, PartitionLag};
use crate::rest::Caller;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::path_params::{partition_index, topic_name};
use crate::rest::v3::links::Links;
use crate::rest::v3::response::{json, list};

/// Lists the lag in every partition.
pub(in crate::rest) async fn lags(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, group) = (&request.service, request.path.at(1));
    let lags = lag_calculation::group_lags(service, &request.describe_group().await?).await;
    let data = lags.into_iter().map(|lag| to_lag_data(service, group, lag));
    let subpath = format!("{}/lags", subpath(group));
    Ok(list(service, ("KafkaConsumerLagList", &subpath), data)?)
}

/// Returns the lag in one partition.
pub(in crate::rest) async fn lag(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, path) = (&request.service, &request.path);
    let requested = TopicPartition {
        topic: topic_name(path.at(2))?,
        partition: partition_index(path.at(3))?,
    };
    let state = request.describe_group().await?;
    let mut lags = lag_calculation::group_lags(service, &state)
        .await
        .into_iter();
    let Some(lag) = lags.find(|lag| lag.partition == requested) else {
        let message = format!(
            "group '{}' has no committed offset or assignment for {requested}",
            state.description.group_id
        );
        return Err(ApiError::new(404, message).into());
    };
    Ok(json(
        StatusCode::OK,
        &to_lag_data(service, path.at(1), lag),
    )?)
}

/// Returns the maximum and the total lag.
pub(in crate::rest) async fn lag_summary(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, path) = (&request.service, &request.path);
    let state = request.describe_group().await?;
    let lags = lag_calculation::group_lags(service, &state).await;
    let max_lag = lags.iter().max_by_key(|lag| lag.records());
    let consumer = max_lag.and_then(|lag| lag.consumer.as_ref());
    let group = path.at(1);
    let name = format!("/consumer-group={group}/lag-summary");
    let data = LagSummaryData {
        kind: "KafkaConsumerGroupLagSummary".to_owned(),
        metadata: Links(service).resource(&format!("{}/lag-summary", subpath(group)), &name),
        cluster_id: service.cluster_id(),
        consumer_group_id: group.to_owned(),
        max_lag_consumer_id: consumer.map(|it| it.member.to_string()).unwrap_or_default(),
        max_lag_instance_id: consumer.and_then(|it| Some(it.instance.as_ref()?.to_string())),
        max_lag_client_id: consumer.map(|it| it.client.id.clone()).unwrap_or_default(),
        max_lag_topic_name: max_lag.map(|lag| lag.partition.topic.clone()),
        max_lag_partition_id: max_lag.map(|lag| lag.partition.partition),
        max_lag: max_lag.and_then(PartitionLag::records).unwrap_or(0),
        max_lag_seconds: lags
            .iter()
            .filter_map(|lag| lag.seconds)
            .fold(0.0, f64::max),
        total_lag: lags.iter().filter_map(PartitionLag::records).sum(),
    };
    Ok(json(StatusCode::OK, &data)?)
}

fn to_lag_data(service: &Caller, group: &str, lag: PartitionLag) -> LagData {
    let records = lag.records();
    let TopicPartition { topic, partition } = lag.partition;
    let subpath = format!("{}/lags/{topic}/partitions/{partition}", subpath(group));
    let name = format!("/consumer-group={group}/lag={topic}/partition={partition}");
    LagData {
        kind: "KafkaConsumerLag".to_owned(),
        metadata: Links(service).resource(&subpath, &name),
        cluster_id: service.cluster_id(),
        consumer_group_id: group.to_owned(),
        topic_name: topic,
        partition_id: partition,
        current_offset: lag.committed_offset,
        log_end_offset: lag.high_watermark,
        lag: records,
        lag_seconds: lag.seconds,
        consumer_id: lag
            .consumer
            .as_ref()
            .map(|it| it.member.to_string())
            .unwrap_or_default(),
        instance_id: lag
            .consumer
            .as_ref()
            .and_then(|it| Some(it.instance.as_ref()?.to_string())),
        client_id: lag.consumer.map(|it| it.client.id).unwrap_or_default(),
    }
}
