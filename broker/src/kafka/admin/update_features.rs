//! `UpdateFeatures` (57): the cluster goes over to another level of a feature (KIP-584, KIP-778).

use trimaran_api::controller::UpdateFeaturesRequest;
use trimaran_metadata::MetadataVersion;
use trimaran_types::KafkaError;

use crate::http::change_features;
use crate::kafka::features::{Feature, features};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

/// Kafka's `FeatureUpdate.UpgradeType` codes.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

struct Update {
    feature: String,
    level: i16,
    upgrade_type: i8,
}

struct Question {
    updates: Vec<Update>,
    validate_only: bool,
}

fn read(body: &mut Reader, version: i16) -> Result<Question, Malformed> {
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
    Ok(Question {
        updates,
        validate_only,
    })
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let version = request.version;
    let question = request.read(read)?;
    let updated = update(context, &question).await;
    let (code, message) = told(&updated);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    if version <= 1 {
        // The update is atomic, so a failure is reported only at the top level.
        let succeeded = updated.as_ref().map_or(&[][..], |()| &question.updates);
        reply.structs(succeeded, |reply, update| {
            reply.string(&update.feature);
            reply.i16(code);
            reply.nullable_string(message);
        });
    }
    reply.tags();
    Ok(())
}

async fn update(context: &Context, question: &Question) -> Result<(), Refused> {
    let known = features(&context.service.image());
    for update in &question.updates {
        check(&known, update)?;
    }
    let is_level = |update: &&Update| update.feature == MetadataVersion::FEATURE;
    let Some(update) = question.updates.iter().rfind(is_level) else {
        return Ok(());
    };
    let level = u16::try_from(update.level).map_err(|_| no_level(update))?;
    let request = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion(level)),
        allow_downgrade: update.upgrade_type != UPGRADE,
        validate_only: question.validate_only,
    };
    let result = change_features(&context.service, &request).await;
    match result.map_err(Refused::from) {
        Ok(_) => Ok(()),
        // The HTTP API uses a different error for a level that the cluster cannot take.
        Err(error) if error.error == KafkaError::FeatureUpdateFailed => Err(refused(error.message)),
        Err(error) => Err(error),
    }
}

/// What this broker can tell; the controllers know the levels of all nodes.
fn check(known: &[Feature], update: &Update) -> Result<(), Refused> {
    if ![UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].contains(&update.upgrade_type) {
        return Err(refused(format!(
            "unknown upgrade type {}; use 1 (upgrade), 2 (safe downgrade) or 3 (unsafe downgrade)",
            update.upgrade_type
        )));
    }
    let Some(feature) = known.iter().find(|known| known.name == update.feature) else {
        let names: Vec<&str> = known.iter().map(|known| known.name).collect();
        let shown: String = update.feature.chars().take(64).collect();
        return Err(refused(format!(
            "there is no feature '{shown}' here, only {}",
            names.join(", ")
        )));
    };
    if update.upgrade_type != UPGRADE && i32::from(update.level) > i32::from(feature.level) {
        return Err(refused(format!(
            "{} is at {}, so {} would be no downgrade",
            feature.name, feature.level, update.level
        )));
    }
    let is_fixed = feature.known.0 == feature.known.1;
    if is_fixed && i32::from(update.level) != i32::from(feature.level) {
        return Err(refused(format!(
            "{} is at {} in every release, and cannot change",
            feature.name, feature.level
        )));
    }
    Ok(())
}

fn no_level(update: &Update) -> Refused {
    refused(format!("there is no {} {}", update.feature, update.level))
}

fn refused(message: String) -> Refused {
    Refused::new(KafkaError::InvalidUpdateVersion, message)
}
