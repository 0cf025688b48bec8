//! Reads and changes the compatibility level and the mode of a subject, or of the whole registry if
//! the subject is `None`. The ACLs of the cluster govern the global ones.

use serde_json::json;
use trimaran_api::controller::SchemaChange;
use trimaran_api::rest::schemas::error_codes;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::schemas::{CompatibilityLevel, RegistryMode, SubjectName};

use super::{SchemaOps, registry_error, subject_resource};
use crate::{OpError, OpResult, RequestContext};

impl SchemaOps {
    /// Returns a compatibility level.
    ///
    /// # Errors
    /// Fails without DescribeConfigs, or unless `inherit` is set, if the subject has no level.
    pub async fn describe_compatibility_level(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        inherit: bool,
    ) -> OpResult<CompatibilityLevel> {
        (self.authorizer.access(context)).require(Operation::DescribeConfigs, resource(subject))?;
        self.read_current(|schemas| match subject.map(SubjectName::as_str) {
            Some(name) if !inherit && schemas.level(Some(name)).is_none() => {
                Err(not_set(error_codes::LEVEL_NOT_CONFIGURED, name, LEVEL))
            }
            name => Ok(schemas.effective_level(name)),
        })
        .await
    }

    /// Returns a mode.
    ///
    /// # Errors
    /// Fails without DescribeConfigs, or unless `inherit` is set, if the subject has no mode.
    pub async fn describe_registry_mode(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        inherit: bool,
    ) -> OpResult<RegistryMode> {
        (self.authorizer.access(context)).require(Operation::DescribeConfigs, resource(subject))?;
        self.read_current(|schemas| match subject.map(SubjectName::as_str) {
            Some(name) if !inherit => (schemas.mode(Some(name)))
                .ok_or_else(|| not_set(error_codes::MODE_NOT_CONFIGURED, name, MODE)),
            name => Ok(schemas.effective_mode(name)),
        })
        .await
    }

    /// Sets a compatibility level and returns it. If `level` is `None`, it removes the level and
    /// returns the removed one.
    ///
    /// # Errors
    /// Fails without AlterConfigs, in a read-only mode, or if a subject has no level to remove.
    pub async fn alter_compatibility_level(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        level: Option<CompatibilityLevel>,
    ) -> OpResult<CompatibilityLevel> {
        let (resource, name) = (resource(subject), subject.map(SubjectName::as_str));
        (self.authorizer.access(context)).require(Operation::AlterConfigs, resource)?;
        let reported = match level {
            Some(level) => level,
            None => {
                self.read_current(|schemas| removed(schemas.level(name), name, LEVEL))
                    .await?
            }
        };
        let subject = subject.cloned();
        let change = SchemaChange::SetLevel { subject, level };
        let result = self.commit_schema_change(context, &change).await;
        let details = json!({ "level": level });
        self.authorizer
            .audit_change(context, "set_compatibility", resource, details, &result);
        result.map(|_| reported)
    }

    /// Sets a mode and returns it. If `mode` is `None`, it removes the mode and returns the removed one.
    ///
    /// # Errors
    /// Fails without AlterConfigs, if a subject has no mode to remove, or unless `force` is set, if
    /// the mode is `IMPORT` and live versions exist.
    pub async fn alter_registry_mode(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        mode: Option<RegistryMode>,
        force: bool,
    ) -> OpResult<RegistryMode> {
        let (resource, name) = (resource(subject), subject.map(SubjectName::as_str));
        (self.authorizer.access(context)).require(Operation::AlterConfigs, resource)?;
        let reported = match mode {
            Some(mode) => mode,
            None => {
                self.read_current(|schemas| removed(schemas.mode(name), name, MODE))
                    .await?
            }
        };
        let change = SchemaChange::SetMode {
            subject: subject.cloned(),
            mode,
            force,
        };
        let result = self.commit_schema_change(context, &change).await;
        let details = json!({ "mode": mode, "force": force });
        self.authorizer
            .audit_change(context, "set_registry_mode", resource, details, &result);
        result.map(|_| reported)
    }
}

/// The names of the settings in error messages.
const LEVEL: &str = "compatibility level";
const MODE: &str = "mode";

fn resource(subject: Option<&SubjectName>) -> Resource<'_> {
    subject.map_or(Resource::CLUSTER, subject_resource)
}

/// Returns the value that a removal ends. A global setting always has one.
fn removed<T: Default>(value: Option<T>, subject: Option<&str>, setting: &str) -> OpResult<T> {
    match (value, subject) {
        (None, Some(name)) => Err(not_set(error_codes::SUBJECT_NOT_FOUND, name, setting)),
        (value, _) => Ok(value.unwrap_or_default()),
    }
}

fn not_set(error_code: u32, subject: &str, setting: &str) -> OpError {
    let message =
        format!("subject '{subject}' has no {setting} of its own; the global one applies");
    registry_error(error_code, message)
}
