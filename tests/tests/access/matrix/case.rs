//! [`Case`]: a row of the matrix with one caller, who has its own resources and ACLs.

use std::time::UNIX_EPOCH;

use bytes::Bytes;
use kafka_protocol::messages::ProducerId;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use trimaran_security::acl::{self, CLUSTER_NAME, Operation, PatternType, ResourceType};

use super::row::{Need, Permission, Row};
use crate::access::message::text;

/// The types of the resources that requests use, except subjects, which the Kafka protocol lacks.
pub(super) const RESOURCE_TYPES: [ResourceType; 4] = [
    ResourceType::Topic,
    ResourceType::Group,
    ResourceType::TransactionalId,
    ResourceType::Cluster,
];

/// The number in the names of resources that do not exist.
pub(super) const MISSING: &str = "9999";

/// The names of a case's resources, and the ids that its fixtures were given.
#[derive(Debug, Clone, Default)]
pub(super) struct Resources {
    /// The number in every name.
    pub number: String,
    /// The types whose resource is replaced with one that does not exist.
    pub missing: Vec<ResourceType>,
    pub cluster_id: String,
    pub controller_address: String,
    pub log_dir: String,
    pub created_topic: CreatableTopicResult,
    pub member_id: StrBytes,
    pub generation: i32,
    pub producer_id: ProducerId,
    pub producer_epoch: i16,
    pub schema_id: String,
    pub schema_guid: String,
    pub receipt: String,
    pub consumer_token: String,
    pub token_id: String,
}

impl Resources {
    pub(super) fn name(&self, resource_type: ResourceType) -> String {
        let is_missing = self.missing.contains(&resource_type);
        let number = if is_missing { MISSING } else { &self.number };
        match resource_type {
            ResourceType::Cluster => CLUSTER_NAME.to_owned(),
            _ => format!("{}-{number}", resource_type.name().to_lowercase()),
        }
    }

    /// Returns the name of a resource in ACLs, where that of a user is their principal.
    pub(super) fn acl_name(&self, resource_type: ResourceType) -> String {
        match resource_type {
            ResourceType::User => format!("User:{}", self.name(resource_type)),
            _ => self.name(resource_type),
        }
    }

    pub(super) fn topic<T: From<StrBytes>>(&self) -> T {
        text(&self.name(ResourceType::Topic))
    }

    pub(super) fn group<T: From<StrBytes>>(&self) -> T {
        text(&self.name(ResourceType::Group))
    }

    pub(super) fn transactional_id<T: From<StrBytes>>(&self) -> T {
        text(&self.name(ResourceType::TransactionalId))
    }

    /// Returns the user that a request manages, who is not the caller.
    pub(super) fn user(&self) -> StrBytes {
        text(&self.name(ResourceType::User))
    }

    /// Returns an ACL for the managed user.
    pub(super) fn acl(&self) -> AclCreation {
        let permission = (Operation::Read, ResourceType::Topic);
        new_acl(&self.user(), acl::Permission::Allow, permission, "t")
    }

    pub(super) fn controller_port(&self) -> u16 {
        let port = self.controller_address.rsplit(':').next();
        port.and_then(|port| port.parse().ok()).expect("a port")
    }

    /// Replaces the placeholders in a path, a body or an expected text.
    pub(super) fn fill(&self, template: &str) -> String {
        let values: [(&str, &str); 22] = [
            ("{log_dir}", &self.log_dir),
            ("{topic}", &self.name(ResourceType::Topic)),
            ("{group}", &self.name(ResourceType::Group)),
            ("{transaction}", &self.name(ResourceType::TransactionalId)),
            ("{user}", &self.name(ResourceType::User)),
            ("{subject}", &self.name(ResourceType::Subject)),
            ("{version}", "1"),
            ("{context}", ".empty"),
            ("{id}", &self.schema_id),
            ("{guid}", &self.schema_guid),
            ("{receipt}", &self.receipt),
            ("{consumer_token}", &self.consumer_token),
            ("{token_id}", &self.token_id),
            ("{number}", &self.number),
            ("{cluster}", &self.cluster_id),
            ("{controller}", &self.controller_address),
            ("{consumer}", &self.member_id),
            ("{instance}", "instance"),
            ("{mirror}", "missing"),
            ("{partition}", "0"),
            ("{broker}", "1"),
            ("{path}", "brokers"),
        ];
        let replace = |text: String, (name, value): (&str, &str)| text.replace(name, value);
        values.into_iter().fold(template.to_owned(), replace)
    }

