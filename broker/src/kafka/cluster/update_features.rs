//! `UpdateFeatures` (57): changes the cluster's finalised feature levels (KIP-584, KIP-778).

use trimaran_api::controller::UpdateFeaturesRequest;
use trimaran_metadata::MetadataVersion;
use trimaran_types::KafkaError;

use super::features::{Feature, features};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::change_features;

/// Kafka's `FeatureUpdate.UpgradeType` codes.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

struct Update {
    feature: String,
    level: i16,
    upgrade_type: i8,
}

struct FeatureUpdates {
    updates: Vec<Update>,
    validate_only: bool,
}

fn read_request(body: &mut Reader, version: i16) -> Result<FeatureUpdates, DecodeError> {
    let _timeout_ms = body.i32()?;
    let updates = body.structs(|body| {
        Ok(Update {
            feature: body.string()?,
            level: body.i16()?,
            upgrade_type: match version {
                0 if body.bool()? => SAFE_DOWNGRADE,
                0 => UPGRADE,
                _ => body.i8()?,
            },
        })
    })?;
    let validate_only = version >= 1 && body.bool()?;
    Ok(FeatureUpdates {
        updates,
        validate_only,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let requested = request.read(read_request)?;
    let updated = apply_updates(context, &requested).await;
    let (code, message) = error_code_and_message(&updated);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    if version <= 1 {
        // The update is atomic, so a failure is reported only at the top level.
        let succeeded = updated.as_ref().map_or(&[][..], |()| &requested.updates);
        reply.structs(succeeded, |reply, update| {
            reply.string(&update.feature);
            reply.i16(code);
            reply.nullable_string(message);
        });
    }
    reply.tags();
    Ok(())
}

async fn apply_updates(context: &Context, requested: &FeatureUpdates) -> Result<(), ResponseError> {
    let supported = features(&context.ops.image());
    for update in &requested.updates {
        validate_update(&supported, update)?;
    }
    let is_metadata_version = |update: &&Update| update.feature == MetadataVersion::FEATURE;
    let Some(update) = requested.updates.iter().rfind(is_metadata_version) else {
        return Ok(());
    };
    let level = u16::try_from(update.level).map_err(|_| unknown_level(update))?;
    let request = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion(level)),
        allow_downgrade: update.upgrade_type != UPGRADE,
        validate_only: requested.validate_only,
    };
    let result = change_features(&context.ops, &request).await;
    match result.map_err(ResponseError::from) {
        Ok(_) => Ok(()),
        // The HTTP API uses a different error for a level that the cluster cannot take.
        Err(error) if error.error == KafkaError::FeatureUpdateFailed => {
            Err(update_failed(error.message))
        }
        Err(error) => Err(error),
    }
}

/// Runs the checks that this broker can make locally. The controllers check the levels that all
/// nodes support.
fn validate_update(candidate: &[Feature], update: &Update) -> Result<(), ResponseError> {
    if ![UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].contains(&update.upgrade_type) {
        return Err(update_failed(format!(
            "unknown upgrade type {}; use 1 (upgrade), 2 (safe downgrade) or 3 (unsafe downgrade)",
            update.upgrade_type
        )));
    }
    let Some(feature) = candidate
        .iter()
        .find(|candidate| candidate.name == update.feature)
    else {
        let names: Vec<&str> = candidate.iter().map(|candidate| candidate.name).collect();
        let shown: String = update.feature.chars().take(64).collect();
        return Err(update_failed(format!(
            "unknown feature '{shown}'; the supported features are {}",
            names.join(", ")
        )));
    };
    if update.upgrade_type != UPGRADE && i32::from(update.level) > i32::from(feature.level) {
        return Err(update_failed(format!(
            "{} is at level {}, so level {} is not a downgrade",
            feature.name, feature.level, update.level
        )));
    }
    let is_fixed = feature.supported.0 == feature.supported.1;
    if is_fixed && i32::from(update.level) != i32::from(feature.level) {
        return Err(update_failed(format!(
            "{} is fixed at level {} in every release and cannot change",
            feature.name, feature.level
        )));
    }
    Ok(())
}

fn unknown_level(update: &Update) -> ResponseError {
    update_failed(format!("{} has no level {}", update.feature, update.level))
}

fn update_failed(message: String) -> ResponseError {
    ResponseError::new(KafkaError::InvalidUpdateVersion, message)
}
