//! Changes dynamic broker settings: those of one broker under `/brokers/{broker}/configs`, and the
//! cluster-wide ones under `/broker-configs`.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::controller::AlterBrokerConfigsRequest;
use trimaran_metadata::settings::{STATIC_BROKER_SETTINGS, broker_setting};
use trimaran_types::BrokerId;

use super::brokers;
use super::cluster_request::ClusterRequest;
use super::config_changes::ConfigChanges;
use crate::rest::setting_changes::alter_broker_configs;
use crate::rest::{Caller, HttpResult};

/// Sets one setting of one broker.
pub(in crate::rest) async fn set_broker_config(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_set(&mut request, 2).await?;
    apply_changes(&request.service, broker, changes).await
}

/// Unsets one setting of one broker.
pub(in crate::rest) async fn reset_broker_config(request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::reset(&request, 2);
    apply_changes(&request.service, broker, changes).await
}

/// Changes several settings of one broker atomically.
pub(in crate::rest) async fn batch_alter_broker_configs(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.service, broker, changes).await
}

/// Sets one cluster-wide setting.
pub(in crate::rest) async fn set_cluster_config(mut request: ClusterRequest) -> HttpResult {
    let changes = ConfigChanges::read_set(&mut request, 1).await?;
    apply_changes(&request.service, None, changes).await
}

/// Unsets one cluster-wide setting.
pub(in crate::rest) async fn reset_cluster_config(request: ClusterRequest) -> HttpResult {
    apply_changes(&request.service, None, ConfigChanges::reset(&request, 1)).await
}

/// Changes several cluster-wide settings atomically.
pub(in crate::rest) async fn batch_alter_cluster_configs(
    mut request: ClusterRequest,
) -> HttpResult {
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.service, None, changes).await
}

/// Returns the id of the registered broker that the path names.
fn target_broker(request: &ClusterRequest) -> Result<Option<BrokerId>, ApiError> {
    let image = request.service.image();
    Ok(Some(
        brokers::resolve_broker(&image, &request.path)?.broker_id,
    ))
}

/// Applies the changes, and responds once they are committed and in this broker's metadata.
async fn apply_changes(
    service: &Caller,
    broker: Option<BrokerId>,
    changes: ConfigChanges,
) -> HttpResult {
    let request = AlterBrokerConfigsRequest {
        broker_id: broker,
        configs: changes.entries.clone(),
        validate_only: changes.validate_only,
    };
    let exists =
        |name: &str| broker_setting(name).is_some() || STATIC_BROKER_SETTINGS.contains(&name);
    let changed = alter_broker_configs(service, &request).await;
    changed.map_err(|error| changes.adjust_error(error, exists))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