    /// Returns a batch with one record, which optionally belongs to the producer's transaction.
    pub(super) fn batch(&self, transactional: bool) -> Option<Bytes> {
        let record = Record {
            transactional,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: if transactional {
                self.producer_id.0
            } else {
                -1
            },
            producer_epoch: if transactional {
                self.producer_epoch
            } else {
                -1
            },
            timestamp_type: TimestampType::Creation,
            offset: 0,
            sequence: if transactional { 0 } else { -1 },
            timestamp: UNIX_EPOCH.elapsed().ok()?.as_millis().try_into().ok()?,
            key: None,
            value: Some("1".into()),
            headers: Default::default(),
        };
        let options = RecordEncodeOptions {
            version: 2,
            compression: Compression::None,
        };
        let mut batch = bytes::BytesMut::new();
        RecordBatchEncoder::encode(&mut batch, [&record], &options).ok()?;
        Some(batch.freeze())
    }
}

/// What a case's caller may do.
#[derive(Clone, Copy)]
pub(super) enum Role<'a> {
    /// The caller has exactly one alternative of each need, and sends its request to this broker.
    Permitted { alternative: usize, broker: u32 },
    /// The caller may do everything with the case's resources, except what satisfies this need.
    Lacking(&'a Need),
}

pub(super) struct Case<'a> {
    pub row: &'a Row,
    pub role: Role<'a>,
    pub resources: Resources,
}

impl Case<'_> {
    /// Returns the name of the caller.
    pub(super) fn caller(&self) -> String {
        format!("caller-{}", self.resources.number)
    }

    /// Returns the name of a second caller of a lacking case, who has the row's permissions on the
    /// other resource types, and no ACL at all for the type of the need.
    pub(super) fn outsider(&self) -> String {
        format!("outsider-{}", self.resources.number)
    }

    pub(super) fn outsider_permissions(&self, lacking: &Need) -> Vec<Permission> {
        let permissions = self.row.needs.iter().map(Need::last);
        permissions.filter(|it| it.1 != lacking.last().1).collect()
    }

    /// Returns the ACLs of the caller and the outsider.
    pub(super) fn acls(&self) -> Vec<AclCreation> {
        use acl::Permission::{Allow, Deny};
        let entry = |user: String, effect, permission: Permission| {
            new_acl(
                &user,
                effect,
                permission,
                &self.resources.acl_name(permission.1),
            )
        };
        match self.role {
            Role::Permitted { alternative, .. } => {
                let needs = self.row.needs.iter();
                let chosen =
                    needs.map(|need| *need.alternatives.get(alternative).unwrap_or(&need.last()));
                chosen.map(|it| entry(self.caller(), Allow, it)).collect()
            }
            Role::Lacking(need) => {
                let subject = Some(need.last().1).filter(|it| *it == ResourceType::Subject);
                let all = RESOURCE_TYPES.into_iter().chain(subject);
                let all = all.map(|it| entry(self.caller(), Allow, (Operation::All, it)));
                let denied = need
                    .alternatives
                    .iter()
                    .map(|it| entry(self.caller(), Deny, *it));
                let others = self.outsider_permissions(need).into_iter();
                let others = others.map(|it| entry(self.outsider(), Allow, it));
                denied.chain(all).chain(others).collect()
            }
        }
    }
}

pub(super) fn new_acl(
    user: &str,
    effect: acl::Permission,
    (operation, resource_type): Permission,
    name: &str,
) -> AclCreation {
    AclCreation::default()
        .with_resource_type(resource_type.code())
        .with_resource_name(text(name))
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_principal(text(&format!("User:{user}")))
        .with_host(text("*"))
        .with_operation(operation.code())
        .with_permission_type(effect.code())
}
