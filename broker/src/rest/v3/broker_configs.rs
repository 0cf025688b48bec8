//! Reads and changes broker settings: those of one broker under `/brokers/{broker}/configs`, and
//! the cluster-wide ones under `/broker-configs`.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::rest::{BrokerConfigData, SettingData};
use trimaran_types::BrokerId;

use super::brokers::resolve_broker;
use super::cluster_request::{ClusterPath, ClusterRequest};
use super::config_changes::ConfigChanges;
use super::links::Links;
use super::response::{json, list};
use crate::ops::settings::SettingsResource;
use crate::rest::{Caller, HttpResult};

const BROKER_LIST_KIND: &str = "KafkaBrokerConfigList";

/// Lists the settings of one broker.
pub(in crate::rest) async fn list_for_broker(request: ClusterPath) -> HttpResult {
    let (scope, settings) = describe_broker(&request).await?;
    list_response(&request.caller, BROKER_LIST_KIND, scope, settings)
}

/// Lists the settings of every broker in caller.
pub(in crate::rest) async fn list_for_all_brokers(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let brokers = caller.ops.list_broker_settings(&caller.context).await;
    let data = brokers.into_iter().flat_map(|(id, settings)| {
        let settings = settings.into_iter();
        settings.map(move |setting| to_config_data(caller, ConfigScope::Broker(id), setting))
    });
    Ok(list(
        caller,
        (BROKER_LIST_KIND, "/brokers/-/configs"),
        data,
    )?)
}

/// Returns one setting of one broker.
pub(in crate::rest) async fn get_for_broker(request: ClusterPath) -> HttpResult {
    let (scope, settings) = describe_broker(&request).await?;
    single_response(&request.caller, scope, settings, request.path.at(2))
}

/// Lists the cluster-wide settings.
pub(in crate::rest) async fn list_for_cluster(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let settings = caller.ops.describe_cluster_settings(&caller.context);
    list_response(
        caller,
        "KafkaClusterConfigList",
        ConfigScope::Cluster,
        settings,
    )
}

/// Returns one cluster-wide setting.
pub(in crate::rest) async fn get_for_cluster(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let settings = caller.ops.describe_cluster_settings(&caller.context);
    single_response(caller, ConfigScope::Cluster, settings, request.path.at(1))
}

/// Sets one setting of one broker.
pub(in crate::rest) async fn set_broker_config(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_set(&mut request, 2).await?;
    apply_changes(&request.caller, broker, changes).await
}

/// Unsets one setting of one broker.
pub(in crate::rest) async fn reset_broker_config(request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::reset(&request, 2);
    apply_changes(&request.caller, broker, changes).await
}

/// Changes several settings of one broker atomically.
pub(in crate::rest) async fn batch_alter_broker_configs(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.caller, broker, changes).await
}

/// Sets one cluster-wide setting.
pub(in crate::rest) async fn set_cluster_config(mut request: ClusterRequest) -> HttpResult {
    let changes = ConfigChanges::read_set(&mut request, 1).await?;
    apply_changes(&request.caller, SettingsResource::Cluster, changes).await
}

/// Unsets one cluster-wide setting.
pub(in crate::rest) async fn reset_cluster_config(request: ClusterRequest) -> HttpResult {
    apply_changes(
        &request.caller,
        SettingsResource::Cluster,
        ConfigChanges::reset(&request, 1),
    )
    .await
}

/// Changes several cluster-wide settings atomically.
pub(in crate::rest) async fn batch_alter_cluster_configs(
    mut request: ClusterRequest,
) -> HttpResult {
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.caller, SettingsResource::Cluster, changes).await
}

/// Describes the settings of the broker that the path names.
async fn describe_broker(
    request: &ClusterPath,
) -> Result<(ConfigScope, Vec<SettingData>), ApiError> {
    let caller = &request.caller;
    let id = resolve_broker(caller, &request.path)?.broker_id;
    let settings = caller.ops.describe_broker_settings(&caller.context, id);
    Ok((ConfigScope::Broker(id), settings.await?))
}

/// Returns the registered broker that the path names.
fn target_broker(request: &ClusterRequest) -> Result<SettingsResource, ApiError> {
    let broker = resolve_broker(&request.caller, &request.path)?;
    Ok(SettingsResource::Broker(broker.broker_id))
}

async fn apply_changes(
    caller: &Caller,
    resource: SettingsResource,
    changes: ConfigChanges,
) -> HttpResult {
    changes.apply(caller, &resource).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn list_response(
    caller: &Caller,
    kind: &str,
    scope: ConfigScope,
    settings: Vec<SettingData>,
) -> HttpResult {
    let settings = settings.into_iter();
    let data = settings.map(|setting| to_config_data(caller, scope, setting));
    Ok(list(caller, (kind, &scope.path()), data)?)
}

fn single_response(
    caller: &Caller,
    scope: ConfigScope,
    settings: Vec<SettingData>,
    name: &str,
) -> HttpResult {
    let Some(setting) = settings.into_iter().find(|setting| setting.name == name) else {
        let truncated: String = name.chars().take(64).collect();
        let message = match scope {
            ConfigScope::Broker(id) => {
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
        &to_config_data(caller, scope, setting),
    )?)
}

/// The resource whose settings are read.
#[derive(Debug, Clone, Copy)]
enum ConfigScope {
    Broker(BrokerId),
    Cluster,
}

impl ConfigScope {
    fn path(self) -> String {
        match self {
            Self::Broker(id) => format!("/brokers/{id}/configs"),
            Self::Cluster => "/broker-configs".to_owned(),
        }
    }

    /// Returns the part of the setting's resource name (CRN) that follows the cluster's.
    fn crn(self, name: &str) -> String {
        match self {
            Self::Broker(id) => format!("/broker={id}/config={name}"),
            Self::Cluster => format!("/broker-config={name}"),
        }
    }
}

fn to_config_data(caller: &Caller, scope: ConfigScope, setting: SettingData) -> BrokerConfigData {
    let (broker_id, config_type, kind) = match scope {
        ConfigScope::Broker(id) => (Some(id), None, "KafkaBrokerConfig"),
        ConfigScope::Cluster => (None, Some("BROKER".to_owned()), "KafkaClusterConfig"),
    };
    let name = &setting.name;
    let subpath = format!("{}/{name}", scope.path());
    BrokerConfigData {
        kind: kind.to_owned(),
        metadata: Links(caller).resource(&subpath, &scope.crn(name)),
        cluster_id: caller.ops.cluster_id(),
        broker_id,
        config_type,
        setting,
    }
}
