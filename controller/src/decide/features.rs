//! [`update_features`]: upgrades or downgrades the cluster's `metadata.version` (KIP-584, KIP-778).
//!
//! No record uses a feature newer than the cluster's level, so nodes that support only that level
//! can stay in the cluster. The level rises only on request, and only as far as every relevant node
//! supports.

use std::collections::BTreeMap;

use trimaran_api::controller::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_metadata::record::{RegisterBroker, RemoveTopic};
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::settings::{CORDONED, DELETION_PROTECTION, ORIGIN_TOPICS, SchemaValidation};
use trimaran_metadata::settings::{is_consumer_setting, is_streams_setting};
use trimaran_metadata::{
    BrokerRegistration, MetadataImage, MetadataRecord, MetadataVersion, TopicImage,
};
use trimaran_security::acl::ResourceType;
use trimaran_security::quota::QuotaKind;
use trimaran_types::{BrokerEpoch, BrokerId, ControllerId, KafkaError};

use super::settings::{BrokerFiles, separate_file_defaults};
use super::{Decision, DecisionError};

/// The largest record batch that a broker can read if it only knows `metadata.version` 2.
const V2_BATCH_BYTES_MAX: u64 = 9 * 1024 * 1024;

/// The highest level that each node supports; `None` for a node that did not respond.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SupportedLevels {
    /// The levels of the voters.
    pub controllers: BTreeMap<ControllerId, Option<MetadataVersion>>,
    /// The levels of the brokers, by registration.
    pub brokers: BTreeMap<(BrokerId, BrokerEpoch), Option<MetadataVersion>>,
    /// The topic defaults that the brokers have reported, which level 12 stores in a layer of their own.
    pub files: BrokerFiles,
}

/// Sets the cluster to the requested level, or by default to the highest that all nodes support.
///
/// # Errors
/// Fails if a node does not support the level or has not reported its levels, or if a downgrade is
/// not allowed or would lose metadata.
pub(crate) fn update_features(
    view: &MetadataImage,
    request: &UpdateFeaturesRequest,
    supported: &SupportedLevels,
) -> Result<Decision<UpdateFeaturesResponse>, DecisionError> {
    let from = view.metadata_version();
    let to = match request.metadata_version {
        Some(level) => level,
        None => highest_common_level(view, supported)?.max(from),
    };
    let mut records = if to < from {
        if !request.allow_downgrade {
            return Err(update_failed(format!(
                "the cluster is at metadata.version {from}; changing to {to} is a downgrade, \
                 which must be requested explicitly"
            )));
        }
        downgrade_records(view, to)?
    } else {
        check_supported(view, supported, to)?;
        Vec::new()
    };
    if to != from {
        records.push(to.record().into());
    }
    if from < MetadataVersion::V12 && to >= MetadataVersion::V12 {
        records.extend(separate_file_defaults(view, &supported.files)?);
    }
    if request.validate_only {
        records.clear();
    }
    let response = UpdateFeaturesResponse { from, to };
    Ok(Decision { records, response })
}

/// Returns the highest level that every node supports.
///
/// # Errors
/// Fails if a node has not reported its level.
pub(crate) fn highest_common_level(
    view: &MetadataImage,
    supported: &SupportedLevels,
) -> Result<MetadataVersion, DecisionError> {
    let mut newest = MetadataVersion::LATEST;
    for (node, level) in node_levels(view, supported) {
        newest = newest.min(level.ok_or_else(|| unreported_level_error(&node))?);
    }
    Ok(newest)
}

/// Rejects a request for `items`, a plural noun, while the cluster is below the `required` level.
pub(super) fn require_level(
    view: &MetadataImage,
    required: MetadataVersion,
    items: &str,
) -> Result<(), DecisionError> {
    let level = view.metadata_version();
    if level >= required {
        return Ok(());
    }
    let message = format!(
        "{items} need metadata.version {required}, and the cluster is at {level}; once every node \
         has the new release: trimaran features upgrade"
    );
    Err(DecisionError::new(KafkaError::UnsupportedVersion, message))
}

