//! [`Granted`]: the reads and writes that the ACLs have allowed on one connection.
//!
//! A producer or consumer repeats the same few requests. Remembering their decisions makes the cost of
//! a request independent of the number of ACLs.

use std::net::IpAddr;

use parking_lot::Mutex;
use trimaran_security::Principal;
use trimaran_security::acl::{AclSet, Operation, Requester, Resource, ResourceType};

/// The most permissions that a connection remembers. Further ones are decided each time.
const PERMISSIONS_MAX: usize = 16;
/// The longest resource name that is remembered, which is above the longest topic name.
const NAME_BYTES_MAX: usize = 255;

/// The permissions of a connection's latest caller. They are forgotten when the ACLs or the caller change.
#[derive(Debug, Default)]
pub(super) struct Granted(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    acls: AclSet,
    principal: Principal,
    address: Option<IpAddr>,
    permissions: Vec<(Operation, ResourceType, Box<str>)>,
}

impl Granted {
    /// Returns whether the operation is allowed, and calls `decide` unless that is already known.
    pub(super) fn get_or_decide(
        &self,
        acls: &AclSet,
        requester: Requester<'_>,
        operation: Operation,
        resource: Resource<'_>,
        decide: impl FnOnce() -> bool,
    ) -> bool {
        let state = &mut *self.0.lock();
        let is_same_caller =
            state.principal == *requester.principal && state.address == requester.address;
        if !(is_same_caller && state.acls.is_same(acls)) {
            *state = State {
                acls: acls.clone(),
                principal: requester.principal.clone(),
                address: requester.address,
                permissions: Vec::new(),
            };
        }
        let Resource {
            resource_type,
            name,
        } = resource;
        let mut known = state.permissions.iter();
        if known.any(|it| (it.0, it.1, &*it.2) == (operation, resource_type, name)) {
            return true;
        }
        let is_allowed = decide();
        if is_allowed && state.permissions.len() < PERMISSIONS_MAX && name.len() <= NAME_BYTES_MAX {
            state
                .permissions
                .push((operation, resource_type, name.into()));
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use trimaran_security::acl::{Acl, PatternType, Permission};

    use super::*;

    #[test]
    fn permission_is_remembered_only_for_the_same_acls_caller_and_request() {
        let acl = |name: &str| Acl {
            resource_type: ResourceType::Topic,
            resource_name: name.to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let acls: AclSet = [acl("t"), acl("u")].into_iter().collect();
        let mut changed = acls.clone();
        changed.remove(&acl("t"));
        let (alice, bob) = (Principal::user("alice"), Principal::user("bob"));
        let caller = |principal, address: &str| Requester {
            principal,
            address: address.parse().ok(),
        };
        let (first, read) = (
            caller(&alice, "::1"),
            (Operation::Read, Resource::topic("t")),
        );
        for (later_acls, requester, request, is_remembered) in [
            (&acls.clone(), first, read, true),
            (&changed, first, read, false),
            (&acls, caller(&bob, "::1"), read, false),
            (&acls, caller(&alice, "::2"), read, false),
            (&acls, first, (Operation::Write, read.1), false),
            (&acls, first, (read.0, Resource::topic("u")), false),
            (&acls, first, (read.0, Resource::group("t")), false),
        ] {
            let granted = Granted::default();
            assert!(granted.get_or_decide(&acls, first, read.0, read.1, || true));
            let (operation, resource) = request;
            let is_allowed =
                granted.get_or_decide(later_acls, requester, operation, resource, || false);
            assert_eq!(is_allowed, is_remembered, "{requester:?} {request:?}");
        }
    }
}
