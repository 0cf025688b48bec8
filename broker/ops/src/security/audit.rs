//! The events of a broker's audit log.

use std::net::SocketAddr;

use serde_json::{Value, json};
use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::settings::{broker_setting, group_setting, topic_setting};
use trimaran_security::Principal;
use trimaran_security::acl::{Acl, Operation, Resource};
use trimaran_types::KafkaError;

use super::{Authorizer, AuthorizerMode, Security};
use crate::{OpError, OpResult, Reason, RequestContext};

/// Maximum number of partitions that an audit record lists.
const AUDITED_PARTITIONS_MAX: usize = 100;
/// The maximum number of settings in one audit event. It exceeds the number of dynamic settings.
const AUDITED_SETTINGS_MAX: usize = 100;

/// An attempt to log in.
#[derive(Debug, Clone, Copy)]
pub struct LoginAttempt<'a> {
    /// The name of the listener.
    pub listener: &'a str,
    /// The client's address.
    pub address: Option<SocketAddr>,
    /// The SASL mechanism, or `basic`, `bearer`, `certificate` or `tls`.
    pub mechanism: &'a str,
    /// The user name that the client claimed, if it is known.
    pub user: Option<&'a str>,
    /// The name that the client gives itself.
    pub client_id: Option<&'a str>,
}

impl Security {
    /// Records a login with the resulting principal, or a failed one with its cause.
    pub fn audit_login(&self, attempt: LoginAttempt<'_>, result: Result<&Principal, &str>) {
        if !self.audit.is_enabled() {
            return;
        }
        let event = if result.is_ok() {
            "login"
        } else {
            "login_failed"
        };
        let fields = json!({
            "principal": result.ok(),
            "user": attempt.user.filter(|_| result.is_err()),
            "cause": result.err(),
            "mechanism": attempt.mechanism,
            "listener": attempt.listener,
            "address": attempt.address,
            "client_id": attempt.client_id,
        });
        self.audit.record(event, fields);
    }

    /// Records that the caller lacks a permission. `acl` is the ACL that denies it, if there is one.
    pub(crate) fn audit_denial(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
        acl: Option<&Acl>,
    ) {
        let (principal, address) = (&context.principal, context.peer_address);
        let event = if self.mode == AuthorizerMode::Report {
            tracing::warn!(
                ?principal, ?address, %operation, %resource,
                "the ACLs would deny a request if authorizer.mode were enforce"
            );
            "would_deny"
        } else {
            tracing::info!(?principal, ?address, %operation, %resource, "denied a request");
            "denied"
        };
        if self.audit.is_enabled() {
            let mut fields = request_fields(context, resource);
            fields["operation"] = json!(operation);
            fields["acl"] = json!(acl);
            self.audit.record(event, fields);
        }
    }
}

impl Authorizer {
    /// Records an administrative change that the caller was allowed to attempt, with its outcome.
    /// `action` names the operation, and `details` must hold no secret.
    pub fn audit_change<T>(
        &self,
        context: &RequestContext,
        action: &'static str,
        resource: Resource<'_>,
        details: Value,
        result: &OpResult<T>,
    ) {
        let mut fields = request_fields(context, resource);
        fields["action"] = json!(action);
        fields["details"] = details;
        fields["outcome"] = json!(match result {
            Ok(_) => "success",
            Err(error) if error.reason == Some(Reason::OutcomeUnknown) => "unknown",
            Err(_) => "failure",
        });
        fields["error"] = json!(result.as_ref().err().map(|error| error.code));
        self.security.audit.record("change", fields);
    }

    /// Audits an administrative change of a group, unless it was denied and audited as such.
    pub(crate) fn audit_group_change<T>(
        &self,
        context: &RequestContext,
        action: &'static str,
        group: &str,
        details: Value,
        result: &OpResult<T>,
    ) {
        if !result.as_ref().is_err_and(is_denial) {
            self.audit_change(context, action, Resource::group(group), details, result);
        }
    }
}

pub(super) fn request_fields(context: &RequestContext, resource: Resource<'_>) -> Value {
    let mut fields = json!({
        "principal": context.principal,
        "address": context.peer_address,
        "listener": context.listener_name(),
        "client_id": context.client_id,
        "resource_type": resource.resource_type,
        "resource_name": resource.name,
    });
    if let Some(token) = &context.token {
        fields["token_id"] = json!(token.id);
    }
    fields
}

/// Returns whether the caller lacks a permission on a group or a topic.
pub(crate) const fn is_denial(error: &OpError) -> bool {
    matches!(
        error.code,
        KafkaError::GroupAuthorizationFailed | KafkaError::TopicAuthorizationFailed
    )
}

/// Returns the details of an audit record: the number of partitions, and the first of them.
pub(crate) fn partition_details(mut partitions: impl Iterator<Item = Value>) -> Value {
    let listed: Vec<_> = partitions.by_ref().take(AUDITED_PARTITIONS_MAX).collect();
    json!({ "partition_count": listed.len() + partitions.count(), "partitions": listed })
}

/// Describes setting changes for the audit log. The value of anything but a dynamic setting is
/// hidden, because a client may try to set a password.
pub(crate) fn audited_settings(entries: &[ConfigEntry]) -> Value {
    let describe = |ConfigEntry { name, value }: &ConfigEntry| {
        let is_dynamic = topic_setting(name).is_some()
            || broker_setting(name).is_some()
            || group_setting(name).is_some();
        let value = value.as_deref();
        let value = value.map(|value| if is_dynamic { value } else { "[hidden]" });
        json!({ "name": name, "value": value })
    };
    let entries = entries.iter().take(AUDITED_SETTINGS_MAX);
    entries.map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_event_shows_only_the_values_of_dynamic_settings() {
        let entry = |name: &str, value: Option<&str>| ConfigEntry {
            name: name.to_owned(),
            value: value.map(str::to_owned),
        };
        let entries = [
            entry("retention.ms", Some("7")),
            entry("segment.ms", None),
            entry("ssl.key.password", Some("secret")),
        ];
        let expected = json!([
            { "name": "retention.ms", "value": "7" },
            { "name": "segment.ms", "value": null },
            { "name": "ssl.key.password", "value": "[hidden]" },
        ]);
        assert_eq!(audited_settings(&entries), expected);
    }
}