fn check_supported(
    view: &MetadataImage,
    supported: &SupportedLevels,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    if to > MetadataVersion::LATEST {
        let newest = MetadataVersion::LATEST;
        return Err(update_failed(format!(
            "there is no metadata.version {to}; the newest that the active controller supports \
             is {newest}"
        )));
    }
    for (node, level) in node_levels(view, supported) {
        let level = level.ok_or_else(|| unreported_level_error(&node))?;
        if level < to {
            return Err(update_failed(format!(
                "{node} supports metadata.version {level} at most, not {to}; install the new \
                 release there first"
            )));
        }
    }
    Ok(())
}

/// Returns the name and level of every node that constrains an upgrade. A fenced broker without
/// replicas does not: if it returns with an earlier release, its registration is rejected.
fn node_levels(
    view: &MetadataImage,
    supported: &SupportedLevels,
) -> impl Iterator<Item = (String, Option<MetadataVersion>)> {
    let controllers = supported.controllers.iter();
    let controllers = controllers.map(|(id, level)| (format!("controller {id}"), *level));
    let is_relevant = |broker: &&BrokerRegistration| {
        !broker.fenced || view.partitions_hosted_on(broker.broker_id).next().is_some()
    };
    let brokers = view.brokers.iter().filter(is_relevant).map(|broker| {
        // A broker that registered after the nodes were queried has no reported level.
        let id = (broker.broker_id, broker.broker_epoch);
        let level = supported.brokers.get(&id).copied().flatten();
        (format!("broker {}", broker.broker_id), level)
    });
    controllers.chain(brokers)
}

/// Rejects a downgrade that would make a replica discard committed records that its leader lacks.
fn check_replicas_are_compared(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    for partition in view.partitions() {
        if let Some(broker) = partition.state.history.uncompared.first() {
            return Err(update_failed(format!(
                "broker {broker} may have committed records of {}-{} that the leader lacks, and would \
                 discard them at metadata.version {to}; wait until it is in sync, and see `trimaran health`",
                partition.topic.name, partition.partition
            )));
        }
    }
    Ok(())
}

fn unreported_level_error(node: &str) -> DecisionError {
    update_failed(format!(
        "{node} has not reported which metadata.version it supports; start it first, or wait \
         until it has started"
    ))
}

