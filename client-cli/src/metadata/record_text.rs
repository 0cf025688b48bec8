//! Formats a metadata record as one human-readable line.

use trimaran_metadata::MetadataRecord;
use trimaran_metadata::record::{
    BrokerRegistrationChange, Config, ConfigResourceType, DeferredMarker, DeleteSubjectVersions,
    FailoverPoint, FileDefaults, LogDirectories, Mirror, MirrorAcl, MirrorPartition, MirrorPhase,
    MirrorTopic, Partition, PartitionChange, ProducerIds, RegisterBroker, RemotePartition,
    RemoteState, Schema, SoftDeleteTopic, SubjectVersion,
};
use trimaran_types::BrokerId;
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::schemas::SubjectName;

use super::replay_state::ReplayState;
use crate::output::list;

/// Describes what the record changes, given the state before it. The result contains no control
/// characters or newlines.
pub(super) fn describe_record(record: &MetadataRecord, state: &ReplayState) -> String {
    let text = match record {
        MetadataRecord::RegisterBroker(registered) => register_broker(registered),
        MetadataRecord::UnregisterBroker(it) => format!(
            "broker-{} left the cluster (epoch {})",
            it.broker_id, it.broker_epoch
        ),
        MetadataRecord::BrokerRegistrationChange(changed) => broker_change(changed),
        MetadataRecord::Topic(topic) => format!("{} created, id {}", topic.name, topic.topic_id),
        MetadataRecord::RemoveTopic(removed) => {
            format!("{} deleted", state.topic_name(removed.topic_id))
        }
        MetadataRecord::Partition(created) => partition(created, state),
        MetadataRecord::PartitionChange(changed) => partition_change(changed, state),
        MetadataRecord::Config(config) => setting(config),
        MetadataRecord::ProducerIds(ids) => producer_ids(ids),
        MetadataRecord::FeatureLevel(it) => format!("feature {} at level {}", it.name, it.level),
        MetadataRecord::SoftDeleteTopic(deleted) => soft_deletion(deleted, state),
        MetadataRecord::RestoreTopic(it) => format!("{} restored", state.topic_name(it.topic_id)),
        MetadataRecord::DeferredMarker(marker) => deferred_marker(marker, state),
        MetadataRecord::LogDirectories(described) => log_directories(described),
        MetadataRecord::Annotation(annotation) => annotation.text.clone(),
        MetadataRecord::NoOp(_) => "no change".to_owned(),
        MetadataRecord::AccessControlEntry(created) => format!("ACL created: {}", created.acl),
        MetadataRecord::RemoveAccessControlEntry(it) => format!("ACL deleted: {}", it.acl),
        MetadataRecord::UserScramCredential(set) => format!(
            "user {:?}: {} credential set, {} iterations",
            set.name, set.mechanism, set.credential.iterations
        ),
        MetadataRecord::RemoveUserScramCredential(removed) => {
            format!(
                "user {:?}: {} credential deleted",
                removed.name, removed.mechanism
            )
        }
        MetadataRecord::ClientQuota(quota) => match quota.value {
            Some(value) => format!("quota of {}: {}={}", quota.entity, quota.kind, value.get()),
            None => format!("quota of {}: {} removed", quota.entity, quota.kind),
        },
        MetadataRecord::ScopedToken(token) => scoped_token(token),
        MetadataRecord::DelegationToken(record) => delegation_token(record),
        MetadataRecord::Schema(created) => schema(created),
        MetadataRecord::SubjectVersion(added) => subject_version(added),
        MetadataRecord::DeleteSubjectVersions(deleted) => deleted_versions(deleted),
        MetadataRecord::RetiredSchemaId(retired) => format!("schema id {} retired", retired.id),
        MetadataRecord::SchemaCompatibility(set) => {
            registry_setting(set.subject.as_ref(), "compatibility", set.level)
        }
        MetadataRecord::SchemaOptions(set) => registry_setting(
            set.subject.as_ref(),
            "options",
            serde_json::to_string(&set.options).ok(),
        ),
        MetadataRecord::ReservedSchemaIds(it) => format!(
            "schema ids up to {} reserved in context '{}'",
            it.highest, it.context
        ),
        MetadataRecord::SchemaMode(set) => registry_setting(set.subject.as_ref(), "mode", set.mode),
        MetadataRecord::RemotePartition(it) => remote_partition(it, state),
        MetadataRecord::TopicClosure(it) => {
            let change = if it.is_closed { "closed" } else { "opened" };
            format!("{} {change} by a restore", state.topic_name(it.topic_id))
        }
        MetadataRecord::TopicOrigin(it) => {
            let verb = if it.is_followed {
                "follows"
            } else {
                "has stopped following"
            };
            format!(
                "{} {verb} topic {} of cluster {}",
                state.topic_name(it.topic_id),
                it.origin_id,
                it.cluster_id
            )
        }
        MetadataRecord::PurgeBackup(it) => format!("backup of {} purged", it.topic_id),
        MetadataRecord::FileDefaults(it) => file_defaults(it),
        MetadataRecord::Mirror(it) => mirror(it),
        MetadataRecord::RemoveMirror(it) => format!("mirror {} deleted", it.name),
        MetadataRecord::MirrorTopic(it) => mirror_topic(it),
        MetadataRecord::MirrorPartition(it) => mirror_partition(it, state),
        MetadataRecord::MirrorAcl(it) => mirror_acl(it),
        MetadataRecord::FailoverPoint(point) => failover_point(point, state),
    };
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

fn producer_ids(ids: &ProducerIds) -> String {
    format!(
        "broker-{} holds producer ids below {}",
        ids.broker_id, ids.next_producer_id
    )
}

fn mirror(mirror: &Mirror) -> String {
    let state = if mirror.is_paused { ", paused" } else { "" };
    format!("mirror {} of {}{state}", mirror.name, mirror.source)
}

fn mirror_topic(link: &MirrorTopic) -> String {
    let phase = match link.phase {
        MirrorPhase::Reversing => "reversing",
        MirrorPhase::Mirroring => "mirroring",
        MirrorPhase::Promoting => "promoting",
        MirrorPhase::FailingOver => "failing over",
        MirrorPhase::Promoted => "promoted",
        MirrorPhase::FailedOver => "failed over",
    };
    format!("{} in mirror {}: {phase}", link.name, link.mirror)
}

fn remote_partition(record: &RemotePartition, replay: &ReplayState) -> String {
    let event = match record.state {
        Some(RemoteState::Uploaded) => "has a manifest in the bucket".to_owned(),
        Some(RemoteState::RestoredAt(end)) => format!("restored, and continues at offset {end}"),
        Some(RemoteState::LoadingUntil(end)) => format!("loads its copy up to offset {end}"),
        None => "has no more records in the bucket".to_owned(),
    };
    let topic = replay.topic_name(record.partition.topic_id);
    format!("{topic}-{}: {event}", record.partition.partition)
}

fn mirror_partition(record: &MirrorPartition, replay: &ReplayState) -> String {
    let state = &record.state;
    let event = match (&state.end, &state.stop, state.accepts_loss_at, state.cut) {
        _ if state.is_rewinding => "the log returns to its failover point".to_owned(),
        (Some(end), ..) => format!("the copy ends at offset {}", end.offset),
        (_, Some(stop), ..) => format!("the copy has stopped: {}", stop.cause),
        (_, _, Some(at), _) => format!("the copy may skip records at offset {at}"),
        (.., Some(cut)) => format!("the log is truncated to offset {}", cut.offset),
        _ if state.reversed_from.is_some() => "the reversal begins".to_owned(),
        _ => "the copy resumes".to_owned(),
    };
    let topic = replay.topic_name(record.partition.topic_id);
    format!("{topic}-{}: {event}", record.partition.partition)
}

fn failover_point(point: &FailoverPoint, replay: &ReplayState) -> String {
    let kind = if point.is_complete {
        "complete"
    } else {
        "incomplete"
    };
    format!(
        "{}: new {kind} failover point",
        replay.topic_name(point.topic_id)
    )
}

fn mirror_acl(record: &MirrorAcl) -> String {
    let verb = if record.is_followed {
        "follows"
    } else {
        "no longer follows"
    };
    format!("mirror {} {verb} ACL: {}", record.mirror, record.acl)
}

fn soft_deletion(deleted: &SoftDeleteTopic, state: &ReplayState) -> String {
    format!(
        "{} deleted, kept until {}",
        state.topic_name(deleted.topic_id),
        crate::output::timestamp(Some(deleted.expires_at))
    )
}

fn deferred_marker(marker: &DeferredMarker, state: &ReplayState) -> String {
    let end = if marker.is_commit {
        "committed"
    } else {
        "aborted"
    };
    format!(
        "{}-{}: producer {} {end}; the next leader writes the marker",
        state.topic_name(marker.partition.topic_id),
        marker.partition.partition,
        marker.producer_id
    )
}

fn log_directories(described: &LogDirectories) -> String {
    let directories = described.log_dirs.iter().map(|it| match it.space {
        SpaceLevel::Sufficient => it.path.clone(),
        SpaceLevel::Low => format!("{} (short of space)", it.path),
        SpaceLevel::Critical => format!("{} (nearly full)", it.path),
    });
    format!(
        "broker-{} has {}",
        described.broker_id,
        directories.collect::<Vec<_>>().join(", ")
    )
}

fn schema(created: &Schema) -> String {
    let (id, definition) = (
        created.context.qualify(&created.id.to_string()),
        &created.definition,
    );
    let (schema_type, bytes) = (definition.schema_type, definition.text.len());
    format!("schema {id} created, {schema_type}, {bytes} bytes")
}

fn subject_version(added: &SubjectVersion) -> String {
    let (subject, version, id) = (&added.subject, added.version, added.id);
    let state = if added.deleted { ", soft-deleted" } else { "" };
    format!("subject '{subject}': version {version} is schema {id}{state}")
}

fn deleted_versions(deleted: &DeleteSubjectVersions) -> String {
    let versions = match deleted.version {
        Some(version) => format!("version {version}"),
        None => "all versions".to_owned(),
    };
    let action = if deleted.permanent {
        "deleted permanently"
    } else {
        "soft-deleted"
    };
    format!("subject '{}': {versions} {action}", deleted.subject)
}

fn registry_setting(
    subject: Option<&SubjectName>,
    name: &str,
    value: Option<impl std::fmt::Display>,
) -> String {
    let scope = match subject {
        Some(subject) => format!("subject '{subject}'"),
        None => "schema registry".to_owned(),
    };
    match value {
        Some(value) => format!("{scope}: {name}={value}"),
        None => format!("{scope}: {name} removed"),
    }
}

fn register_broker(registered: &RegisterBroker) -> String {
    let fenced = if registered.fenced {
        "fenced"
    } else {
        "in service"
    };
    let listeners = registered.listeners.iter();
    let listeners: Vec<String> = listeners
        .map(|listener| format!("{}://{}", listener.name, listener.address))
        .collect();
    let listeners = if listeners.is_empty() {
        String::new()
    } else {
        format!(", listeners {}", listeners.join(","))
    };
    format!(
        "broker-{} epoch {} {fenced} ({}), clients {}, nodes {}{}{listeners}",
        registered.broker_id,
        registered.broker_epoch,
        registered.reason,
        registered.client_address,
        registered.inter_node_address,
        registered
            .rack
            .as_ref()
            .map(|rack| format!(", rack {rack}"))
            .unwrap_or_default(),
    )
}

fn broker_change(changed: &BrokerRegistrationChange) -> String {
    let mut parts = Vec::new();
    match changed.fenced {
        Some(true) => parts.push("fenced".to_owned()),
        Some(false) => parts.push("in service".to_owned()),
        None => {}
    }
    match changed.in_controlled_shutdown {
        Some(true) => parts.push("shutting down".to_owned()),
        Some(false) => parts.push("no longer shutting down".to_owned()),
        None => {}
    }
    if let Some(directories) = &changed.directories {
        parts.push(format!("directories {}", list(directories)));
    }
    if parts.is_empty() {
        parts.push("unchanged".to_owned());
    }
    format!(
        "broker-{} {} ({})",
        changed.broker_id,
        parts.join(", "),
        changed.reason
    )
}

fn partition(created: &Partition, state: &ReplayState) -> String {
    format!(
        "{}-{} leader {} replicas [{}] isr [{}]",
        state.topic_name(created.topic_id),
        created.partition,
        leader(created.leader),
        list(&created.replicas),
        list(&created.isr),
    )
}

fn partition_change(changed: &PartitionChange, state: &ReplayState) -> String {
    let before = state.partition(changed.topic_id, changed.partition);
    let mut text = format!(
        "{}-{}",
        state.topic_name(changed.topic_id),
        changed.partition
    );
    if let Some(new_leader) = changed.leader {
        match before.map(|before| before.leader) {
            Some(old) if old != new_leader => {
                text.push_str(&format!(" leader {}→{}", leader(old), leader(new_leader)));
            }
            Some(_) => text.push_str(&format!(" leader {} in a new epoch", leader(new_leader))),
            None => text.push_str(&format!(" leader →{}", leader(new_leader))),
        }
    }
    if let Some(isr) = &changed.isr {
        let old = before.map_or_else(String::new, |before| format!("[{}]", list(&before.isr)));
        text.push_str(&format!(" isr {old}→[{}]", list(isr)));
    }
    for (name, brokers) in [
        ("replicas", &changed.replicas),
        ("adding", &changed.adding_replicas),
        ("removing", &changed.removing_replicas),
        ("eligible", &changed.eligible_leader_replicas),
        ("last-known", &changed.last_known_eligible),
    ] {
        if let Some(brokers) = brokers {
            text.push_str(&format!(" {name} →[{}]", list(brokers)));
        }
    }
    let broker_suffix = changed
        .reason_broker
        .map(|broker| format!(": broker-{broker}"));
    text.push_str(&format!(
        " ({}{})",
        changed.reason,
        broker_suffix.unwrap_or_default()
    ));
    text
}

fn file_defaults(record: &FileDefaults) -> String {
    let owner = record
        .broker_id
        .map_or_else(|| "cluster".to_owned(), |id| format!("broker-{id}"));
    let values = record.values.iter();
    let values: Vec<_> = values
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    format!("{owner}: file defaults [{}]", values.join(", "))
}

fn setting(config: &Config) -> String {
    let resource = match config.resource_type {
        ConfigResourceType::Topic => format!("topic {}", config.resource_name),
        ConfigResourceType::Broker if config.resource_name.is_empty() => "cluster".to_owned(),
        ConfigResourceType::Broker => format!("broker-{}", config.resource_name),
        ConfigResourceType::Group => format!("group {}", config.resource_name.escape_debug()),
        ConfigResourceType::ClientMetrics => {
            format!("client metrics {}", config.resource_name.escape_debug())
        }
    };
    match &config.value {
        Some(value) => format!("{resource}: {}={value}", config.name),
        None => format!("{resource}: {} back to its default", config.name),
    }
}

fn leader(leader: Option<BrokerId>) -> String {
    leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string())
}

