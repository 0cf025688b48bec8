//! Handlers for a group's lag, per partition and in total.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::{LagData, LagSummaryData};
use trimaran_broker_ops::groups::PartitionLag;
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::TopicPartition;

use super::{GroupPath, subpath};
use crate::v3::links::Links;
use crate::v3::response::list;

/// Lists the lag in every partition that the group uses.
pub(crate) async fn lags(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    let lag = caller.ops.groups.group_lag(&caller.context, &group).await?;
    let lags = lag.partitions.into_iter().filter(PartitionLag::is_used);
    let data = lags.map(|lag| to_lag_data(&caller, group.as_str(), lag));
    let subpath = format!("{}/lags", subpath(group.as_str()));
    Ok(list(&caller, "KafkaConsumerLagList", &subpath, data)?)
}

/// Returns the lag in one partition.
pub(crate) async fn lag(request: GroupPath) -> HttpResult {
    let caller = &request.caller;
    let group = &request.group;
    let requested = TopicPartition {
        topic: topic_name(&request.path.topic)?,
        partition: partition_index(&request.path.partition)?,
    };
    let lag = caller.ops.groups.group_lag(&caller.context, group).await?;
    let mut lags = lag.partitions.into_iter().filter(PartitionLag::is_used);
    let Some(lag) = lags.find(|lag| lag.partition == requested) else {
        let message =
            format!("group '{group}' has no committed offset or assignment for {requested}");
        return Err(ApiError::new(404, message).into());
    };
    let data = to_lag_data(caller, group.as_str(), lag);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Returns the maximum and the total lag.
pub(crate) async fn lag_summary(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    let lag = caller.ops.groups.group_lag(&caller.context, &group).await?;
    let max_lag = lag.most_lagging();
    let consumer = max_lag.and_then(|lag| lag.consumer.clone());
    let consumer = consumer.unwrap_or_default();
    let subpath = format!("{}/lag-summary", subpath(group.as_str()));
    let name = format!("/consumer-group={group}/lag-summary");
    let data = LagSummaryData {
        kind: "KafkaConsumerGroupLagSummary".to_owned(),
        metadata: Links(&caller).resource(&subpath, &name),
        cluster_id: caller.ops.metadata.cluster_id(),
        consumer_group_id: group.to_string(),
        max_lag_consumer_id: consumer.member_id,
        max_lag_instance_id: consumer.instance_id,
        max_lag_client_id: consumer.client_id,
        max_lag_topic_name: max_lag.map(|lag| lag.partition.topic.clone()),
        max_lag_partition_id: max_lag.map(|lag| lag.partition.partition),
        max_lag: max_lag.and_then(PartitionLag::records).unwrap_or(0),
        max_lag_seconds: lag.max_seconds(),
        total_lag: lag.total_records(),
        is_incomplete: lag.is_incomplete(),
    };
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Converts the lag in one partition into its v3 resource.
pub(crate) fn to_lag_data(caller: &Caller, group: &str, lag: PartitionLag) -> LagData {
    let records = lag.records();
    let consumer = lag.consumer.unwrap_or_default();
    let TopicPartition { topic, partition } = lag.partition;
    let subpath = format!("{}/lags/{topic}/partitions/{partition}", subpath(group));
    let name = format!("/consumer-group={group}/lag={topic}/partition={partition}");
    LagData {
        kind: "KafkaConsumerLag".to_owned(),
        metadata: Links(caller).resource(&subpath, &name),
        cluster_id: caller.ops.metadata.cluster_id(),
        consumer_group_id: group.to_owned(),
        topic_name: topic,
        partition_id: partition,
        current_offset: lag.committed_offset,
        log_end_offset: lag.high_watermark,
        lag: records,
        lag_seconds: lag.seconds,
        consumer_id: consumer.member_id,
        instance_id: consumer.instance_id,
        client_id: consumer.client_id,
    }
}
