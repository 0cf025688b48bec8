//! [`Rules`]: the options that describe ACLs, and their expansion into single ACLs.

use clap::Args;
use trimaran_api::rest::security::{
    AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType,
};

use crate::failure::{Failure, Result};

/// The resource name of the cluster.
const CLUSTER_NAME: &str = "kafka-cluster";

/// The resources that a command names.
#[derive(Debug, Args)]
pub(super) struct Resources {
    /// A topic, or '*' for all topics.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// A consumer group, or '*' for all groups.
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
    /// A transactional id, or '*' for all ids.
    #[arg(long = "transactional-id", value_name = "ID")]
    transactional_ids: Vec<String>,
    /// A subject of the schema registry, or '*' for all subjects.
    #[arg(long = "subject", value_name = "SUBJECT")]
    subjects: Vec<String>,
    /// A user for whom delegation tokens are created or described: shop, User:shop, or '*' for all users.
    #[arg(long = "user-principal", value_name = "PRINCIPAL", value_parser = parse_user_resource)]
    users: Vec<String>,
    /// The id of a delegation token, or '*' for all tokens.
    #[arg(long = "delegation-token", value_name = "ID")]
    delegation_tokens: Vec<String>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
}

/// The ACLs that a command names. Each option can be repeated.
#[derive(Debug, Args)]
pub(super) struct Rules {
    /// Who the ACLs apply to: alice, User:alice, or '*' for everyone. (--user is for logging in.)
    #[arg(long = "principal", value_name = "PRINCIPAL", value_parser = parse_principal)]
    pub(super) principals: Vec<String>,
    /// The producer role: Write, Describe and Create on topics; Write and Describe on transactional
    /// ids; Read and Write on subjects.
    #[arg(long)]
    producer: bool,
    /// The consumer role: Read and Describe on topics; Read on groups and subjects.
    #[arg(long)]
    consumer: bool,
    /// Operations, comma-separated: read, write, create, delete, alter, describe, describe-configs,
    /// alter-configs, cluster-action, idempotent-write, create-tokens, describe-tokens or all.
    #[arg(
        long = "operation",
        value_name = "OPERATION",
        value_delimiter = ',',
        value_parser = parse_operation,
        conflicts_with_all = ["producer", "consumer"]
    )]
    operations: Vec<AclOperation>,
    #[command(flatten)]
    resources: Resources,
    /// Treat the resource names as prefixes.
    #[arg(long)]
    prefix: bool,
    /// A client IP address or CIDR range that the ACLs are limited to.
    #[arg(long = "host", value_name = "ADDRESS", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Deny instead of allow. A denial overrides every ACL that allows.
    #[arg(long)]
    deny: bool,
}

impl Resources {
    fn all(&self) -> Vec<(AclResourceType, &str)> {
        let named = [
            (AclResourceType::Topic, &self.topics),
            (AclResourceType::Group, &self.groups),
            (AclResourceType::TransactionalId, &self.transactional_ids),
            (AclResourceType::Subject, &self.subjects),
            (AclResourceType::User, &self.users),
            (AclResourceType::DelegationToken, &self.delegation_tokens),
        ];
        let named = named
            .into_iter()
            .flat_map(|(kind, names)| names.iter().map(move |name| (kind, name.as_str())));
        named
            .chain(
                self.cluster
                    .then_some((AclResourceType::Cluster, CLUSTER_NAME)),
            )
            .collect()
    }

    /// Returns the resource, if there is one, and fails if there are several.
    pub(super) fn at_most_one(&self) -> Result<Option<(AclResourceType, &str)>> {
        match self.all()[..] {
            [] => Ok(None),
            [resource] => Ok(Some(resource)),
            _ => Err(Failure::usage("this command takes only one resource")),
        }
    }
}

impl Rules {
    /// Returns whether the options name principals, operations and resources, and so define ACLs
    /// instead of a filter.
    pub(super) fn is_exact(&self) -> bool {
        !self.principals.is_empty() && self.has_operations() && !self.resources.all().is_empty()
    }

    fn has_operations(&self) -> bool {
        self.producer || self.consumer || !self.operations.is_empty()
    }

    /// Returns the selected operations on resources of this type. The roles are those of
    /// `kafka-acls`.
    fn operations_on(&self, resource_type: AclResourceType) -> Vec<AclOperation> {
        use AclOperation::{Create, Describe, Read, Write};
        let (producer, consumer): (&[_], &[_]) = match resource_type {
            AclResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
            AclResourceType::Group => (&[], &[Read]),
            AclResourceType::TransactionalId => (&[Write, Describe], &[]),
            AclResourceType::Subject => (&[Read, Write], &[Read]),
            _ => (&[], &[]),
        };
        let mut operations = self.operations.clone();
        operations.extend(producer.iter().filter(|_| self.producer));
        operations.extend(consumer.iter().filter(|_| self.consumer));
        operations.sort_unstable();
        operations.dedup();
        operations
    }

