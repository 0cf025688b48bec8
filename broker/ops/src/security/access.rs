//! [`Access`]: the ACL check with which every operation begins (promise P-ACCESS).
//!
//! A unit test gets an enforcing broker from `TestBroker::enforcing()`, adds ACLs with
//! `TestBroker::allow`, and calls an operation with `user_context`. Requests through its
//! front ends are anonymous.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use trimaran_api::controller::ConfigEntry;
use trimaran_logging::AuditLog;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::ORIGIN_TOPICS;
use trimaran_security::acl::{
    AclPolicy, Decision, Operation, Requester, Resource, ResourceType, WILDCARD,
};
use trimaran_types::TopicName;

use super::delegation_tokens::DelegationTokenConfig;
use super::granted::Granted;
use crate::metadata::BrokerMetadata;
use crate::{OpError, OpResult, RequestContext};

/// `authorizer.mode`: what a broker does with its ACLs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AuthorizerMode {
    /// There are no ACLs, and every client may do everything.
    #[default]
    Off,
    /// Every client may do everything, but the requests that the ACLs would deny are logged.
    Report,
    /// The ACLs decide.
    Enforce,
}

impl AuthorizerMode {
    /// Returns the value of the setting.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Report => "report",
            Self::Enforce => "enforce",
        }
    }
}

impl FromStr for AuthorizerMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut modes = [Self::Off, Self::Report, Self::Enforce].into_iter();
        let mode = modes.find(|mode| mode.name().eq_ignore_ascii_case(text.trim()));
        mode.ok_or("must be off, report or enforce")
    }
}

impl fmt::Display for AuthorizerMode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// A broker's authoriser settings and its audit log. The default allows everything and records nothing.
#[derive(Debug, Default)]
pub struct Security {
    /// What the broker does with its ACLs.
    pub mode: AuthorizerMode,
    /// The super users, who include the first administrator, and the rule for resources without ACLs.
    pub policy: AclPolicy,
    /// `bootstrap.admin.user`: the name of the first administrator.
    pub bootstrap_admin: Option<String>,
    /// The settings of delegation tokens.
    pub delegation_tokens: DelegationTokenConfig,
    /// `scoped.token.max.lifetime.ms`, if it is set.
    pub scoped_token_lifetime_ms_max: Option<u64>,
    /// The audit log.
    pub audit: AuditLog,
    /// Whether `mode` is only Trimaran's default, in a Kafka configuration that names no authoriser.
    pub follows_cluster: bool,
    /// Whether the cluster has Kafka's default of no ACLs. It is set once the metadata is known.
    pub is_cluster_open: OnceLock<bool>,
}

impl Security {
    /// Returns the mode that applies.
    pub fn mode(&self) -> AuthorizerMode {
        match self.follows_cluster && self.is_cluster_open.get() == Some(&true) {
            true => AuthorizerMode::Off,
            false => self.mode,
        }
    }
}

/// The permissions of one caller, according to the ACLs of one moment. An operation that waits takes a
/// new one afterwards.
#[derive(Debug)]
pub struct Access<'a> {
    security: &'a Security,
    context: &'a RequestContext,
    /// The metadata with the ACLs, or `None` if no ACL applies to the caller.
    image: Option<Arc<MetadataImage>>,
}

/// Checks permissions, and writes the audit log.
#[derive(Debug, Clone)]
pub struct Authorizer {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub security: Arc<Security>,
}

impl Authorizer {
    /// Returns the current permissions of the caller.
    pub fn access<'a>(&'a self, context: &'a RequestContext) -> Access<'a> {
        let security = &self.security;
        let is_exempt = security.mode() == AuthorizerMode::Off
            || security.policy.is_super_user(&context.principal);
        Access {
            security,
            context,
            image: (!is_exempt).then(|| self.metadata.image()),
        }
    }

    /// Fails like `Access::require`, but writes nothing to the audit log unless it fails.
    ///
    /// It is for the checks that accompany an operation's own, so that `authorizer.mode = report`
    /// logs each request once. A front end calls it where a denial takes precedence over the errors
    /// of decoding, and an operation calls it again after a wait.
    ///
    /// # Errors
    /// Returns the authorisation error of the resource's type.
    pub fn reject_if_denied(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
    ) -> OpResult<()> {
        let access = self.access(context);
        if access.is_visible(operation, resource) {
            return Ok(());
        }
        access.require(operation, resource)
    }

