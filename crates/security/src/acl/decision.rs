//! [`AclPolicy`]: decides whether a principal may perform an operation, and tells which rule decided.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::set::PatternRules;
use super::{
    ANY_PRINCIPAL, Acl, AclSet, Operation, PatternType, Permission, Resource, ResourceType,
};
use crate::Principal;

/// The settings that, together with the ACLs, determine every decision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AclPolicy {
    /// `super.users`: the principals to which no ACL applies.
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`: whether a resource that no ACL covers is open to all.
    pub allow_if_no_acl: bool,
}

/// The caller for whom a decision is made.
#[derive(Debug, Clone, Copy)]
pub struct Requester<'a> {
    /// The caller's identity.
    pub principal: &'a Principal,
    /// The caller's address. Without one, only ACLs for all hosts apply.
    pub address: Option<IpAddr>,
}

/// A decision and its reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision<'a> {
    /// Allowed, because the principal is a super user.
    SuperUser,
    /// Allowed by this ACL.
    Allowed(&'a Acl),
    /// Allowed, because no ACL covers the resource and such resources are open.
    OpenResource,
    /// Denied by this ACL.
    Denied(&'a Acl),
    /// Denied, because no ACL allows it.
    NotAllowed,
}

impl<'a> Decision<'a> {
    /// Returns whether the operation is allowed.
    pub const fn is_allowed(self) -> bool {
        matches!(
            self,
            Self::SuperUser | Self::Allowed(_) | Self::OpenResource
        )
    }

    /// Returns the ACL that decided, if one did.
    pub const fn acl(self) -> Option<&'a Acl> {
        match self {
            Self::Allowed(acl) | Self::Denied(acl) => Some(acl),
            _ => None,
        }
    }
}

impl AclPolicy {
    /// Returns whether no ACL applies to `principal`.
    pub fn is_super_user(&self, principal: &Principal) -> bool {
        principal.is_internal() || self.super_users.contains(principal)
    }

    /// Decides whether `requester` may perform `operation` on `resource`.
    pub fn decide<'a>(
        &self,
        acls: &'a AclSet,
        requester: Requester<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Decision<'a> {
        if self.is_super_user(requester.principal) {
            return Decision::SuperUser;
        }
        let (mut allowing, mut is_covered) = (None, false);
        for rules in acls.covering(resource) {
            is_covered = true;
            for acl in acls_of(rules, requester) {
                match acl.permission {
                    // A denial implies nothing: denying Read leaves Describe to the other ACLs.
                    Permission::Deny if [operation, Operation::All].contains(&acl.operation) => {
                        return Decision::Denied(acl);
                    }
                    Permission::Allow if acl.operation.implies(operation) => {
                        allowing.get_or_insert(acl);
                    }
                    _ => {}
                }
            }
        }
        // Unlike in Kafka, these are never open: a token would give anyone a super user's identity.
        let grants_identity = matches!(
            resource.resource_type,
            ResourceType::User | ResourceType::DelegationToken
        );
        match allowing {
            Some(acl) => Decision::Allowed(acl),
            None if self.allow_if_no_acl && !is_covered && !grants_identity => {
                Decision::OpenResource
            }
            None => Decision::NotAllowed,
        }
    }

    /// Returns whether `requester` may perform `operation` on at least one resource of this type,
    /// which need not exist. It reads every pattern of the type.
    pub fn allows_any(
        &self,
        acls: &AclSet,
        requester: Requester<'_>,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        let allows = |name: &str| {
            let resource = Resource::new(resource_type, name);
            self.decide(acls, requester, operation, resource)
                .is_allowed()
        };
        let names = |pattern_type| {
            let patterns = acls.patterns(resource_type, pattern_type);
            patterns
                .filter(move |(_, rules)| acls_of(rules, requester).next().is_some())
                .map(|(name, _)| name)
        };
        // A name that ends in NUL stands for the names that no more specific ACL mentions.
        allows("\0")
            || names(PatternType::Literal).any(|name| allows(name))
            || names(PatternType::Prefixed).any(|prefix| allows(&format!("{prefix}\0")))
    }
}

/// Returns the ACLs of one pattern that apply to `requester`.
fn acls_of<'a>(rules: &'a PatternRules, requester: Requester<'_>) -> impl Iterator<Item = &'a Acl> {
    let lists = [
        rules.get(requester.principal.as_str()),
        rules.get(ANY_PRINCIPAL),
    ];
    let rules = lists.into_iter().flatten().flatten();
    let rules = rules.filter(move |rule| rule.host.matches(requester.address));
    rules.map(|rule| &*rule.acl)
}
