//! Reads broker settings: a broker's dynamic settings and those in its configuration file, and the
//! cluster-wide settings.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures_util::future::join_all;
use trimaran_api::ApiError;
use trimaran_api::rest::{BrokerConfigData, SettingData};
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::BrokerId;

use super::brokers;
use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use crate::rest::file_settings::file_settings;
use crate::rest::{Caller, HttpResult, setting_values};

/// The resource whose settings are read.
#[derive(Debug, Clone)]
enum ConfigScope {
    /// A broker, with the settings from its configuration file.
    Broker(BrokerId, BTreeMap<String, String>),
    Cluster,
}

/// Lists the settings of one broker.
pub(in crate::rest) async fn list_for_broker(request: ClusterPath) -> HttpResult {
    let image = request.service.image();
    let scope = ConfigScope::for_broker(
        &request.service,
        brokers::resolve_broker(&image, &request.path)?,
    )
    .await;
    list_response(
        &request.service,
        &image,
        ("KafkaBrokerConfigList", &scope.path()),
        &[scope],
    )
}

/// Lists the settings of every broker in service.
pub(in crate::rest) async fn list_for_all_brokers(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let active = image.brokers.iter().filter(|broker| broker.is_active());
    let scopes = join_all(active.map(|broker| ConfigScope::for_broker(service, broker))).await;
    list_response(
        service,
        &image,
        ("KafkaBrokerConfigList", "/brokers/-/configs"),
        &scopes,
    )
}

/// Returns one setting of one broker.
pub(in crate::rest) async fn get_for_broker(request: ClusterPath) -> HttpResult {
    let image = request.service.image();
    let scope = ConfigScope::for_broker(
        &request.service,
        brokers::resolve_broker(&image, &request.path)?,
    )
    .await;
    single_response(&request.service, &image, &scope, request.path.at(2))
}

/// Lists the cluster-wide settings.
pub(in crate::rest) async fn list_for_cluster(request: ClusterPath) -> HttpResult {
    let (service, scope) = (&request.service, ConfigScope::Cluster);
    list_response(
        service,
        &service.image(),
        ("KafkaClusterConfigList", &scope.path()),
        &[scope],
    )
}

/// Returns one cluster-wide setting.
pub(in crate::rest) async fn get_for_cluster(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    single_response(
        service,
        &service.image(),
        &ConfigScope::Cluster,
        request.path.at(1),
    )
}

fn list_response(
    service: &Caller,
    image: &MetadataImage,
    kind_and_path: (&str, &str),
    scopes: &[ConfigScope],
) -> HttpResult {
    let data = scopes.iter().flat_map(|scope| {
        let settings = scope.settings(service, image).into_iter();
        settings.map(move |setting| to_config_data(service, scope, setting))
    });
    Ok(list(service, kind_and_path, data)?)
}

fn single_response(
    service: &Caller,
    image: &MetadataImage,
    scope: &ConfigScope,
    name: &str,
) -> HttpResult {
    let mut settings = scope.settings(service, image).into_iter();
    let Some(setting) = settings.find(|setting| setting.name == name) else {
        let truncated: String = name.chars().take(64).collect();
        let message = match scope {
            ConfigScope::Broker(id, _) => {
                format!("Config {truncated} cannot be found for BROKER {id}.")
            }
            ConfigScope::Cluster => {
                format!("Config {truncated} cannot be found for CLUSTER BROKER.")
            }
        };
        return Err(ApiError::new(404, message).into());
    };
    Ok(json(
        StatusCode::OK,
        &to_config_data(service, scope, setting),
    )?)
}

impl ConfigScope {
    async fn for_broker(service: &Caller, for_broker: &BrokerRegistration) -> Self {
        Self::Broker(
            for_broker.broker_id,
            file_settings(service, for_broker).await,
        )
    }

    fn settings(&self, service: &Caller, image: &MetadataImage) -> Vec<SettingData> {
        match self {
            Self::Broker(id, file) => {
                setting_values::describe_broker(image, *id, file, service.default_settings())
            }
            Self::Cluster => setting_values::describe_cluster(image),
        }
    }

    fn path(&self) -> String {
        match self {
            Self::Broker(id, _) => format!("/brokers/{id}/configs"),
            Self::Cluster => "/broker-configs".to_owned(),
        }
    }

    /// Returns the part of the setting's resource name (CRN) that follows the cluster's.
    fn crn(&self, name: &str) -> String {
        match self {
            Self::Broker(id, _) => format!("/broker={id}/config={name}"),
            Self::Cluster => format!("/broker-config={name}"),
        }
    }
}

fn to_config_data(service: &Caller, scope: &ConfigScope, setting: SettingData) -> BrokerConfigData {
    let (broker_id, config_type, kind) = match scope {
        ConfigScope::Broker(id, _) => (Some(*id), None, "KafkaBrokerConfig"),
        ConfigScope::Cluster => (None, Some("BROKER".to_owned()), "KafkaClusterConfig"),
    };
    let name = &setting.name;
    let subpath = format!("{}/{name}", scope.path());
    BrokerConfigData {
        kind: kind.to_owned(),
        metadata: Links(service).resource(&subpath, &scope.crn(name)),
        cluster_id: service.cluster_id(),
        broker_id,
        config_type,
        setting,
    }
}
