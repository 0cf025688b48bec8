//! Access control lists, with the semantics of Kafka's `StandardAuthorizer`.
//!
//! An [`Acl`] allows or denies one principal one operation on the resources that match a pattern.
//! [`AclPolicy::decide`] applies an [`AclSet`] to a request: a super user may do everything;
//! otherwise any matching denial wins, then any matching permission, and the default is to deny.

mod decision;
#[cfg(test)]
mod decision_test;
mod elements;
mod entry;
mod set;

pub use decision::{AclPolicy, Decision, Requester};
pub use elements::{Operation, PatternType, Permission, Resource, ResourceType};
pub use entry::{Acl, AclFilter, InvalidAcl, PatternFilter};
pub use set::AclSet;

/// The resource name, user name or host that matches every other.
pub const WILDCARD: &str = "*";
/// The principal that matches every other.
pub const ANY_PRINCIPAL: &str = "User:*";
/// The name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
