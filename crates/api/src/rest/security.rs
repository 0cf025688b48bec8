//! Messages for ACLs (Confluent's REST API v3), and for users, quotas and permission checks
//! (Trimaran's `/v1` routes).

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, de};
use trimaran_security::acl::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use trimaran_security::users::ScramMechanism;
use trimaran_types::ClusterId;

use super::{Metadata, lenient};

/// Declares an enumeration with its JSON names and Kafka's numeric codes.
macro_rules! kafka_enums {
    ($(
        $(#[doc = $enum_doc:literal])+
        pub enum $name:ident {$(
            $(#[doc = $doc:literal])+
            $variant:ident = $code:literal as $text:literal,
        )+}
    )+) => {$(
        $(#[doc = $enum_doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        pub enum $name {$(
            $(#[doc = $doc])+
            #[serde(rename = $text)]
            $variant,
        )+}

        impl $name {
            /// All values, ordered by their codes.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the value's code in the Kafka protocol.
            pub const fn code(self) -> i8 {
                match self { $(Self::$variant => $code,)+ }
            }

            /// Returns the value with this code in the Kafka protocol.
            pub const fn from_code(code: i8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)+
                    _ => None,
                }
            }

            /// Returns the value's name in JSON and in queries.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            /// Returns the value with this name, ignoring case.
            pub fn from_name(name: &str) -> Option<Self> {
                let mut values = Self::ALL.iter().copied();
                values.find(|value| value.name().eq_ignore_ascii_case(name))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.pad(self.name())
            }
        }
    )+};
}

kafka_enums! {
    /// The kind of resource that an ACL protects.
    pub enum AclResourceType {
        /// In filters only: every kind.
        Any = 1 as "ANY",
        /// A topic.
        Topic = 2 as "TOPIC",
        /// A consumer group.
        Group = 3 as "GROUP",
        /// The cluster, whose resource name is `kafka-cluster`.
        Cluster = 4 as "CLUSTER",
        /// A transactional id.
        TransactionalId = 5 as "TRANSACTIONAL_ID",
        /// A delegation token.
        DelegationToken = 6 as "DELEGATION_TOKEN",
        /// A user, as the owner of delegation tokens.
        User = 7 as "USER",
        /// A subject of the schema registry. The Kafka protocol has no such type.
        Subject = 127 as "SUBJECT",
    }

    /// How an ACL's resource name is matched.
    pub enum AclPatternType {
        /// In filters only: literal and prefixed ACLs with exactly this resource name.
        Any = 1 as "ANY",
        /// In filters only: every ACL that applies to the named resource.
        Match = 2 as "MATCH",
        /// The whole name, or `*` for all resources.
        Literal = 3 as "LITERAL",
        /// The start of the name.
        Prefixed = 4 as "PREFIXED",
    }

    /// The operation that an ACL allows or denies.
    pub enum AclOperation {
        /// In filters only: every operation.
        Any = 1 as "ANY",
        /// All operations.
        All = 2 as "ALL",
        /// Consume from a topic, or join a group.
        Read = 3 as "READ",
        /// Produce to a topic, or use a transactional id.
        Write = 4 as "WRITE",
        /// Create topics.
        Create = 5 as "CREATE",
        /// Delete a topic, its records, or a group.
        Delete = 6 as "DELETE",
        /// Add partitions to a topic, or administer the cluster, including its ACLs and users.
        Alter = 7 as "ALTER",
        /// See that the resource exists, and read its metadata.
        Describe = 8 as "DESCRIBE",
        /// Send the requests that Kafka reserves for brokers.
        ClusterAction = 9 as "CLUSTER_ACTION",
        /// Read settings and quotas.
        DescribeConfigs = 10 as "DESCRIBE_CONFIGS",
        /// Change settings and quotas.
        AlterConfigs = 11 as "ALTER_CONFIGS",
        /// Obtain a producer id without permission to write to any topic.
        IdempotentWrite = 12 as "IDEMPOTENT_WRITE",
        /// Create delegation tokens for a user.
        CreateTokens = 13 as "CREATE_TOKENS",
        /// List a user's delegation tokens.
        DescribeTokens = 14 as "DESCRIBE_TOKENS",
        /// Take part in a two-phase commit.
        TwoPhaseCommit = 15 as "TWO_PHASE_COMMIT",
    }

    /// Whether an ACL allows or denies.
    pub enum AclPermission {
        /// In filters only: both.
        Any = 1 as "ANY",
        /// Denies the operation, even if another ACL allows it.
        Deny = 2 as "DENY",
        /// Allows the operation.
        Allow = 3 as "ALLOW",
    }

    /// A SCRAM mechanism.
    pub enum UserMechanism {
        /// SCRAM with SHA-256.
        Sha256 = 1 as "SCRAM-SHA-256",
        /// SCRAM with SHA-512.
        Sha512 = 2 as "SCRAM-SHA-512",
    }
}