    fn pattern_type(&self, resource_type: AclResourceType) -> AclPatternType {
        if self.prefix && resource_type != AclResourceType::Cluster {
            AclPatternType::Prefixed
        } else {
            AclPatternType::Literal
        }
    }

    /// Returns one ACL for each resource, principal, host and operation.
    pub(super) fn expand(&self) -> Vec<AclBinding> {
        let any_host = ["*".to_owned()];
        let hosts = if self.hosts.is_empty() {
            &any_host[..]
        } else {
            &self.hosts[..]
        };
        let permission = if self.deny {
            AclPermission::Deny
        } else {
            AclPermission::Allow
        };
        let mut acls = Vec::new();
        for (resource_type, name) in self.resources.all() {
            for principal in &self.principals {
                for host in hosts {
                    let operations = self.operations_on(resource_type).into_iter();
                    acls.extend(operations.map(|operation| AclBinding {
                        resource_type,
                        resource_name: name.to_owned(),
                        pattern_type: self.pattern_type(resource_type),
                        principal: principal.clone(),
                        host: host.clone(),
                        operation,
                        permission,
                    }));
                }
            }
        }
        acls
    }

    /// Returns whether `acl` has the value of each option that is set.
    pub(super) fn matches(&self, acl: &AclBinding) -> bool {
        let resources = self.resources.all();
        let has_resource = if resources.is_empty() {
            !self.prefix || acl.pattern_type == AclPatternType::Prefixed
        } else {
            resources.contains(&(acl.resource_type, acl.resource_name.as_str()))
                && acl.pattern_type == self.pattern_type(acl.resource_type)
        };
        has_resource
            && (self.principals.is_empty() || self.principals.contains(&acl.principal))
            && (self.hosts.is_empty() || self.hosts.contains(&acl.host))
            && (!self.has_operations()
                || self
                    .operations_on(acl.resource_type)
                    .contains(&acl.operation))
            && (!self.deny || acl.permission == AclPermission::Deny)
    }

    /// Rejects options that define no ACL, or an ACL that can never apply.
    pub(super) fn validate_for_creation(&self) -> Result {
        if !self.is_exact() {
            return Err(Failure::usage(
                "an ACL needs --principal, a resource, and --producer, --consumer or --operation",
            )
            .try_next("trimaran acl add --principal alice --producer --topic orders"));
        }
        if (self.producer || self.consumer) && self.resources.topics.is_empty() {
            return Err(Failure::usage("--producer and --consumer need --topic"));
        }
        if self.consumer && self.resources.groups.is_empty() {
            return Err(Failure::usage("--consumer needs --group").try_next(
                "--group '*' for all groups, or --operation read to read without a group",
            ));
        }
        self.resources
            .all()
            .into_iter()
            .try_for_each(|(kind, name)| self.validate_resource(kind, name))
    }

    fn validate_resource(&self, resource_type: AclResourceType, name: &str) -> Result {
        let is_wildcard = name == "*" && !self.prefix;
        if !is_wildcard
            && (name == "*" || resource_type == AclResourceType::Topic && name.contains('*'))
        {
            return Err(
                Failure::usage(format!("'{name}' would match no resource")).try_next(
                    "'*' without --prefix for all resources, or a name without '*' with --prefix",
                ),
            );
        }
        let operations = self.operations_on(resource_type);
        if operations.is_empty() {
            return Err(Failure::usage(format!(
                "the role has no operation on a resource of type {resource_type}"
            ))
            .try_next("a separate command with --operation"));
        }
        let supported = supported_operations(resource_type);
        match operations
            .iter()
            .find(|it| **it != AclOperation::All && !supported.contains(it))
        {
            Some(operation) => Err(Failure::usage(format!(
                "{operation} does not apply to a resource of type {resource_type}, which supports {}",
                crate::output::list(supported)
            ))),
            None => Ok(()),
        }
    }
}

/// Returns the operations that brokers check on resources of this type.
const fn supported_operations(resource_type: AclResourceType) -> &'static [AclOperation] {
    use AclOperation::{
        Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
        DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
    };
    match resource_type {
        AclResourceType::Topic => &[
            Read,
            Write,
            Create,
            Delete,
            Alter,
            Describe,
            DescribeConfigs,
            AlterConfigs,
        ],
        AclResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        AclResourceType::Cluster => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        AclResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        AclResourceType::Subject => &[Read, Write, Delete, Describe, DescribeConfigs, AlterConfigs],
        AclResourceType::User => &[CreateTokens, DescribeTokens],
        AclResourceType::DelegationToken => &[Describe],
        _ => &[],
    }
}

