//! `/v3/clusters/{cluster}/topics/{topic}/configs`: reads one or all settings of a topic, or the
//! settings of every topic.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::{SettingData, TopicConfigData};
use trimaran_metadata::MetadataImage;
use trimaran_types::TopicName;

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use super::topics;
use crate::rest::{Caller, HttpResult, setting_values};

const LIST_KIND: &str = "KafkaTopicConfigList";

/// Lists every setting of a topic with its effective value.
pub(in crate::rest) async fn configs(request: ClusterPath) -> HttpResult {
    let (name, resolved) = topics::resolve_path_topic(&request).await?;
    let data = describe_configs(&request.service, resolved.image(), &name);
    let subpath = format!("/topics/{name}/configs");
    Ok(list(&request.service, (LIST_KIND, &subpath), data)?)
}

/// Lists the settings of all topics.
pub(in crate::rest) async fn list_for_all_topics(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let topics = image.topics.iter();
    let data = topics.flat_map(|topic| describe_configs(service, &image, &topic.name));
    Ok(list(service, (LIST_KIND, "/topics/-/configs"), data)?)
}

/// Returns one setting of a topic.
pub(in crate::rest) async fn config(request: ClusterPath) -> HttpResult {
    let (name, resolved) = topics::resolve_path_topic(&request).await?;
    let key = request.path.at(2);
    let mut settings =
        setting_values::describe_topic(&request.service, resolved.image(), &name).into_iter();
    let Some(setting) = settings.find(|setting| setting.name == key) else {
        let truncated: String = key.chars().take(64).collect();
        let message = format!("Config {truncated} cannot be found for TOPIC {name}.");
        return Err(ApiError::new(404, message).into());
    };
    let data = to_config_data(&request.service, &name, setting);
    Ok(json(StatusCode::OK, &data)?)
}

fn describe_configs(
    service: &Caller,
    image: &MetadataImage,
    topic: &TopicName,
) -> impl Iterator<Item = TopicConfigData> {
    let settings = setting_values::describe_topic(service, image, topic).into_iter();
    settings.map(|setting| to_config_data(service, topic, setting))
}

fn to_config_data(service: &Caller, topic: &TopicName, setting: SettingData) -> TopicConfigData {
    let key = &setting.name;
    let subpath = format!("/topics/{topic}/configs/{key}");
    let crn = format!("/topic={topic}/config={key}");
    TopicConfigData {
        kind: "KafkaTopicConfig".to_owned(),
        metadata: Links(service).resource(&subpath, &crn),
        cluster_id: service.cluster_id(),
        topic_name: topic.clone(),
        setting,
    }
}
