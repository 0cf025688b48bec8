//! The events of a broker's audit log.

use std::net::SocketAddr;

use serde_json::{Value, json};
use trimaran_security::Principal;
use trimaran_security::acl::{Acl, Operation, Resource};

use super::{AuthorizerMode, Security};
use crate::ops::{OpResult, Ops, Reason, RequestContext};

/// An attempt to log in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LoginAttempt<'a> {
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
    pub(crate) fn audit_login(&self, attempt: LoginAttempt<'_>, result: Result<&Principal, &str>) {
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
    pub(in crate::ops) fn audit_denial(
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

impl Ops {
    /// Records an administrative change that the caller was allowed to attempt, with its outcome.
    /// `action` names the operation, and `details` must hold no secret.
    pub(in crate::ops) fn audit_change<T>(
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
        self.security().audit.record("change", fields);
    }
}

fn request_fields(context: &RequestContext, resource: Resource<'_>) -> Value {
    json!({
        "principal": context.principal,
        "address": context.peer_address,
        "listener": context.listener_name(),
        "client_id": context.client_id,
        "resource_type": resource.resource_type,
        "resource_name": resource.name,
    })
}