fn delegation_token(record: &trimaran_metadata::record::DelegationToken) -> String {
    match &record.token {
        Some(token) => format!("delegation token {} of {:?}", record.id, token.owner),
        None => format!("delegation token {} removed", record.id),
    }
}

fn scoped_token(token: &trimaran_metadata::record::ScopedToken) -> String {
    match &token.grant {
        Some(grant) => format!("token {} issued by {:?}", token.id, grant.issuer),
        None => format!("token {} removed", token.id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "AAAAAAAAAAAAAAAAAAAAAw";

    fn record(kind: &str, data: serde_json::Value) -> MetadataRecord {
        // Parse from text, because the order of the envelope's fields matters and a JSON value
        // would lose it.
        serde_json::from_str(&format!(r#"{{"type":"{kind}","version":0,"data":{data}}}"#)).unwrap()
    }

    #[test]
    fn failover_shows_old_and_new_leader_and_isr() {
        let mut state = ReplayState::default();
        let topic = record(
            "Topic",
            serde_json::json!({ "name": "flights", "topic_id": ID }),
        );
        assert_eq!(
            describe_record(&topic, &state),
            format!("flights created, id {ID}")
        );
        state.apply(&topic);
        let change_record = record(
            "PartitionChange",
            serde_json::json!({
                "topic_id": ID, "partition": 0, "isr": [2, 3], "leader": 2,
                "reason": "broker-fenced", "reason_broker": 1,
            }),
        );
        let unseen = describe_record(&change_record, &state);
        assert_eq!(
            unseen,
            "flights-0 leader →2 isr →[2,3] (broker-fenced: broker-1)"
        );
        state.apply(&change_record);
        let next = record(
            "PartitionChange",
            serde_json::json!({
                "topic_id": ID, "partition": 0, "isr": [3], "leader": null,
                "reason": "broker-fenced", "reason_broker": 2,
            }),
        );
        assert_eq!(
            describe_record(&next, &state),
            "flights-0 leader 2→none isr [2,3]→[3] (broker-fenced: broker-2)"
        );
    }

    #[test]
    fn fenced_broker_shows_the_reason() {
        let fenced = record(
            "BrokerRegistrationChange",
            serde_json::json!({
                "broker_id": 1, "broker_epoch": 7, "fenced": true, "reason": "connection-refused",
            }),
        );
        assert_eq!(
            describe_record(&fenced, &ReplayState::default()),
            "broker-1 fenced (connection-refused)"
        );
    }

    #[test]
    fn security_records_show_their_subject_and_no_credential() {
        let acl = serde_json::json!({
            "resource_type": "TOPIC", "resource_name": "t", "pattern_type": "LITERAL",
            "principal": "User:a", "host": "*", "operation": "READ", "permission": "ALLOW",
        });
        let credential = serde_json::json!({
            "name": "a\nb", "mechanism": "SCRAM-SHA-256",
            "credential": { "salt": [1], "iterations": 4096, "stored_key": [2], "server_key": [3] },
        });
        let quota = |value: Option<u32>| {
            let entity = serde_json::json!({ "user": { "named": "a" }, "client_id": "default" });
            serde_json::json!({ "entity": entity, "kind": "producer_byte_rate", "value": value })
        };
        let rows = [
            (
                record("RemoveAccessControlEntry", acl),
                r#"ACL deleted: ALLOW READ on LITERAL TOPIC "t" for "User:a" from host "*""#,
            ),
            (
                record("UserScramCredential", credential),
                r#"user "a\nb": SCRAM-SHA-256 credential set, 4096 iterations"#,
            ),
            (
                record("ClientQuota", quota(Some(1_048_576))),
                r#"quota of user "a", default client-id: producer_byte_rate=1048576"#,
            ),
            (
                record("ClientQuota", quota(None)),
                r#"quota of user "a", default client-id: producer_byte_rate removed"#,
            ),
        ];
        for (record, expected) in rows {
            assert_eq!(describe_record(&record, &ReplayState::default()), expected);
        }
    }

    #[test]
    fn deleted_topic_name_is_removed_from_the_state() {
        let mut state = ReplayState::default();
        state.apply(&record(
            "Topic",
            serde_json::json!({ "name": "t", "topic_id": ID }),
        ));
        let removed = record("RemoveTopic", serde_json::json!({ "topic_id": ID }));
        assert_eq!(describe_record(&removed, &state), "t deleted");
        state.apply(&removed);
        assert_eq!(describe_record(&removed, &state), format!("{ID} deleted"));
    }
}