/// Returns the records that remove everything newer than `to` from the image, and thus from later
/// snapshots.
fn downgrade_records(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<Vec<MetadataRecord>, DecisionError> {
    if to < MetadataVersion::V1 {
        return Err(update_failed(format!("there is no metadata.version {to}")));
    }
    if to < MetadataVersion::V12 {
        check_no_origins(view, to)?;
        check_no_closed_topics(view, to)?;
        super::mirrors::check_no_second_copies(view).map_err(update_failed)?;
    }
    if to < MetadataVersion::V11 {
        check_replicas_are_compared(view, to)?;
        check_no_streams_settings(view, to)?;
        super::mirrors::check_downgrade(view).map_err(update_failed)?;
    }
    if let Some(mirror) = view.mirrors.iter().find(|_| to < MetadataVersion::V10) {
        return Err(update_failed(format!(
            "metadata.version {to} cannot store mirror '{}'; delete all mirrors before the downgrade",
            mirror.name
        )));
    }
    check_no_subscriptions(view, to)?;
    check_no_bucket(view, to)?;
    check_no_tokens(view, to)?;
    if to < MetadataVersion::V9 && view.schemas.uses_contexts_or_options() {
        return Err(update_failed(format!(
            "metadata.version {to} cannot store the schema registry's contexts, or configuration other \
             than compatibility levels; delete them permanently before the downgrade"
        )));
    }
    if to < MetadataVersion::V9 {
        check_no_client_limits(view, to)?;
    }
    if to < MetadataVersion::V8 {
        check_no_protection(view, to)?;
    }
    if to < MetadataVersion::V6 {
        check_no_group_settings(view, to)?;
    }
    if to < MetadataVersion::V5 {
        check_registry_is_unused(view, to)?;
    }
    if to < MetadataVersion::V4 {
        check_no_security_records(view, to)?;
        check_no_additional_listeners(view, to)?;
    }
    if view.metadata_version() >= MetadataVersion::V3 && to < MetadataVersion::V3 {
        check_batch_limits(view, to)?;
    }
    if to < MetadataVersion::V2 {
        check_no_reassignment(view, to)?;
    }
    // Below `metadata.version` 8, every deletion is permanent.
    let deleted = view
        .deleted_topics
        .iter()
        .filter(|_| to < MetadataVersion::V8);
    let purges = deleted.map(|it| {
        RemoveTopic {
            topic_id: it.topic.topic_id,
        }
        .into()
    });
    let brokers = view
        .brokers
        .iter()
        .filter_map(|broker| downgraded_registration(broker, to));
    Ok(brokers.map(MetadataRecord::from).chain(purges).collect())
}

/// Rejects the downgrade while a topic uses the bucket in a way that `to` cannot describe.
fn check_no_bucket(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let deleted = view.deleted_topics.iter().map(|deleted| &deleted.topic);
    let mut topics = view.topics.iter().chain(deleted);
    let uses_bucket = |topic: &&TopicImage| {
        // Earlier releases cannot read paged manifests, and would delete the objects of checkpoints.
        let is_tiered = RemoteMode::of(view, &topic.name) == RemoteMode::Tiered;
        (to < MetadataVersion::V11 && topic.has_remote_partitions())
            || (to < MetadataVersion::V10 && is_tiered)
    };
    if let Some(topic) = topics.find(uses_bucket) {
        return Err(update_failed(format!(
            "metadata.version {to} cannot store that topic '{}' has records in a bucket; turn tiered \
             storage off for it, or purge it, before the downgrade",
            topic.name
        )));
    }
    Ok(())
}

/// Rejects the downgrade while a copy has origins, because an earlier release would open it to more readers.
fn check_no_origins(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let live = view.topics.iter().filter_map(|topic| {
        let origins = view.effective_config(&topic.name, ORIGIN_TOPICS);
        origins.map(|_| (&topic.name, "unset it"))
    });
    let deleted = (view.deleted_topics.iter())
        .filter(|deleted| deleted.configs.contains_key(ORIGIN_TOPICS))
        .map(|deleted| (&deleted.topic.name, "purge that deleted topic"));
    live.chain(deleted).next().map_or(Ok(()), |(name, remedy)| {
        Err(update_failed(format!(
            "metadata.version {to} does not support {ORIGIN_TOPICS} of topic {name}; {remedy} before the downgrade"
        )))
    })
}

/// Rejects the downgrade while a restore has closed a topic, because an earlier release would open it.
fn check_no_closed_topics(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let deleted = view.deleted_topics.iter().map(|deleted| &deleted.topic);
    let closed = view.topics.iter().chain(deleted).find(|it| it.is_closed);
    closed.map_or(Ok(()), |topic| {
        Err(update_failed(format!(
            "metadata.version {to} cannot keep topic {} closed; finish its restore before the downgrade, or run: \
             trimaran restore --give-up",
            topic.name
        )))
    })
}

/// Rejects the downgrade while a setting exists whose protection an earlier release would ignore.
fn check_no_protection(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let topics = view.topics.iter().filter(|it| {
        view.effective_config(&it.name, DELETION_PROTECTION)
            .is_some()
    });
    let brokers = view.brokers.iter().filter(|it| {
        view.broker_config(it.broker_id, CORDONED.name)
            .is_some_and(|paths| paths.contains('/'))
    });
    let mut settings = topics
        .map(|it| format!("{DELETION_PROTECTION} of topic {}", it.name))
        .chain(
            brokers.map(|it| format!("the paths in {} of broker {}", CORDONED.name, it.broker_id)),
        );
    settings.next().map_or(Ok(()), |setting| {
        Err(update_failed(format!(
            "metadata.version {to} does not support {setting}; unset it before the downgrade"
        )))
    })
}

/// Rejects a downgrade that would drop scoped tokens or delegation tokens.
fn check_no_tokens(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    if to < MetadataVersion::V11 && !view.delegation_tokens.is_empty() {
        return Err(update_failed(format!(
            "metadata.version {to} cannot store delegation tokens; expire them with \
             kafka-delegation-tokens before the downgrade"
        )));
    }
    if to >= MetadataVersion::V11 || view.tokens.is_empty() {
        return Ok(());
    }
    Err(update_failed(format!(
        "metadata.version {to} cannot store scoped tokens (trimaran token list); revoke them before the downgrade"
    )))
}

/// Rejects a downgrade that would drop a client metrics subscription.
fn check_no_subscriptions(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    match view.configs.subscription_names().next() {
        Some(name) if to < MetadataVersion::V11 => Err(update_failed(format!(
            "metadata.version {to} cannot store the client metrics subscription '{name:.64}'; delete \
             all subscriptions before the downgrade"
        ))),
        _ => Ok(()),
    }
}

/// Rejects the downgrade while a group has settings.
fn check_no_group_settings(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let Some(group) = view.configs.group_ids().next() else {
        return Ok(());
    };
    Err(update_failed(format!(
        "metadata.version {to} cannot store the settings of group '{group:.64}'; unset the \
         settings of all groups before the downgrade"
    )))
}

/// Rejects the downgrade while a quota on partition changes or a setting of a consumer group exists.
fn check_no_client_limits(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let kind = QuotaKind::ControllerMutationRate;
    let quota = view
        .quotas
        .iter()
        .find(|(_, values)| values.contains_key(&kind));
    let quota = quota.map(|(entity, _)| format!("the {kind} of {entity}"));
    reject_unstorable(
        quota.or_else(|| find_group_setting(view, is_consumer_setting)),
        to,
    )
}

/// Rejects the downgrade while a streams group has a setting.
fn check_no_streams_settings(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    reject_unstorable(find_group_setting(view, is_streams_setting), to)
}

/// Names the first setting of any group that `matches` accepts.
fn find_group_setting(view: &MetadataImage, matches: fn(&str) -> bool) -> Option<String> {
    view.configs.group_ids().find_map(|group| {
        let mut settings = view.configs.group(group);
        let (name, _) = settings.find(|(name, _)| matches(name))?;
        Some(format!("{name} of group '{group:.64}'"))
    })
}

fn reject_unstorable(item: Option<String>, to: MetadataVersion) -> Result<(), DecisionError> {
    match item {
        Some(item) => Err(update_failed(format!(
            "metadata.version {to} cannot store {item}; unset it before the downgrade"
        ))),
        None => Ok(()),
    }
}

/// Rejects the downgrade while schemas, ACLs on subjects or settings for schema validation exist.
fn check_registry_is_unused(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    let mut types = view.acls.iter().map(|acl| acl.resource_type);
    let setting = view.topics.iter().find_map(|topic| {
        let mut names = view.configs.topic(&topic.name).map(|(name, _)| name);
        let name = names.find(|name| SchemaValidation::is_setting(name))?;
        Some((&topic.name, name))
    });
    let (items, remedy) = if !view.schemas.is_empty() {
        (
            "the schema registry's subjects, levels and modes".to_owned(),
            "delete them permanently",
        )
    } else if types.any(|resource_type| resource_type == ResourceType::Subject) {
        (
            "ACLs on subjects (trimaran acl list)".to_owned(),
            "delete them",
        )
    } else if let Some((topic, name)) = setting {
        (format!("{name} of topic {topic}"), "unset it")
    } else {
        return Ok(());
    };
    Err(update_failed(format!(
        "metadata.version {to} cannot store {items}; {remedy} before the downgrade"
    )))
}

/// Rejects the downgrade while ACLs, users or quotas exist.
fn check_no_security_records(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    let kinds = [
        (view.acls.is_empty(), "ACLs (trimaran acl list)"),
        (view.users.is_empty(), "users (trimaran user list)"),
        (view.quotas.is_empty(), "quotas (trimaran quota list)"),
    ];
    let existing = kinds.iter().filter(|(is_empty, _)| !is_empty);
    let existing: Vec<&str> = existing.map(|(_, kind)| *kind).collect();
    if existing.is_empty() {
        return Ok(());
    }
    Err(update_failed(format!(
        "the cluster has {}, which metadata.version {to} cannot store; delete them before the \
         downgrade",
        existing.join(" and ")
    )))
}

/// Rejects the downgrade while a broker in service has a listener whose address would be lost. A
/// registration below `metadata.version` 4 holds one Kafka address and one HTTP address.
fn check_no_additional_listeners(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<(), DecisionError> {
    for broker in view.brokers.iter().filter(|broker| !broker.fenced) {
        let listeners = &broker.listeners;
        let http = listeners
            .iter()
            .filter(|listener| listener.protocol.is_http())
            .count();
        let kafka = listeners.len() - http;
        if kafka > 1 || http > 1 {
            return Err(update_failed(format!(
                "broker {} has {kafka} Kafka and {http} HTTP listeners, but metadata.version {to} \
                 stores only one of each; remove the others from its configuration and restart it \
                 before the downgrade",
                broker.broker_id
            )));
        }
    }
    Ok(())
}

/// Rejects the downgrade while a partition is being reassigned.
fn check_no_reassignment(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    let reassigning = view
        .partitions()
        .find(|partition| partition.state.is_reassigning());
    let Some(reassigning) = reassigning else {
        return Ok(());
    };
    let (topic, partition) = (&reassigning.topic.name, reassigning.partition);
    Err(update_failed(format!(
        "{topic}-{partition} is being moved, which metadata.version {to} does not support; wait \
         for the reassignment to finish, or cancel it first"
    )))
}

/// Rejects the downgrade while a topic accepts batches that an earlier release cannot read.
fn check_batch_limits(view: &MetadataImage, to: MetadataVersion) -> Result<(), DecisionError> {
    for found in view.partitions() {
        let topic = &found.topic.name;
        let limits = found.state.replicas.iter().filter_map(|broker| {
            let limit = view.effective_config_on_broker(*broker, topic, "max.message.bytes")?;
            limit.trim().parse::<u64>().ok()
        });
        if let Some(limit) = limits.max().filter(|limit| *limit > V2_BATCH_BYTES_MAX) {
            return Err(update_failed(format!(
                "topic {topic} has max.message.bytes={limit}, and releases before metadata.version 3 cannot \
                 read batches above {V2_BATCH_BYTES_MAX} bytes; delete any larger records and lower the \
                 setting before the downgrade to {to}"
            )));
        }
    }
    Ok(())
}

/// Returns the registration without the fields that are newer than `to`, or `None` if it has no such
/// field. The broker's state and its reason are unchanged.
fn downgraded_registration(
    broker: &BrokerRegistration,
    to: MetadataVersion,
) -> Option<RegisterBroker> {
    let current = RegisterBroker::from(broker);
    let mut downgraded = current.clone();
    if to < MetadataVersion::V4 {
        downgraded.listeners.clear();
    }
    if to < MetadataVersion::V2 {
        downgraded.kafka_address = None;
    }
    (downgraded != current).then_some(downgraded)
}

fn update_failed(message: String) -> DecisionError {
    DecisionError::new(KafkaError::FeatureUpdateFailed, message)
}

#[cfg(test)]
mod features_test;