impl From<ScramMechanism> for UserMechanism {
    fn from(mechanism: ScramMechanism) -> Self {
        match mechanism {
            ScramMechanism::Sha256 => Self::Sha256,
            ScramMechanism::Sha512 => Self::Sha512,
        }
    }
}

impl From<UserMechanism> for ScramMechanism {
    fn from(mechanism: UserMechanism) -> Self {
        match mechanism {
            UserMechanism::Sha256 => Self::Sha256,
            UserMechanism::Sha512 => Self::Sha512,
        }
    }
}

/// Implements the conversion from an element of a stored ACL, which has the same code.
macro_rules! from_elements {
    ($($element:ty => $message:ty,)+) => {$(
        impl From<$element> for $message {
            fn from(element: $element) -> Self {
                Self::from_code(element.code()).expect("the messages declare all of Kafka's codes")
            }
        }
    )+};
}

from_elements! {
    ResourceType => AclResourceType,
    PatternType => AclPatternType,
    Operation => AclOperation,
    Permission => AclPermission,
}

/// An ACL. It is the body of `POST /v3/clusters/{cluster}/acls`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AclBinding {
    /// The kind of resource.
    pub resource_type: AclResourceType,
    /// The resource's name or prefix, or `*` for all resources of the kind.
    pub resource_name: String,
    /// How the name is matched: `LITERAL` or `PREFIXED`.
    pub pattern_type: AclPatternType,
    /// The principal, such as `User:alice`, or `User:*` for all users.
    pub principal: String,
    /// The client's IP address, a CIDR range, or `*` for all addresses.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// `ALLOW` or `DENY`.
    pub permission: AclPermission,
}

impl AclBinding {
    /// Returns the ACL, or `None` if an element is `ANY` or `MATCH`, which only filters may have.
    pub fn into_acl(self) -> Option<Acl> {
        Some(Acl {
            resource_type: ResourceType::from_code(self.resource_type.code())?,
            resource_name: self.resource_name,
            pattern_type: PatternType::from_code(self.pattern_type.code())?,
            principal: self.principal,
            host: self.host,
            operation: Operation::from_code(self.operation.code())?,
            permission: Permission::from_code(self.permission.code())?,
        })
    }
}

impl From<Acl> for AclBinding {
    fn from(acl: Acl) -> Self {
        Self {
            resource_type: acl.resource_type.into(),
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type.into(),
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation.into(),
            permission: acl.permission.into(),
        }
    }
}

/// Body of `POST /v3/clusters/{cluster}/acls:batch`. Either all ACLs are created or none is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateAclsBody {
    /// The ACLs to create.
    pub data: Vec<AclBinding>,
}

/// Query of `GET` and `DELETE /v3/clusters/{cluster}/acls`. An omitted parameter matches every
/// ACL, but `DELETE` requires the four enumerations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct AclQuery {
    /// The kind of resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_type: Option<AclResourceType>,
    /// The resource name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_name: Option<String>,
    /// How the resource name is matched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern_type: Option<AclPatternType>,
    /// The principal, exactly as the ACL has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The host, exactly as the ACL has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<AclOperation>,
    /// The permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permission: Option<AclPermission>,
}

#[cfg(feature = "rpc")]
impl AclQuery {
    /// Returns the percent-encoded query string, without the question mark.
    pub fn encode(&self) -> String {
        serde_urlencoded::to_string(self).expect("every field is optional text")
    }
}