    /// Requires permission for `operation` on the cluster.
    pub fn require_on_cluster(
        &self,
        context: &RequestContext,
        operation: Operation,
    ) -> OpResult<()> {
        self.access(context).require(operation, Resource::CLUSTER)
    }

    /// Requires permission for `operation` on a topic.
    pub(crate) fn require_on_topic(
        &self,
        context: &RequestContext,
        operation: Operation,
        topic: &str,
    ) -> OpResult<()> {
        let access = self.access(context);
        access.require(operation, Resource::topic(topic))
    }

    /// Repeats a check that the request has passed before. In report mode it does nothing, so that
    /// a missing permission is not reported again.
    pub(crate) fn recheck_access(
        &self,
        context: &RequestContext,
        check: impl FnOnce(&Access<'_>) -> OpResult<()>,
    ) -> OpResult<()> {
        let access = self.access(context);
        if access.is_restricted() {
            check(&access)
        } else {
            Ok(())
        }
    }
}

impl Access<'_> {
    /// Checks that the caller may perform `operation` on `resource`, and audits a denial.
    ///
    /// # Errors
    /// Returns Kafka's authorisation error for the type of the resource. In report mode it never fails.
    pub fn require(&self, operation: Operation, resource: Resource<'_>) -> OpResult<()> {
        if self.is_granted(operation, resource) {
            return Ok(());
        }
        let Some(image) = &self.image else {
            return Ok(());
        };
        let policy = &self.security.policy;
        match image.decide_access(policy, self.requester(), operation, resource) {
            (decision, None) => self.deny(operation, resource, decision),
            (decision, Some(origin)) if resource.resource_type != ResourceType::Topic => self.deny(
                operation,
                Resource::new(resource.resource_type, origin),
                decision,
            ),
            (decision, Some(origin)) => {
                let denial = self.deny(operation, Resource::topic(origin), decision);
                denial.map_err(|error| OpError {
                    message: format!(
                        "{resource} is a copy of another topic, and {}, or detach the copy with \
                         `trimaran topic alter {} --set {ORIGIN_TOPICS}=`",
                        error.message, resource.name
                    ),
                    ..error
                })
            }
        }
    }

    /// Checks that only an administrator of the cluster changes the origins of a topic. AlterConfigs on a
    /// copy would otherwise open its records.
    ///
    /// # Errors
    /// Fails as `Access::require` does.
    pub(crate) fn require_for_origins(&self, configs: &[ConfigEntry]) -> OpResult<()> {
        match configs.iter().any(|entry| entry.name == ORIGIN_TOPICS) {
            true => self.require(Operation::Alter, Resource::CLUSTER),
            false => Ok(()),
        }
    }

    /// Checks that the caller may perform `operation` on at least one resource of this type.
    ///
    /// # Errors
    /// Fails as `Access::require` does.
    pub(crate) fn require_on_any(
        &self,
        operation: Operation,
        resource_type: ResourceType,
    ) -> OpResult<()> {
        let Some(image) = &self.image else {
            return Ok(());
        };
        let policy = &self.security.policy;
        if policy.allows_any(&image.acls, self.requester(), operation, resource_type) {
            return Ok(());
        }
        let resource = Resource::new(resource_type, WILDCARD);
        self.deny(operation, resource, Decision::NotAllowed)
    }

    /// Returns whether the ACLs allow the operation, in report mode too. It audits nothing, and suits
    /// the first of two permissions of which either suffices.
    pub(crate) fn is_granted(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let Some(image) = &self.image else {
            return true;
        };
        let mut origins = image.guarding_origins(operation, resource);
        self.acls_allow(image, operation, resource)
            && origins.all(|origin| self.acls_allow(image, operation, origin))
    }

