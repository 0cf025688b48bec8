//! Reads and changes the configuration and the mode of a subject or a context. A subject of `None` is
//! the default context. The ACLs of the cluster govern that, and the settings for all contexts.

use serde_json::json;
use trimaran_api::controller::{RegistryConfig, SchemaChange, SchemaRejectionKind};
use trimaran_api::rest::schemas::error_codes;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::schemas::{ContextName, GLOBAL_SCOPE, RegistryMode, SchemaId, SubjectName};

use super::controllers::rejection_error;
use super::{SchemaOps, registry_error, subject_resource};
use crate::{OpError, OpResult, RequestContext};

/// Applies the fields of a request to a configuration. It is called again after a conflict.
pub type ConfigChange = dyn Fn(&mut RegistryConfig) + Send + Sync;

impl SchemaOps {
    /// Returns a configuration, with the level that applies.
    ///
    /// # Errors
    /// Fails without DescribeConfigs, or unless `inherit` is set, if the subject has no configuration.
    pub async fn describe_registry_config(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        inherit: bool,
    ) -> OpResult<RegistryConfig> {
        (self.authorizer.access(context)).require(Operation::DescribeConfigs, resource(subject))?;
        let name = subject.map(SubjectName::as_str);
        self.read_current(|schemas| {
            if !inherit {
                own(
                    schemas.options(name),
                    name,
                    error_codes::LEVEL_NOT_CONFIGURED,
                    LEVEL,
                )?;
            }
            Ok(RegistryConfig {
                level: Some(schemas.effective_level(name)),
                options: schemas.effective_options(name),
            })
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
            name if !inherit => own(
                schemas.mode(name),
                name,
                error_codes::MODE_NOT_CONFIGURED,
                MODE,
            ),
            name => Ok(schemas.effective_mode(name)),
        })
        .await
    }

    /// Changes a configuration and returns it. If `change` is `None`, it removes the configuration and
    /// returns the removed one.
    ///
    /// # Errors
    /// Fails without AlterConfigs on the subject and on the target of a new alias, in a read-only mode, or
    /// if a subject has no configuration to remove.
    pub async fn alter_registry_config(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        change: Option<&ConfigChange>,
    ) -> OpResult<RegistryConfig> {
        let (resource, name) = (resource(subject), subject.map(SubjectName::as_str));
        (self.authorizer.access(context)).require(Operation::AlterConfigs, resource)?;
        loop {
            self.catch_up_with_registry().await?;
            let image = self.metadata.image();
            let previous = RegistryConfig::of(&image.schemas, subject);
            let mut reported = previous.clone();
            let config = if let Some(change) = change {
                change(&mut reported);
                reported.clone()
            } else {
                own(
                    image.schemas.options(name),
                    name,
                    error_codes::SUBJECT_NOT_FOUND,
                    LEVEL,
                )?;
                reported.level = Some(image.schemas.effective_level(name));
                RegistryConfig::default()
            };
            if let Some(target) = &config.options.alias
                && config.options.alias != previous.options.alias
            {
                self.check_alias(context, subject, target)?;
            }
            let (subject, level) = (subject.cloned(), config.level);
            // Controllers of earlier releases know only the level.
            let (details, proposal) = match previous.options.is_empty() && config.options.is_empty()
            {
                true => (
                    json!({ "level": level }),
                    SchemaChange::SetLevel { subject, level },
                ),
                false => (
                    json!({ "level": level, "alias": config.options.alias }),
                    SchemaChange::Configure {
                        subject,
                        previous: previous.into(),
                        config: config.into(),
                    },
                ),
            };
            let result = match self.propose_schema_change(context, &proposal).await {
                Ok(Err(it))
                    if it.kind == SchemaRejectionKind::Conflict
                        && !context.remaining().is_zero() =>
                {
                    continue;
                }
                result => result.and_then(|it| it.map_err(rejection_error)),
            };
            self.authorizer
                .audit_change(context, "set_compatibility", resource, details, &result);
            return result.map(|_| reported);
        }
    }

    /// An alias redirects the writes and deletions of other callers, so its target must permit it.
    fn check_alias(
        &self,
        context: &RequestContext,
        subject: Option<&SubjectName>,
        target: &SubjectName,
    ) -> OpResult<()> {
        let Some(subject) = subject.filter(|it| !it.is_context()) else {
            return Err(registry_error(
                error_codes::UNPROCESSABLE,
                "only a subject can have an `alias`",
            ));
        };
        self.authorizer.access(context).require(
            Operation::AlterConfigs,
            subject_resource(&target.within(&subject.context())),
        )
    }

    /// Reserves a context's ids up to `highest` for imports. Returns false if the cluster's
    /// `metadata.version` is too low for that.
    ///
    /// # Errors
    /// Fails without AlterConfigs on the context, or if the id is too high.
    pub async fn reserve_ids(
        &self,
        context: &RequestContext,
        name: ContextName,
        highest: SchemaId,
    ) -> OpResult<bool> {
        let scope = name.scope();
        let resource = resource(scope.as_ref());
        self.authorizer
            .access(context)
            .require(Operation::AlterConfigs, resource)?;
        if !self.metadata.image().schemas.has_contexts() {
            return Ok(false);
        }
        let result = self
            .commit_schema_change(
                context,
                &SchemaChange::ReserveIds {
                    context: name,
                    highest,
                },
            )
            .await;
        self.authorizer.audit_change(
            context,
            "reserve_schema_ids",
            resource,
            json!({ "highest": highest }),
            &result,
        );
        result.map(|_| true)
    }

    /// Removes a mode if there is one, and returns it. `is_recursive` also removes the modes of a context's
    /// subjects.
    ///
    /// # Errors
    /// Fails without AlterConfigs on each of them.
    pub async fn clear_registry_modes(
        &self,
        context: &RequestContext,
        scope: Option<&SubjectName>,
        is_recursive: bool,
    ) -> OpResult<Option<RegistryMode>> {
        self.authorizer
            .access(context)
            .require(Operation::AlterConfigs, resource(scope))?;
        self.catch_up_with_registry().await?;
        let image = self.metadata.image();
        let subjects = image.schemas.subjects_with_mode().filter(|it| {
            is_recursive && !it.is_context() && it.context().scope().as_ref() == scope
        });
        for subject in subjects.cloned().collect::<Vec<_>>() {
            self.alter_registry_mode(context, Some(&subject), None, false)
                .await?;
        }
        if scope.is_some_and(|it| image.schemas.mode(Some(it.as_str())).is_none()) {
            return Ok(None);
        }
        self.alter_registry_mode(context, scope, None, false)
            .await
            .map(Some)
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
                self.read_current(|schemas| {
                    own(
                        schemas.mode(name),
                        name,
                        error_codes::SUBJECT_NOT_FOUND,
                        MODE,
                    )
                })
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
    subject
        .filter(|it| it.as_str() != GLOBAL_SCOPE)
        .map_or(Resource::CLUSTER, subject_resource)
}

/// Requires a subject's own value. The default context and the global scope always have one.
fn own<T: Default>(
    value: Option<T>,
    subject: Option<&str>,
    error_code: u32,
    setting: &str,
) -> OpResult<T> {
    match (value, subject) {
        (None, Some(name)) if name != GLOBAL_SCOPE => Err(not_set(error_code, name, setting)),
        (value, _) => Ok(value.unwrap_or_default()),
    }
}

fn not_set(error_code: u32, subject: &str, setting: &str) -> OpError {
    let message =
        format!("subject '{subject}' has no {setting} of its own; the global one applies");
    registry_error(error_code, message)
}
