//! `/v3/clusters/{cluster}/topics/{topic}/configs`: reads and changes the settings of one topic or
//! of several.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::StreamExt as _;
use trimaran_api::ApiError;
use trimaran_api::rest::{
    AlterTopicsConfigsBody, SettingData, TopicConfigChanges, TopicConfigData, TopicConfigFailure,
    TopicConfigFailures,
};
use trimaran_types::TopicName;

use super::cluster_request::{ClusterPath, ClusterRequest};
use super::config_changes::{ConfigChanges, to_config_entries};
use super::links::Links;
use super::response::{json, list};
use crate::ops::settings::{InheritedFrom, SettingsResource};
use crate::rest::path_params::topic_name;
use crate::rest::{Caller, HttpResult};

const LIST_KIND: &str = "KafkaTopicConfigList";
/// Number of topics that are changed concurrently. The controllers combine concurrent changes into
/// one log entry.
const TOPIC_CONCURRENCY: usize = 16;

/// Lists every setting of a topic with its effective value.
pub(in crate::rest) async fn configs(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let (name, settings) = describe(&request).await?;
    let settings = settings.into_iter();
    let data = settings.map(|setting| to_config_data(caller, &name, setting));
    let subpath = format!("/topics/{name}/configs");
    Ok(list(caller, (LIST_KIND, &subpath), data)?)
}

/// Lists the settings of all topics.
pub(in crate::rest) async fn list_for_all_topics(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let topics = caller.ops.list_topic_settings(&caller.context);
    let data = topics.into_iter().flat_map(|(name, settings)| {
        let settings = settings.into_iter();
        settings.map(move |setting| to_config_data(caller, &name, setting))
    });
    Ok(list(caller, (LIST_KIND, "/topics/-/configs"), data)?)
}

/// Returns one setting of a topic.
pub(in crate::rest) async fn config(request: ClusterPath) -> HttpResult {
    let (name, settings) = describe(&request).await?;
    let key = request.path.at(2);
    let Some(setting) = settings.into_iter().find(|setting| setting.name == key) else {
        let truncated: String = key.chars().take(64).collect();
        let message = format!("Config {truncated} cannot be found for TOPIC {name}.");
        return Err(ApiError::new(404, message).into());
    };
    let data = to_config_data(&request.caller, &name, setting);
    Ok(json(StatusCode::OK, &data)?)
}

/// Sets one setting, and responds once the change is committed.
pub(in crate::rest) async fn set_topic_config(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_set(&mut request, 2).await?;
    changes
        .apply(&request.caller, &SettingsResource::Topic(name))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Resets one setting to its default, and responds once the change is committed.
pub(in crate::rest) async fn reset_topic_config(request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::reset(&request, 2);
    changes
        .apply(&request.caller, &SettingsResource::Topic(name))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Changes several settings atomically, and responds once the change is committed.
pub(in crate::rest) async fn batch_alter_topic_configs(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    changes
        .apply(&request.caller, &SettingsResource::Topic(name))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Changes settings of several topics, atomically per topic. If any topic fails, the response is
/// 207 and lists the failures.
pub(in crate::rest) async fn alter_topics(mut request: ClusterRequest) -> HttpResult {
    let body: AlterTopicsConfigsBody = request.read_body().await?;
    let validate_only = body.validate_only;
    let caller = &request.caller;
    let outcomes = futures_util::stream::iter(body.data)
        .map(|topic| async move {
            let topic_name = topic.topic_name.clone();
            let error = apply_topic_entry(caller, topic, validate_only)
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
    caller: &Caller,
    topic: TopicConfigChanges,
    validate_only: bool,
) -> Result<(), ApiError> {
    let name = topic_name(&topic.topic_name)?;
    let changes = ConfigChanges {
        entries: to_config_entries(topic.configs)?,
        validate_only,
    };
    changes.apply(caller, &SettingsResource::Topic(name)).await
}

/// Describes the settings of the topic that the path names.
async fn describe(request: &ClusterPath) -> Result<(TopicName, Vec<SettingData>), ApiError> {
    let (ops, context) = (&request.caller.ops, &request.caller.context);
    let name = topic_name(request.path.at(1))?;
    let settings = ops
        .describe_topic_settings(context, &name, InheritedFrom::Cluster)
        .await?;
    Ok((name, settings))
}

fn to_config_data(caller: &Caller, topic: &TopicName, setting: SettingData) -> TopicConfigData {
    let key = &setting.name;
    let subpath = format!("/topics/{topic}/configs/{key}");
    let crn = format!("/topic={topic}/config={key}");
    TopicConfigData {
        kind: "KafkaTopicConfig".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.cluster_id(),
        topic_name: topic.clone(),
        setting,
    }
}