/// Returns the query that selects exactly one ACL.
impl From<AclBinding> for AclQuery {
    fn from(acl: AclBinding) -> Self {
        Self {
            resource_type: Some(acl.resource_type),
            resource_name: Some(acl.resource_name),
            pattern_type: Some(acl.pattern_type),
            principal: Some(acl.principal),
            host: Some(acl.host),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }
}

impl From<AclQuery> for AclFilter {
    /// `ANY` has no counterpart among the elements of an ACL, and becomes `None`.
    fn from(query: AclQuery) -> Self {
        let pattern_type = query.pattern_type.map(AclPatternType::code);
        let resource_type = query.resource_type.map(AclResourceType::code);
        let operation = query.operation.map(AclOperation::code);
        let permission = query.permission.map(AclPermission::code);
        Self {
            resource_type: resource_type.and_then(ResourceType::from_code),
            kafka_types_only: false,
            resource_name: query.resource_name,
            pattern_type: pattern_type
                .and_then(PatternFilter::from_code)
                .unwrap_or_default(),
            principal: query.principal,
            host: query.host,
            operation: operation.and_then(Operation::from_code),
            permission: permission.and_then(Permission::from_code),
        }
    }
}

/// An ACL as a v3 resource. `GET /v3/clusters/{cluster}/acls` returns a list of these.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclData {
    /// `KafkaAcl`.
    pub kind: String,
    /// The URL of the query that selects exactly this ACL.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The kind of resource.
    pub resource_type: AclResourceType,
    /// The resource's name or prefix, or `*` for all resources of the kind.
    pub resource_name: String,
    /// How the name is matched: `LITERAL` or `PREFIXED`.
    pub pattern_type: AclPatternType,
    /// The principal, such as `User:alice`, or `User:*` for all users.
    pub principal: String,
    /// The client's IP address, a CIDR range, or `*` for all addresses.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// `ALLOW` or `DENY`.
    pub permission: AclPermission,
}

impl From<AclData> for AclBinding {
    fn from(acl: AclData) -> Self {
        Self {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission: acl.permission,
        }
    }
}

/// Response to `DELETE /v3/clusters/{cluster}/acls`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedAcls {
    /// The ACLs that matched the filter and were deleted.
    pub data: Vec<AclData>,
}

/// Query of `GET /v1/acls/check`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AclCheckQuery {
    /// The principal, such as `User:alice`. Defaults to the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The operation. `ANY` and `ALL` are rejected.
    pub operation: AclOperation,
    /// The kind of resource. `ANY` is rejected.
    pub resource_type: AclResourceType,
    /// The resource's name, which may be omitted for the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_name: Option<String>,
    /// The IP address that the principal connects from. Defaults to the caller's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// Response to `GET /v1/acls/check`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclCheck {
    /// The principal that was checked.
    pub principal: String,
    /// The client address that was checked.
    pub host: String,
    /// The operation that was checked.
    pub operation: AclOperation,
    /// The kind of resource.
    pub resource_type: AclResourceType,
    /// The resource's name.
    pub resource_name: String,
    /// Whether the rules allow the operation. In the mode `report`, the broker logs a denial but
    /// still performs the operation.
    pub allowed: bool,
    /// The rule that decides.
    pub reason: AclCheckReason,
    /// The ACL that decides; null unless the reason is `allowed_by_acl` or `denied_by_acl`.
    pub acl: Option<AclBinding>,
    /// The topic of which the resource is a copy, if its rules deny the read. `reason` and `acl` then concern it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// This broker's `authorizer.mode`.
    pub mode: AuthorizerModeData,
}

/// The rule that decides whether an operation is allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AclCheckReason {
    /// Allowed, because `authorizer.mode` is `off`.
    AuthorizerOff,
    /// Allowed, because the principal is in `super.users` or is `bootstrap.admin.user`.
    SuperUser,
    /// Allowed by the ACL in `acl`.
    AllowedByAcl,
    /// Allowed, because the resource has no ACL and `allow.everyone.if.no.acl.found` is true.
    AllowEveryoneIfNoAclFound,
    /// Denied by the ACL in `acl`.
    DeniedByAcl,
    /// Denied, because no ACL allows the operation.
    NoMatchingAcl,
}

/// A broker's `authorizer.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AuthorizerModeData {
    /// The broker allows every operation and does not manage ACLs.
    Off,
    /// The broker allows every operation, and logs those that the ACLs would deny.
    Report,
    /// The broker rejects the operations that the ACLs deny.
    Enforce,
}

/// Response to `GET /v1/whoami`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WhoAmI {
    /// The caller's principal; `User:ANONYMOUS` without a login.
    pub principal: String,
    /// The caller's IP address as this broker sees it, which the hosts of ACLs are matched with.
    pub host: String,
    /// The name of the listener that received the request.
    pub listener: String,
    /// Whether the caller is a super user.
    pub super_user: bool,
    /// This broker's `authorizer.mode`.
    pub mode: AuthorizerModeData,
}

/// Response to `GET /v1/users`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UserList {
    /// The users that have a password, sorted by name.
    pub users: Vec<UserData>,
}

/// A user. It is the response to `GET` and `PUT /v1/users/{user}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UserData {
    /// The user's name, without the prefix `User:`.
    pub name: String,
    /// The parameters of the user's credentials. The credentials themselves are never returned.
    pub credentials: Vec<CredentialData>,
}