/// Parses a principal, whose type defaults to `User`.
pub(super) fn parse_principal(text: &str) -> Result<String, &'static str> {
    match text.split_once(':') {
        _ if text.is_empty() || text.ends_with(':') => {
            Err("expected a name such as alice or User:alice")
        }
        Some(_) => Ok(text.to_owned()),
        None => Ok(format!("User:{text}")),
    }
}

/// Parses the name of a user as a resource, whose wildcard has no type.
fn parse_user_resource(text: &str) -> Result<String, &'static str> {
    match text {
        "*" | "User:*" => Ok("*".to_owned()),
        _ => parse_principal(text),
    }
}

/// Parses an operation in the spelling of the REST API, of `kafka-acls`, or of this command.
pub(super) fn parse_operation(text: &str) -> Result<AclOperation, &'static str> {
    let letters = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
    let mut operations = AclOperation::ALL.iter().copied();
    operations
        .find(|it| *it != AclOperation::Any && letters(it.name()) == letters(text))
        .ok_or(
            "expected read, write, create, delete, alter, describe, describe-configs, \
             alter-configs, cluster-action, idempotent-write, create-tokens, describe-tokens or all",
        )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        rules: Rules,
    }

    fn rules(line: &str) -> Rules {
        let words = std::iter::once("add").chain(line.split_whitespace());
        Command::parse_from(words).rules
    }

    fn expanded(line: &str) -> Vec<String> {
        let acls = rules(line).expand().into_iter();
        acls.map(|acl| format!("{} {}", acl.resource_name, acl.operation))
            .collect()
    }

    #[test]
    fn roles_expand_as_in_kafka_acls() {
        assert_eq!(
            expanded("--principal a --producer --topic t --transactional-id x"),
            ["t WRITE", "t CREATE", "t DESCRIBE", "x WRITE", "x DESCRIBE"]
        );
        assert_eq!(
            expanded("--principal a --consumer --topic t --group g"),
            ["t READ", "t DESCRIBE", "g READ"]
        );
    }

    #[test]
    fn roles_and_operations_apply_to_subjects() {
        assert_eq!(
            expanded("--principal a --producer --subject s"),
            ["s READ", "s WRITE"]
        );
        assert_eq!(expanded("--principal a --consumer --subject s"), ["s READ"]);
        let validate = |operation: &str| {
            rules(&format!(
                "--principal a --subject s --operation {operation}"
            ))
            .validate_for_creation()
        };
        assert_eq!(validate("delete,alter-configs"), Ok(()));
        assert!(validate("create").is_err());
    }

    #[test]
    fn options_set_each_field_of_the_acl() {
        let line = "--principal CN=a,O=b --operation DescribeConfigs --topic t- --cluster --prefix \
                    --host 10.0.0.0/8 --deny";
        let topic = AclBinding {
            resource_type: AclResourceType::Topic,
            resource_name: "t-".to_owned(),
            pattern_type: AclPatternType::Prefixed,
            principal: "User:CN=a,O=b".to_owned(),
            host: "10.0.0.0/8".to_owned(),
            operation: AclOperation::DescribeConfigs,
            permission: AclPermission::Deny,
        };
        let cluster = AclBinding {
            resource_type: AclResourceType::Cluster,
            resource_name: "kafka-cluster".to_owned(),
            pattern_type: AclPatternType::Literal,
            ..topic.clone()
        };
        assert_eq!(rules(line).expand(), [topic, cluster]);
    }

    #[test]
    fn acls_that_can_never_apply_are_rejected() {
        for (line, expected) in [
            ("--producer", "an ACL needs"),
            ("--consumer --topic t", "needs --group"),
            ("--producer --group g", "need --topic"),
            ("--producer --topic t --group g", "no operation"),
            ("--producer --topic t*", "would match no resource"),
            ("--producer --topic * --prefix", "would match no resource"),
            ("--operation write --group g", "WRITE does not apply"),
        ] {
            let failure = rules(&format!("--principal a {line}")).validate_for_creation();
            assert!(failure.unwrap_err().message().contains(expected), "{line}");
        }
        let valid = rules("--principal * --operation all --topic * --cluster");
        assert_eq!(valid.validate_for_creation(), Ok(()));
    }

    #[test]
    fn filter_matches_only_the_named_values() {
        let acl = &rules("--principal a --operation read --topic t").expand()[0];
        for (line, expected) in [
            ("", true),
            ("--principal User:a --topic t", true),
            ("--consumer", true),
            ("--producer", false),
            ("--principal b", false),
            ("--group t", false),
            ("--topic t --prefix", false),
            ("--prefix", false),
            ("--host 10.0.0.1", false),
            ("--deny", false),
        ] {
            let filter = rules(line);
            assert!(!filter.is_exact(), "{line}");
            assert_eq!(filter.matches(acl), expected, "{line}");
        }
    }
}
