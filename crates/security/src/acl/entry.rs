//! [`Acl`]: one rule, and [`AclFilter`], which selects rules to list or delete.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD};

/// The longest resource name, principal or host. A certificate's subject can be long.
const TEXT_BYTES_MAX: usize = 4_096;

/// A rule that allows or denies an operation. As in Kafka, its fields are its identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acl {
    /// The kind of the resources.
    pub resource_type: ResourceType,
    /// The name or prefix of the resources. The literal name `*` matches all.
    pub resource_name: String,
    /// How `resource_name` matches.
    pub pattern_type: PatternType,
    /// The principal, as `Type:name`. `User:*` matches all.
    pub principal: String,
    /// The client's IP address, an address range in CIDR notation, or `*`.
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

/// The reason why an ACL cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAcl {
    /// The cluster has another name than `kafka-cluster`.
    #[error("the only valid name for the cluster resource is {CLUSTER_NAME}")]
    ClusterName,
    /// The resource name is empty.
    #[error("the resource name is empty; use the literal name * to match every resource")]
    EmptyName,
    /// The principal lacks its type.
    #[error("the principal must be a type, a colon and a name, as in User:alice")]
    Principal,
    /// The host is empty or is a malformed address range.
    #[error("the host must be *, an IP address or an address range such as 10.0.0.0/8")]
    Host,
    /// A text is too long.
    #[error("the resource name, the principal and the host are limited to {TEXT_BYTES_MAX} bytes")]
    TooLong,
}

impl Acl {
    /// Checks that the ACL may be created.
    ///
    /// # Errors
    /// Returns the first rule that it breaks.
    pub fn validate(&self) -> Result<(), InvalidAcl> {
        let texts = [&self.resource_name, &self.principal, &self.host];
        if self.resource_type == ResourceType::Cluster && self.resource_name != CLUSTER_NAME {
            Err(InvalidAcl::ClusterName)
        } else if self.resource_name.is_empty() {
            Err(InvalidAcl::EmptyName)
        } else if !self.principal.contains(':') {
            Err(InvalidAcl::Principal)
        } else if self.host.is_empty() || (self.host.contains('/') && !self.has_matchable_host()) {
            Err(InvalidAcl::Host)
        } else if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            Err(InvalidAcl::TooLong)
        } else {
            Ok(())
        }
    }

    /// Returns whether any client can match the host. Kafka accepts a host name, but it never matches.
    pub fn has_matchable_host(&self) -> bool {
        HostPattern::parse(&self.host) != HostPattern::Nothing
    }

    /// Returns whether the pattern covers the resource with this name.
    fn covers(&self, name: &str) -> bool {
        match self.pattern_type {
            PatternType::Literal => self.resource_name == name || self.resource_name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.resource_name),
        }
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} {} on {} {} {:?} for {:?} from host {:?}",
            self.permission,
            self.operation,
            self.pattern_type,
            self.resource_type,
            self.resource_name,
            self.principal,
            self.host
        )
    }
}

/// The parsed host of an ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HostPattern {
    Any,
    Range(IpNet),
    Nothing,
}

impl HostPattern {
    pub(super) fn parse(host: &str) -> Self {
        if host == WILDCARD {
            Self::Any
        } else if let Ok(address) = host.parse::<IpAddr>() {
            Self::Range(address.to_canonical().into())
        } else {
            // Clients are matched by their canonical address, so none is in an IPv4-mapped range.
            let range = host.parse::<IpNet>().ok();
            range
                .filter(|range| range.network().to_canonical() == range.network())
                .map_or(Self::Nothing, Self::Range)
        }
    }

    pub(super) fn matches(self, address: Option<IpAddr>) -> bool {
        match (self, address) {
            (Self::Any, _) => true,
            (Self::Range(range), Some(address)) => range.contains(&address.to_canonical()),
            _ => false,
        }
    }
}

/// How a filter's resource name selects ACLs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum PatternFilter {
    /// ACLs with exactly this name, of any pattern type.
    #[default]
    Any,
    /// ACLs that apply to the resource with this name, including prefixes and the wildcard.
    Match,
    /// Literal ACLs with exactly this name.
    Literal,
    /// Prefixed ACLs with exactly this name.
    Prefixed,
}

impl PatternFilter {
    /// Returns the value with this code in the Kafka protocol.
    pub const fn from_code(code: i8) -> Option<Self> {
        match code {
            1 => Some(Self::Any),
            2 => Some(Self::Match),
            3 => Some(Self::Literal),
            4 => Some(Self::Prefixed),
            _ => None,
        }
    }
}

/// A selection of ACLs. A field that is `None` matches any value, so the default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AclFilter {
    /// The kind of the resources.
    pub resource_type: Option<ResourceType>,
    /// The resource name, as `pattern_type` interprets it.
    pub resource_name: Option<String>,
    /// How the resource name selects ACLs.
    pub pattern_type: PatternFilter,
    /// The exact text of the principal.
    pub principal: Option<String>,
    /// The exact text of the host.
    pub host: Option<String>,
    /// The exact operation.
    pub operation: Option<Operation>,
    /// The permission.
    pub permission: Option<Permission>,
    /// Whether to select only ACLs that the Kafka protocol can represent. Controllers know this field
    /// from `metadata.version` 5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kafka_types_only: bool,
}

impl AclFilter {
    /// Returns whether the filter selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        fn admits<T: PartialEq>(wanted: Option<&T>, actual: &T) -> bool {
            wanted.is_none_or(|wanted| wanted == actual)
        }
        let is_named = admits(self.resource_name.as_ref(), &acl.resource_name);
        let is_pattern_selected = match self.pattern_type {
            PatternFilter::Any => is_named,
            PatternFilter::Match => self
                .resource_name
                .as_ref()
                .is_none_or(|name| acl.covers(name)),
            PatternFilter::Literal => is_named && acl.pattern_type == PatternType::Literal,
            PatternFilter::Prefixed => is_named && acl.pattern_type == PatternType::Prefixed,
        };
        is_pattern_selected
            && (!self.kafka_types_only || acl.resource_type.exists_in_kafka())
            && admits(self.resource_type.as_ref(), &acl.resource_type)
            && admits(self.principal.as_ref(), &acl.principal)
            && admits(self.host.as_ref(), &acl.host)
            && admits(self.operation.as_ref(), &acl.operation)
            && admits(self.permission.as_ref(), &acl.permission)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_that_no_client_can_match_is_rejected() {
        let validate = |host: &str| {
            let acl = Acl {
                resource_type: ResourceType::Topic,
                resource_name: "orders".to_owned(),
                pattern_type: PatternType::Literal,
                principal: "User:alice".to_owned(),
                host: host.to_owned(),
                operation: Operation::Read,
                permission: Permission::Deny,
            };
            acl.validate()
        };
        for host in ["10.0.0.0/8", "2001:db8::/32", "::/0", "::ffff:10.0.0.1"] {
            assert_eq!(validate(host), Ok(()), "{host}");
        }
        for host in ["::ffff:10.0.0.0/104", "::ffff:0:0/96", "10.0.0.0/33"] {
            assert_eq!(validate(host), Err(InvalidAcl::Host), "{host}");
        }
    }
}
