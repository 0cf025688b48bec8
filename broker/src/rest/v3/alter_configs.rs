//! Changes topic settings: `PUT` and `DELETE` for a single setting, and `POST …/configs:alter` for
//! several settings of one or more topics.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::StreamExt as _;
use trimaran_api::ApiError;
use trimaran_api::controller::AlterTopicConfigsRequest;
use trimaran_api::rest::{
    AlterTopicsConfigsBody, TopicConfigChanges, TopicConfigFailure, TopicConfigFailures,
};
use trimaran_metadata::settings::{removed_setting, topic_setting};
use trimaran_types::TopicName;

use super::cluster_request::ClusterRequest;
use super::config_changes::{ConfigChanges, to_config_entries};
use super::response::json;
use crate::rest::path_params::topic_name;
use crate::rest::setting_changes::alter_topic_configs;
use crate::rest::{Caller, HttpResult};

/// Number of topics that are changed concurrently. The controllers combine concurrent changes into
/// one log entry.
const TOPIC_CONCURRENCY: usize = 16;

/// Sets one setting, and responds once the change is committed.
pub(in crate::rest) async fn set_topic_config(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_set(&mut request, 2).await?;
    apply_changes(&request.service, &name, changes).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Resets one setting to its default, and responds once the change is committed.
pub(in crate::rest) async fn reset_topic_config(request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::reset(&request, 2);
    apply_changes(&request.service, &name, changes).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Changes several settings atomically, and responds once the change is committed.
pub(in crate::rest) async fn batch_alter_topic_configs(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.service, &name, changes).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Changes settings of several topics, atomically per topic. If any topic fails, the response is
/// 207 and lists the failures.
pub(in crate::rest) async fn alter_topics(mut request: ClusterRequest) -> HttpResult {
    let body: AlterTopicsConfigsBody = request.read_body().await?;
    let validate_only = body.validate_only;
    let service = &request.service;
    let outcomes = futures_util::stream::iter(body.data)
        .map(|topic| async move {
            let topic_name = topic.topic_name.clone();
            let error = apply_topic_entry(service, topic, validate_only)
                .await
                .err()?;
            Some(TopicConfigFailure {
                topic_name,
                error_code: error.body.error_code,
                message: error.body.message,
            })
        })
        .buffered(TOPIC_CONCURRENCY);
    let failures: Vec<_> = outcomes.filter_map(std::future::ready).collect().await;
    if failures.is_empty() {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Ok(json(
        StatusCode::MULTI_STATUS,
        &TopicConfigFailures { failures },
    )?)
}

async fn apply_topic_entry(
    service: &Caller,
    topic: TopicConfigChanges,
    validate_only: bool,
) -> Result<(), ApiError> {
    let name = topic_name(&topic.topic_name)?;
    let changes = ConfigChanges {
        entries: to_config_entries(topic.configs)?,
        validate_only,
    };
    apply_changes(service, &name, changes).await
}

async fn apply_changes(
    service: &Caller,
    topic: &TopicName,
    changes: ConfigChanges,
) -> Result<(), ApiError> {
    let request = AlterTopicConfigsRequest {
        configs: changes.entries.clone(),
        validate_only: changes.validate_only,
    };
    let exists = |name: &str| topic_setting(name).is_some() || removed_setting(name).is_some();
    let changed = alter_topic_configs(service, topic, &request).await;
    changed.map_err(|error| changes.adjust_error(error, exists))
}
