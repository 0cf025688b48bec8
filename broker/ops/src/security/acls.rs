//! Lists, creates and deletes ACLs, and explains their decisions.
//!
//! With `authorizer.mode = off`, ACLs can be neither listed nor changed, as in Kafka without an
//! authoriser.

use std::net::IpAddr;

use serde_json::json;
use trimaran_api::controller::{SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_api::rest::security::{AclCheck, AclCheckReason, AuthorizerModeData, WhoAmI};
use trimaran_metadata::MetadataVersion;
use trimaran_security::Principal;
use trimaran_security::acl::{Acl, AclFilter, Decision, Operation, Requester, Resource, WILDCARD};
use trimaran_types::KafkaError;

use super::{AuthorizerMode, SecurityOps};
use crate::{OpError, OpResult, RequestContext};

/// A hypothetical request, for which [`SecurityOps::check_acls`] explains the decision.
#[derive(Debug, Clone)]
pub struct AclCheckRequest<'a> {
    /// The principal, or `None` for the caller's.
    pub principal: Option<Principal>,
    /// The address that the principal connects from, or `None` for the caller's.
    pub address: Option<IpAddr>,
    pub operation: Operation,
    pub resource: Resource<'a>,
}

impl SecurityOps {
    /// Returns the ACLs that `is_selected` accepts.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, or if the authoriser is off.
    pub fn describe_acls(
        &self,
        context: &RequestContext,
        is_selected: impl Fn(&Acl) -> bool,
    ) -> OpResult<Vec<Acl>> {
        self.require_acl_management(context, Operation::Describe)?;
        let image = self.metadata.image();
        let selected = image.acls.iter().filter(|acl| is_selected(acl));
        Ok(selected.cloned().collect())
    }

    /// Creates the valid ACLs, and returns one result for each item. An item that the front end
    /// could not decode keeps its error. Creating an ACL that exists is not an error.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, or if the authoriser is off.
    pub async fn create_acls(
        &self,
        context: &RequestContext,
        items: Vec<OpResult<Acl>>,
    ) -> OpResult<Vec<OpResult<()>>> {
        self.require_acl_management(context, Operation::Alter)?;
        let items: Vec<_> = items.into_iter().map(|acl| validated(acl?)).collect();
        let acls = items.iter().flatten().cloned().collect();
        let committed = self.commit_acls(context, acls).await;
        let results = items.into_iter();
        Ok(results.map(|acl| acl.and(committed.clone())).collect())
    }

    /// Creates either all of the ACLs or none.
    ///
    /// # Errors
    /// Fails as [`SecurityOps::create_acls`] does, if an ACL is invalid, or if the controllers fail.
    pub async fn create_all_acls(&self, context: &RequestContext, acls: Vec<Acl>) -> OpResult<()> {
        self.require_acl_management(context, Operation::Alter)?;
        let acls = acls.into_iter().map(validated).collect::<OpResult<_>>()?;
        self.commit_acls(context, acls).await
    }

    async fn commit_acls(&self, context: &RequestContext, acls: Vec<Acl>) -> OpResult<()> {
        if acls.is_empty() {
            return Ok(());
        }
        let changes = SecurityChanges {
            create_acls: acls,
            ..SecurityChanges::default()
        };
        let result = self.commit_security_changes(context, &changes).await;
        for acl in &changes.create_acls {
            self.authorizer.audit_change(
                context,
                "create_acl",
                resource_of(acl),
                json!(acl),
                &result,
            );
        }
        let mut acls = changes.create_acls.iter();
        if let Some(acl) = acls.find(|acl| result.is_ok() && !acl.has_matchable_host()) {
            tracing::warn!(
                host = ?&acl.host[..acl.host.floor_char_boundary(255)],
                "created an ACL that applies to no client, because host names are not resolved; \
                 use an IP address, an address range or *"
            );
        }
        result.map(drop)
    }

    /// Deletes the ACLs that match the filters, and returns them for each filter. A filter that the
    /// front end could not decode keeps its error.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, or if the authoriser is off.
    pub async fn delete_acls(
        &self,
        context: &RequestContext,
        filters: Vec<OpResult<AclFilter>>,
    ) -> OpResult<Vec<OpResult<Vec<Acl>>>> {
        self.require_acl_management(context, Operation::Alter)?;
        // Controllers of earlier releases reject the field, and store no ACLs on subjects.
        let has_subjects = self.metadata.image().metadata_version() >= MetadataVersion::V5;
        let sent = filters.iter().flatten().map(|filter| AclFilter {
            kafka_types_only: filter.kafka_types_only && has_subjects,
            ..filter.clone()
        });
        let changes = SecurityChanges {
            delete_acls: sent.collect(),
            ..SecurityChanges::default()
        };
        let committed = if changes.delete_acls.is_empty() {
            Ok(SecurityChanged::default())
        } else {
            self.commit_security_changes(context, &changes).await
        };
        let mut deleted = committed.map(|changed| changed.deleted_acls.into_iter());
        let results = filters.into_iter().map(|filter| {
            let filter = filter?;
            let result = match &mut deleted {
                Ok(deleted) => Ok(deleted.next().unwrap_or_default()),
                Err(error) => Err(error.clone()),
            };
            self.audit_acl_deletion(context, &filter, &result);
            result
        });
        Ok(results.collect())
    }

