//! The enumerations of an ACL, with Kafka's codes and names, and the [`Resource`] of a request.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use trimaran_types::KafkaError;

use super::CLUSTER_NAME;

/// Declares an enumeration. The values "unknown" (0) and "any" (1) are not part of it.
macro_rules! acl_element {
    ($(#[doc = $type_doc:literal])* $type:ident, $what:literal {
        $($(#[doc = $doc:literal])* $variant:ident = $code:literal, $name:literal;)*
    }) => {
        $(#[doc = $type_doc])*
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub enum $type {
            $($(#[doc = $doc])* #[serde(rename = $name)] $variant,)*
        }

        impl $type {
            /// All values, in the order of their codes.
            pub const VALUES: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the code in the Kafka protocol.
            pub const fn code(self) -> i8 {
                match self { $(Self::$variant => $code),* }
            }

            /// Returns the value with this code in the Kafka protocol.
            pub fn from_code(code: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.code() == code)
            }

            /// Returns Kafka's name of the value.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }
        }

        /// Ignores case, hyphens and underscores.
        impl FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let values = || Self::VALUES.iter().copied();
                values().find(|value| is_same_name(value.name(), text)).ok_or_else(|| {
                    let text: String = text.chars().take(100).collect();
                    let names = values().map(Self::name).collect::<Vec<_>>().join(", ");
                    format!("unknown {} {text:?}; use one of {names}", $what)
                })
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(self.name())
            }
        }
    };
}

fn is_same_name(name: &str, text: &str) -> bool {
    fn letters(text: &str) -> impl Iterator<Item = u8> {
        let letters = text.trim().bytes().filter(|byte| !b"-_".contains(byte));
        letters.map(|byte| byte.to_ascii_uppercase())
    }
    letters(name).eq(letters(text))
}

acl_element! {
    /// What a principal does to a resource.
    Operation, "operation" {
        /// Every operation. It appears in ACLs, not in requests.
        All = 2, "ALL";
        /// Reading a topic, or consuming in a group.
        Read = 3, "READ";
        /// Writing to a topic, or using a transactional id.
        Write = 4, "WRITE";
        /// Creating a topic.
        Create = 5, "CREATE";
        /// Deleting a topic, records, a group or offsets.
        Delete = 6, "DELETE";
        /// Changing a resource. On the cluster, this includes ACLs and users.
        Alter = 7, "ALTER";
        /// Seeing a resource and its state.
        Describe = 8, "DESCRIBE";
        /// Sending the requests that Kafka's brokers send each other.
        ClusterAction = 9, "CLUSTER_ACTION";
        /// Reading settings.
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        /// Changing settings.
        AlterConfigs = 11, "ALTER_CONFIGS";
        /// Obtaining a producer id.
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        /// Creating delegation tokens for another user.
        CreateTokens = 13, "CREATE_TOKENS";
        /// Describing the delegation tokens of another user.
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        /// Taking part in a two-phase commit.
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

acl_element! {
    /// The kind of a resource.
    ResourceType, "resource type" {
        /// A topic.
        Topic = 2, "TOPIC";
        /// A consumer group.
        Group = 3, "GROUP";
        /// The cluster.
        Cluster = 4, "CLUSTER";
        /// A transactional id.
        TransactionalId = 5, "TRANSACTIONAL_ID";
        /// A delegation token, named by its id.
        DelegationToken = 6, "DELEGATION_TOKEN";
        /// A user.
        User = 7, "USER";
        /// A subject of the schema registry. Kafka has no such type, so its code is never sent.
        Subject = 127, "SUBJECT";
    }
}

acl_element! {
    /// How an ACL's resource name matches resources.
    PatternType, "pattern type" {
        /// The whole name. The name `*` matches every resource.
        Literal = 3, "LITERAL";
        /// The beginning of the name.
        Prefixed = 4, "PREFIXED";
    }
}

acl_element! {
    /// Whether an ACL allows or denies.
    Permission, "permission" {
        /// The ACL denies the operation, whatever other ACLs allow.
        Deny = 2, "DENY";
        /// The ACL allows the operation.
        Allow = 3, "ALLOW";
    }
}

impl Operation {
    /// Returns whether allowing this operation also allows `requested`.
    pub(super) fn implies(self, requested: Self) -> bool {
        match self {
            Self::All => true,
            Self::Read | Self::Write | Self::Delete | Self::Alter => {
                requested == self || requested == Self::Describe
            }
            Self::AlterConfigs => requested == self || requested == Self::DescribeConfigs,
            _ => requested == self,
        }
    }
}

impl ResourceType {
    /// Returns whether the Kafka protocol can represent this type.
    pub const fn exists_in_kafka(self) -> bool {
        !matches!(self, Self::Subject)
    }

    /// Returns the operations that apply to resources of this type.
    pub const fn operations(self) -> &'static [Operation] {
        use Operation as O;
        match self {
            Self::Topic => &[
                O::Read,
                O::Write,
                O::Create,
                O::Delete,
                O::Alter,
                O::Describe,
                O::DescribeConfigs,
                O::AlterConfigs,
            ],
            Self::Group => &[
                O::Read,
                O::Delete,
                O::Describe,
                O::DescribeConfigs,
                O::AlterConfigs,
            ],
            Self::Cluster => &[
                O::Create,
                O::Alter,
                O::Describe,
                O::ClusterAction,
                O::DescribeConfigs,
                O::AlterConfigs,
                O::IdempotentWrite,
            ],
            Self::TransactionalId => &[O::Write, O::Describe, O::TwoPhaseCommit],
            Self::DelegationToken => &[O::Describe],
            Self::User => &[O::CreateTokens, O::DescribeTokens],
            Self::Subject => &[
                O::Read,
                O::Write,
                O::Delete,
                O::Describe,
                O::DescribeConfigs,
                O::AlterConfigs,
            ],
        }
    }

    /// Returns the error of a denied request for a resource of this type.
    pub const fn denial_error(self) -> KafkaError {
        match self {
            Self::Topic => KafkaError::TopicAuthorizationFailed,
            Self::Group => KafkaError::GroupAuthorizationFailed,
            Self::TransactionalId => KafkaError::TransactionalIdAuthorizationFailed,
            Self::DelegationToken | Self::User => KafkaError::DelegationTokenAuthorizationFailed,
            Self::Cluster | Self::Subject => KafkaError::ClusterAuthorizationFailed,
        }
    }
}

/// The resource of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Resource<'a> {
    /// The kind of the resource.
    pub resource_type: ResourceType,
    /// The name, which need not be valid or exist.
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    /// The cluster.
    pub const CLUSTER: Resource<'static> = Resource::new(ResourceType::Cluster, CLUSTER_NAME);

    /// Returns the resource with this type and name.
    pub const fn new(resource_type: ResourceType, name: &'a str) -> Self {
        Self {
            resource_type,
            name,
        }
    }

    /// Returns a topic.
    pub const fn topic(name: &'a str) -> Self {
        Self::new(ResourceType::Topic, name)
    }

    /// Returns a consumer group.
    pub const fn group(name: &'a str) -> Self {
        Self::new(ResourceType::Group, name)
    }

    /// Returns a transactional id.
    pub const fn transactional_id(name: &'a str) -> Self {
        Self::new(ResourceType::TransactionalId, name)
    }

    /// Returns a subject of the schema registry.
    pub const fn subject(name: &'a str) -> Self {
        Self::new(ResourceType::Subject, name)
    }

    /// Returns a user.
    pub const fn user(name: &'a str) -> Self {
        Self::new(ResourceType::User, name)
    }
}

/// Names the resource in a sentence, as in `topic "orders"`. A long name is truncated.
impl fmt::Display for Resource<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.resource_type {
            ResourceType::Cluster => return formatter.write_str("the cluster"),
            ResourceType::Topic => "topic",
            ResourceType::Group => "group",
            ResourceType::TransactionalId => "transactional id",
            ResourceType::DelegationToken => "delegation token",
            ResourceType::User => "user",
            ResourceType::Subject => "subject",
        };
        let name = &self.name[..self.name.floor_char_boundary(255)];
        write!(formatter, "{kind} {name:?}")
    }
}
