//! [`ConfigChanges`]: the setting changes in a request, for a topic, a broker or the cluster.

use trimaran_api::ApiError;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{AlterConfigEntry, AlterConfigsBody, ConfigOperation, SetConfigBody};
use trimaran_metadata::settings::{
    STATIC_BROKER_SETTINGS, broker_setting, removed_setting, topic_setting,
};
use trimaran_types::KafkaError;

use super::cluster_request::ClusterRequest;
use crate::ops::settings::SettingsResource;
use crate::rest::Caller;

/// Setting changes that are applied atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConfigChanges {
    pub(super) entries: Vec<ConfigEntry>,
    pub(super) validate_only: bool,
}

impl ConfigChanges {
    /// Parses `DELETE …/configs/{name}`, which resets a setting to its default. `name_index` is the
    /// index of the name among the path parameters.
    pub(super) fn reset(request: &ClusterRequest, name_index: usize) -> Self {
        Self::single(request.path.at(name_index), None)
    }

    /// Parses `PUT …/configs/{name}`. `name_index` is the index of the name among the path
    /// parameters.
    pub(super) async fn read_set(
        request: &mut ClusterRequest,
        name_index: usize,
    ) -> Result<Self, ApiError> {
        let body: SetConfigBody = request.read_body().await?;
        Ok(Self::single(request.path.at(name_index), Some(body.value)))
    }

    /// Parses `POST …/configs:alter`.
    pub(super) async fn read_alter(request: &mut ClusterRequest) -> Result<Self, ApiError> {
        let body: AlterConfigsBody = request.read_body().await?;
        Ok(Self {
            entries: to_config_entries(body.data)?,
            validate_only: body.validate_only,
        })
    }

    fn single(name: &str, value: Option<String>) -> Self {
        let name = name.to_owned();
        Self {
            entries: vec![ConfigEntry { name, value }],
            validate_only: false,
        }
    }

    /// Applies the changes, and returns once they are committed and in this broker's metadata. A
    /// setting that does not exist gives 404, as it does on reads and in Confluent's API.
    pub(super) async fn apply(
        self,
        caller: &Caller,
        resource: &SettingsResource,
    ) -> Result<(), ApiError> {
        let has_unknown_name = self.entries.iter().any(|it| !is_known(resource, &it.name));
        let (ops, context) = (&caller.ops, &caller.context);
        let altered = ops.alter_settings(context, resource, self.entries, self.validate_only);
        altered.await.map_err(|error| match error.code {
            KafkaError::InvalidConfig if has_unknown_name => ApiError::from(error).with_code(404),
            _ => error.into(),
        })
    }
}

/// Returns whether this kind of resource has a setting of this name, even one that cannot be set.
fn is_known(resource: &SettingsResource, name: &str) -> bool {
    match resource {
        SettingsResource::Topic(_) => {
            topic_setting(name).is_some() || removed_setting(name).is_some()
        }
        SettingsResource::Broker(_) | SettingsResource::Cluster => {
            broker_setting(name).is_some() || STATIC_BROKER_SETTINGS.contains(&name)
        }
    }
}

/// Converts the entries of an alter request into the controllers' format.
pub(super) fn to_config_entries(
    changes: Vec<AlterConfigEntry>,
) -> Result<Vec<ConfigEntry>, ApiError> {
    let entry = |change: AlterConfigEntry| {
        let name = change.name;
        let value = match (change.operation, change.value) {
            (ConfigOperation::Delete, _) => None,
            (ConfigOperation::Set, Some(value)) => Some(value),
            (ConfigOperation::Set, None) => {
                let message = format!("cannot set '{name}': it has no value");
                return Err(ApiError::kafka(KafkaError::InvalidConfig, message));
            }
        };
        Ok(ConfigEntry { name, value })
    };
    changes.into_iter().map(entry).collect()
}
