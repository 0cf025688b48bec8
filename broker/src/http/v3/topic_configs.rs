//! `/v3/clusters/{cluster}/topics/{topic}/configs`: a topic's settings, all and one, and those of every
//! topic.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::{SettingData, TopicConfigData};
use trimaran_metadata::MetadataImage;
use trimaran_types::TopicName;

use super::answer::{json, list};
use super::cluster_request::ClusterPath;
use super::links::Links;
use super::topics;
use crate::http::{Answer, Service, setting_values};

const LIST: &str = "KafkaTopicConfigList";

/// Every setting with its value in force.
pub(in crate::http) async fn configs(asked: ClusterPath) -> Answer {
    let (name, found) = topics::found(&asked).await?;
    let data = all_of(&asked.service, found.image(), &name);
    let below = format!("/topics/{name}/configs");
    Ok(list(&asked.service, (LIST, &below), data)?)
}

/// Every setting of every topic.
pub(in crate::http) async fn of_all_topics(asked: ClusterPath) -> Answer {
    let service = &asked.service;
    let image = service.image();
    let topics = image.topics.iter();
    let data = topics.flat_map(|topic| all_of(service, &image, &topic.name));
    Ok(list(service, (LIST, "/topics/-/configs"), data)?)
}

/// One setting.
pub(in crate::http) async fn config(asked: ClusterPath) -> Answer {
    let (name, found) = topics::found(&asked).await?;
    let key = asked.path.at(2);
    let mut all = setting_values::of_topic(&asked.service, found.image(), &name).into_iter();
    let Some(setting) = all.find(|setting| setting.name == key) else {
        let shown: String = key.chars().take(64).collect();
        let message = format!("Config {shown} cannot be found for TOPIC {name}.");
        return Err(ApiError::new(404, message).into());
    };
    let data = described(&asked.service, &name, setting);
    Ok(json(StatusCode::OK, &data)?)
}

fn all_of(
    service: &Service,
    image: &MetadataImage,
    topic: &TopicName,
) -> impl Iterator<Item = TopicConfigData> {
    let settings = setting_values::of_topic(service, image, topic).into_iter();
    settings.map(|setting| described(service, topic, setting))
}

fn described(service: &Service, topic: &TopicName, setting: SettingData) -> TopicConfigData {
    let key = &setting.name;
    let below = format!("/topics/{topic}/configs/{key}");
    let crn = format!("/topic={topic}/config={key}");
    TopicConfigData {
        kind: "KafkaTopicConfig".to_owned(),
        metadata: Links(service).resource(&below, &crn),
        cluster_id: service.cluster_id(),
        topic_name: topic.clone(),
        setting,
    }
}