    /// Returns whether the ACLs of this one resource allow the operation.
    fn acls_allow(
        &self,
        image: &MetadataImage,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let decide = || {
            let policy = &self.security.policy;
            let decision = policy.decide(&image.acls, self.requester(), operation, resource);
            decision.is_allowed()
        };
        let is_frequent = matches!(operation, Operation::Read | Operation::Write);
        match is_frequent.then(|| self.context.connection.attachment::<Granted>()) {
            Some(Some(granted)) => {
                granted.get_or_decide(&image.acls, self.requester(), operation, resource, decide)
            }
            _ => decide(),
        }
    }

    /// Returns whether a listing may include `resource`. It audits nothing, and in report mode it hides
    /// nothing.
    pub fn is_visible(&self, operation: Operation, resource: Resource<'_>) -> bool {
        !self.is_restricted() || self.is_granted(operation, resource)
    }

    /// Returns whether any request of the caller can be denied.
    pub(crate) fn is_restricted(&self) -> bool {
        self.image.is_some() && self.security.mode() == AuthorizerMode::Enforce
    }

    /// Returns the operations that the caller may perform on `resource`, as Kafka's bit field.
    pub fn operations(&self, resource: Resource<'_>) -> i32 {
        let operations = resource.resource_type.operations().iter();
        let allowed = operations.filter(|operation| self.is_visible(**operation, resource));
        allowed.fold(0, |bits, operation| bits | (1 << operation.code()))
    }

    fn requester(&self) -> Requester<'_> {
        Requester {
            principal: &self.context.principal,
            address: self.context.peer_address.map(|address| address.ip()),
        }
    }

    fn deny(
        &self,
        operation: Operation,
        resource: Resource<'_>,
        decision: Decision<'_>,
    ) -> OpResult<()> {
        let security = self.security;
        security.audit_denial(self.context, operation, resource, decision.acl());
        if security.mode() == AuthorizerMode::Report {
            return Ok(());
        }
        let principal = &self.context.principal;
        let message = format!(
            "{principal} lacks the permission {operation} on {resource}; an administrator can \
             grant it with `trimaran acl add`"
        );
        Err(OpError::new(resource.resource_type.denial_error(), message))
    }
}

/// Checks `operation` once on each distinct topic, and stops at the first denial.
pub(crate) fn require_on_topics<'a>(
    access: &Access<'_>,
    operation: Operation,
    topics: impl IntoIterator<Item = &'a TopicName>,
) -> OpResult<()> {
    let mut distinct = BTreeSet::from_iter(topics).into_iter();
    distinct.try_for_each(|topic| access.require(operation, Resource::topic(topic.as_str())))
}

/// Returns whether a response may name a topic that the request did not.
pub fn is_topic_visible(access: &Access<'_>, topic: &TopicName) -> bool {
    access.is_visible(Operation::Describe, Resource::topic(topic.as_str()))
}

#[cfg(test)]
mod tests {
    use trimaran_types::KafkaError;

    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    #[tokio::test]
    async fn enforcing_broker_allows_only_what_an_acl_allows() {
        let broker = TestBroker::enforcing().await;
        broker.allow("alice", Operation::Read, Resource::topic("t"));
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        let access = ops.authorizer.access(&alice);
        assert_eq!(
            access.require(Operation::Read, Resource::topic("t")),
            Ok(())
        );
        assert_eq!(access.operations(Resource::topic("t")), (1 << 3) | (1 << 8));
        let denied = access.require(Operation::Read, Resource::group("t"));
        assert_eq!(
            denied.unwrap_err().code,
            KafkaError::GroupAuthorizationFailed
        );
    }

    #[tokio::test]
    async fn report_mode_denies_and_hides_nothing() {
        let broker = TestBroker::with_security(Security {
            mode: AuthorizerMode::Report,
            ..Security::default()
        })
        .await;
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        let (access, topic) = (ops.authorizer.access(&alice), Resource::topic("t"));
        assert_eq!(access.require(Operation::Write, topic), Ok(()));
        assert!(!access.is_granted(Operation::Write, topic));
        let all = [topic, Resource::group("g"), Resource::CLUSTER].map(|r| access.operations(r));
        assert_eq!(all, [3576, 3400, 8096]);
    }
}