/// The parameters of one SCRAM credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CredentialData {
    /// The mechanism.
    pub mechanism: UserMechanism,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
}

/// Body of `PUT /v1/users/{user}`, which creates the user or replaces all its credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetUserBody {
    /// The password, of 1 to 1,024 bytes.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub password: Password,
    /// The mechanisms to create credentials for. Defaults to both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mechanisms: Option<Vec<UserMechanism>>,
    /// The number of PBKDF2 iterations, from 4096 to 16384. Defaults to 4096.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "lenient::optional_integer")]
    pub iterations: Option<i64>,
}

/// A password in a request. Neither its `Debug` output nor its parse errors show the value.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

impl<'de> Deserialize<'de> for Password {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The original error would quote a password that was sent as a number.
        String::deserialize(deserializer)
            .map(Self)
            .map_err(|_| de::Error::custom("`password` must be a string"))
    }
}

/// The kind of client property that a quota applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum QuotaEntityType {
    /// The name of the authenticated user.
    User,
    /// The client id.
    ClientId,
    /// The client's IP address. It cannot be combined with the other types.
    Ip,
}

impl QuotaEntityType {
    /// All entity types.
    pub const ALL: [Self; 3] = [Self::User, Self::ClientId, Self::Ip];

    /// Returns the type's name in JSON and in the Kafka protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::ClientId => "client-id",
            Self::Ip => "ip",
        }
    }

    /// Returns the type with exactly this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }
}

/// One part of the entity that a quota applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QuotaEntityPart {
    /// The entity type.
    pub entity_type: QuotaEntityType,
    /// The name; null for the default, which applies to every name without a quota of its own.
    pub entity_name: Option<String>,
}

/// The quotas of one entity. It is the response to `POST /v1/quotas`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuotaData {
    /// The entity: a user, a client id, both, or an IP address.
    pub entity: Vec<QuotaEntityPart>,
    /// The limits, by quota name. Each broker applies them separately.
    pub values: BTreeMap<String, f64>,
}

/// Response to `GET /v1/quotas`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuotaList {
    /// All entities that have a quota.
    pub quotas: Vec<QuotaData>,
}

/// Body of `POST /v1/quotas`. Quotas that it does not name keep their values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AlterQuotasBody {
    /// The entity: a user, a client id, both, or an IP address.
    pub entity: Vec<QuotaEntityPart>,
    /// The limits to set: `producer_byte_rate`, `consumer_byte_rate` and `request_percentage`, or
    /// `connection_creation_rate` for an IP address.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub set: BTreeMap<String, f64>,
    /// The names of the quotas to remove.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub remove: Vec<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn enumerations_have_the_names_and_codes_of_kafka() {
        let operation = AclOperation::DescribeConfigs;
        assert_eq!(json!(operation), "DESCRIBE_CONFIGS");
        assert_eq!(AclOperation::from_code(10), Some(operation));
        assert_eq!(AclOperation::from_name("describe_configs"), Some(operation));
        assert_eq!(AclOperation::from_name("UNKNOWN"), None);
        assert_eq!(json!(UserMechanism::Sha512), "SCRAM-SHA-512");
        for entity_type in QuotaEntityType::ALL {
            assert_eq!(json!(entity_type), entity_type.name());
        }
    }

    #[test]
    fn every_element_of_a_stored_acl_has_the_same_name_in_messages() {
        fn assert_same_names<E: Copy + Serialize, M: From<E> + Serialize>(elements: &[E]) {
            for element in elements {
                assert_eq!(json!(M::from(*element)), json!(element));
            }
        }
        assert_same_names::<_, AclResourceType>(ResourceType::VALUES);
        assert_same_names::<_, AclPatternType>(PatternType::VALUES);
        assert_same_names::<_, AclOperation>(Operation::VALUES);
        assert_same_names::<_, AclPermission>(Permission::VALUES);
        assert_same_names::<_, UserMechanism>(&ScramMechanism::ALL);
    }

    #[test]
    fn password_appears_in_neither_debug_output_nor_parse_errors() {
        let body: SetUserBody = serde_json::from_str(r#"{"password":"hunter2"}"#).unwrap();
        assert_eq!(json!(body), json!({"password": "hunter2"}));
        assert!(!format!("{body:?}").contains("hunter2"));
        let error = serde_json::from_str::<SetUserBody>(r#"{"password":987654}"#).unwrap_err();
        assert!(!error.to_string().contains("987654"), "{error}");
    }
}