    /// Audits each deleted ACL, or the filter if it deleted none.
    fn audit_acl_deletion(
        &self,
        context: &RequestContext,
        filter: &AclFilter,
        result: &OpResult<Vec<Acl>>,
    ) {
        let deleted = result.as_deref().unwrap_or_default();
        for acl in deleted {
            self.authorizer.audit_change(
                context,
                "delete_acl",
                resource_of(acl),
                json!(acl),
                result,
            );
        }
        if deleted.is_empty() {
            let details = json!({ "filter": filter });
            self.authorizer
                .audit_change(context, "delete_acl", Resource::CLUSTER, details, result);
        }
    }

    /// Returns whether this broker's rules allow a request, and which rule decides.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, unless the principal is the caller's.
    pub fn check_acls(
        &self,
        context: &RequestContext,
        request: &AclCheckRequest<'_>,
    ) -> OpResult<AclCheck> {
        let principal = request.principal.as_ref().unwrap_or(&context.principal);
        if *principal != context.principal {
            let access = self.authorizer.access(context);
            access.require(Operation::Describe, Resource::CLUSTER)?;
        }
        let address = request.address.or_else(|| caller_address(context));
        let (security, image) = (&self.authorizer.security, self.metadata.image());
        let decided = (security.mode() != AuthorizerMode::Off).then(|| {
            let (policy, requester) = (&security.policy, Requester { principal, address });
            image.decide_access(policy, requester, request.operation, request.resource)
        });
        let (decision, origin) = decided.unzip();
        Ok(AclCheck {
            principal: principal.to_string(),
            host: host_text(address),
            operation: request.operation.into(),
            resource_type: request.resource.resource_type.into(),
            resource_name: request.resource.name.to_owned(),
            allowed: decision.is_none_or(Decision::is_allowed),
            reason: decision.map_or(AclCheckReason::AuthorizerOff, check_reason),
            acl: decision.and_then(Decision::acl).cloned().map(Into::into),
            origin: origin.flatten().map(str::to_owned),
            mode: mode_data(security.mode()),
        })
    }

    /// Returns the identity to which this broker applies the ACLs for the caller. It needs no
    /// permission.
    pub fn describe_caller(&self, context: &RequestContext) -> WhoAmI {
        let security = &self.authorizer.security;
        WhoAmI {
            principal: context.principal.to_string(),
            host: host_text(caller_address(context)),
            listener: context.listener_name().to_owned(),
            super_user: security.policy.is_super_user(&context.principal),
            mode: mode_data(security.mode()),
        }
    }

    fn require_acl_management(
        &self,
        context: &RequestContext,
        operation: Operation,
    ) -> OpResult<()> {
        self.authorizer
            .access(context)
            .require(operation, Resource::CLUSTER)?;
        if self.authorizer.security.mode() == AuthorizerMode::Off {
            let message = "this broker has no access control lists, so all clients may perform all \
                           operations; set authorizer.mode to report or enforce";
            return Err(OpError::new(KafkaError::SecurityDisabled, message));
        }
        Ok(())
    }

    /// Commits changes to ACLs, users or quotas, and waits until this broker's metadata has them.
    ///
    /// # Errors
    /// Fails if the controllers reject the changes or cannot be reached.
    pub(super) async fn commit_security_changes(
        &self,
        context: &RequestContext,
        changes: &SecurityChanges,
    ) -> OpResult<SecurityChanged> {
        let policy = &self.authorizer.security.policy;
        let is_own = !changes.users.is_empty()
            && changes
                .users
                .iter()
                .all(|user| policy.is_super_user(&trimaran_security::Principal::user(&user.name)));
        if !is_own {
            self.metadata.reject_on_standby(
                context,
                if changes.token.is_some() || changes.delegation_token.is_some() {
                    "tokens"
                } else {
                    "users, ACLs and quotas"
                },
            )?;
        }
        let changed: SecurityChanged = self
            .controllers
            .post_change(context, paths::SECURITY, changes)
            .await?;
        self.metadata
            .wait_until(|image| image.position.index >= changed.index)
            .await;
        Ok(changed)
    }
}

fn validated(acl: Acl) -> OpResult<Acl> {
    Ok(trimaran_kafka_admin::acls::validated(acl)?)
}

fn resource_of(acl: &Acl) -> Resource<'_> {
    Resource::new(acl.resource_type, &acl.resource_name)
}

fn caller_address(context: &RequestContext) -> Option<IpAddr> {
    let address = context.peer_address?;
    Some(address.ip().to_canonical())
}

/// Formats an address. Without one, only the ACLs for all hosts apply.
fn host_text(address: Option<IpAddr>) -> String {
    address.map_or_else(|| WILDCARD.to_owned(), |address| address.to_string())
}

const fn check_reason(decision: Decision<'_>) -> AclCheckReason {
    match decision {
        Decision::SuperUser => AclCheckReason::SuperUser,
        Decision::Allowed(_) => AclCheckReason::AllowedByAcl,
        Decision::OpenResource => AclCheckReason::AllowEveryoneIfNoAclFound,
        Decision::Denied(_) => AclCheckReason::DeniedByAcl,
        Decision::NotAllowed => AclCheckReason::NoMatchingAcl,
    }
}

const fn mode_data(mode: AuthorizerMode) -> AuthorizerModeData {
    match mode {
        AuthorizerMode::Off => AuthorizerModeData::Off,
        AuthorizerMode::Report => AuthorizerModeData::Report,
        AuthorizerMode::Enforce => AuthorizerModeData::Enforce,
    }
}
