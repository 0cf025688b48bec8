//! Deletes, restores and purges topics (ADR 0051).

use trimaran_api::controller::{DeletedTopicStatus, DeletedTopics, UndeleteTopicRequest};
use trimaran_metadata::record::{
    Annotation, DeferredMarker, Mirror, MirrorPhase, MirrorScope, MirrorTopic, PurgeBackup,
    RemoveTopic, RestoreTopic, SoftDeleteTopic, SourceCredentials,
};
use trimaran_metadata::settings::{DELETION_PROTECTION, MaintenanceSettings, has_checkpoints};
use trimaran_metadata::{
    DeletedTopic, MetadataImage, MetadataRecord, MetadataVersion, PartitionRef, TopicImage,
};
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{KafkaError, Timestamp, TopicId, TopicName};

use super::lifecycle::check_size;
use crate::decide::partitions::restoration_change;
use crate::decide::{Decision, DecisionError, view_with};

/// Starts the annotation of every purge.
pub(super) const PURGE_PREFIX: &str = "purging topic ";

/// How a topic is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    Permanent,
    /// The grace period starts at this time.
    Restorable(Timestamp),
}

/// Deletes the named topic and returns its id. `expected_id` prevents the deletion of a newer topic
/// with the same name.
///
/// # Errors
/// Fails if the topic does not exist, is protected, or its id is not `expected_id`.
pub(crate) fn delete_topic(
    view: &MetadataImage,
    name: &TopicName,
    expected_id: Option<TopicId>,
    deletion: Deletion,
) -> Result<Decision<TopicId>, DecisionError> {
    let topic = view.topics.by_name(name);
    if let Some(expected) = expected_id.filter(|id| topic.map(|it| it.topic_id) != Some(*id)) {
        return Err(DecisionError::new(
            KafkaError::UnknownTopicId,
            format!("no topic has the id {expected}"),
        ));
    }
    let topic = topic.ok_or_else(|| {
        DecisionError::new(
            KafkaError::UnknownTopicOrPartition,
            format!("topic '{name}' does not exist"),
        )
    })?;
    if view.effective_config(name, DELETION_PROTECTION) == Some("true") {
        let message = format!(
            "topic '{name}' is protected against deletion; set {DELETION_PROTECTION}=false first"
        );
        return Err(DecisionError::new(KafkaError::PolicyViolation, message));
    }
    let (topic_id, grace_ms) = (
        topic.topic_id,
        MaintenanceSettings::from_image(view).deletion_grace_ms,
    );
    // The coordinators recreate their topics at once, and older state must not replace theirs.
    let is_internal = matches!(name.as_str(), "__consumer_offsets" | "__transaction_state");
    let mut records = match deletion {
        Deletion::Restorable(deleted_at) if grace_ms > 0 && !is_internal => {
            let deletion = SoftDeleteTopic {
                topic_id,
                deleted_at,
                offset: view.position.next_offset,
                expires_at: Timestamp(deleted_at.0.saturating_add_unsigned(grace_ms)),
                has_purged_namesake: false,
                was_mirrored: view.metadata_version() >= MetadataVersion::V11
                    && view.mirrors.read_only_phase(topic_id).is_some(),
            };
            vec![deletion.into()]
        }
        _ => vec![RemoveTopic { topic_id }.into()],
    };
    if deletion == Deletion::Permanent {
        records.extend(purge_backup(view, topic));
    }
    Ok(Decision {
        records,
        response: topic_id,
    })
}

/// Returns the evidence for deleting a topic's objects while checkpoints still name them.
fn purge_backup(view: &MetadataImage, topic: &TopicImage) -> Option<MetadataRecord> {
    let topic_id = topic.topic_id;
    (has_checkpoints(view) && topic.has_remote_partitions())
        .then(|| PurgeBackup { topic_id }.into())
}

/// Restores a deleted topic, and elects the leaders of its partitions.
///
/// # Errors
/// Fails unless the request selects exactly one deleted topic, and its name is free or may be freed.
pub(crate) fn undelete_topic(
    view: &MetadataImage,
    name: &TopicName,
    request: &UndeleteTopicRequest,
    now: Timestamp,
) -> Result<Decision<DeletedTopicStatus>, DecisionError> {
    let candidates = find_deleted(view, name, request.topic_id)?;
    let [deleted] = candidates[..] else {
        let message = format!(
            "{} deleted topics were named '{name}'; select one by its id, which `trimaran topic \
             list --deleted` shows",
            candidates.len()
        );
        return Err(DecisionError::new(KafkaError::InvalidRequest, message));
    };
    let mut records = match view.topics.colliding_name(name) {
        None => Vec::new(),
        Some(existing) if existing == name && request.replace => {
            let deletion = delete_topic(view, name, None, Deletion::Restorable(now))?;
            check_stays_restorable(view, deletion.response)?;
            deletion.records
        }
        Some(existing) => {
            let remedy = if existing == name {
                "restore with the option 'replace' to delete it"
            } else {
                "delete it first"
            };
            return Err(DecisionError::new(
                KafkaError::TopicAlreadyExists,
                format!("topic '{existing}' exists, and has taken the name; {remedy}"),
            ));
        }
    };
    records.push(
        RestoreTopic {
            topic_id: deleted.topic.topic_id,
        }
        .into(),
    );
    if deleted.deletion.was_mirrored && view.mirrors.topic(deleted.topic.topic_id).is_none() {
        records.extend(fail_over_copy(&deleted.topic, now));
    }
    let restored = view_with(view, &records)?;
    let partitions = deleted
        .topic
        .partitions()
        .map(|(partition, state)| PartitionRef {
            topic: &deleted.topic,
            partition,
            state,
        });
    records.extend(partitions.map(|it| {
        MetadataRecord::from(restoration_change(&restored, it, deleted.deletion.offset))
    }));
    check_size(name, &records)?;
    Ok(Decision {
        records,
        response: deleted.into(),
    })
}

/// Gives a copy that has outlived its mirror a temporary one, whose failover ends the source's transactions.
fn fail_over_copy(topic: &TopicImage, now: Timestamp) -> [MetadataRecord; 2] {
    let mirror = Mirror {
        name: format!("restored-{}", topic.topic_id),
        source: String::new(),
        source_cluster_id: String::new(),
        credentials: Some(SourceCredentials::default()),
        scope: MirrorScope::default(),
        is_paused: true,
        adds_topics: false,
        skipped_topics: Vec::new(),
        source_history: None,
    };
    let link = MirrorTopic {
        mirror: mirror.name.clone(),
        topic_id: topic.topic_id,
        name: topic.name.clone(),
        source_topic_id: None,
        joined_at: now,
        phase: MirrorPhase::FailingOver,
        trimmed_partitions: None,
        fence: Vec::new(),
        rewind: None,
        diverged: None,
        replaces: None,
        has_rejoined: false,
    };
    [mirror.into(), link.into()]
}

/// Rejects the replacement of a topic that would be purged at once, or might be within seconds.
fn check_stays_restorable(view: &MetadataImage, id: TopicId) -> Result<(), DecisionError> {
    let topic = view.topics.get(id).expect("the caller has found the topic");
    let obstacle = if MaintenanceSettings::from_image(view).deletion_grace_ms == 0 {
        "delete.topic.grace.ms is 0; raise it".to_owned()
    } else if let Some(shortage) = space_shortage(view, topic) {
        format!("{shortage}; free space there")
    } else {
        return Ok(());
    };
    let message = format!(
        "the topic that has the name '{}' now might not stay restorable, because {obstacle}, or \
         delete that topic first if its records may be lost",
        topic.name
    );
    Err(DecisionError::new(KafkaError::PolicyViolation, message))
}

/// Purges the deleted topics of this name.
///
/// # Errors
/// Fails if there is none.
pub(crate) fn purge_deleted(
    view: &MetadataImage,
    name: &TopicName,
) -> Result<Decision<DeletedTopics>, DecisionError> {
    let deleted = find_deleted(view, name, None)?;
    Ok(Decision {
        records: deleted
            .iter()
            .flat_map(|deleted| {
                let removal = purge(&deleted.topic, "a client has requested it");
                removal
                    .into_iter()
                    .chain(purge_backup(view, &deleted.topic))
            })
            .collect(),
        response: DeletedTopics {
            topics: deleted.into_iter().map(Into::into).collect(),
        },
    })
}

/// Stores the marker of a transaction for a deleted partition.
///
/// # Errors
/// Fails if the topic has been restored or purged since the coordinator looked.
pub(crate) fn defer_marker(
    view: &MetadataImage,
    marker: DeferredMarker,
) -> Result<Decision<()>, DecisionError> {
    let id = marker.partition;
    let topic = view.deleted_topics.get(id.topic_id).map(|it| &it.topic);
    let topic = topic.filter(|it| {
        it.partition(id.partition)
            .is_some_and(|state| state.leader_epoch == marker.leader_epoch)
    });
    let topic = topic.ok_or_else(|| {
        DecisionError::new(
            KafkaError::FencedLeaderEpoch,
            format!("{id} has been restored or purged"),
        )
    })?;
    Ok(Decision {
        records: Vec::from_iter((!topic.has_deferred_marker(&marker)).then(|| marker.into())),
        response: (),
    })
}

fn find_deleted<'a>(
    view: &'a MetadataImage,
    name: &TopicName,
    id: Option<TopicId>,
) -> Result<Vec<&'a DeletedTopic>, DecisionError> {
    let found: Vec<_> = view
        .deleted_topics
        .named(name)
        .filter(|it| id.is_none_or(|id| id == it.topic.topic_id))
        .collect();
    if found.is_empty() {
        let with_id = id
            .map(|id| format!(" with the id {id}"))
            .unwrap_or_default();
        let message = format!(
            "there is no deleted topic '{name}'{with_id}; it may have been restored or purged"
        );
        return Err(DecisionError::new(
            KafkaError::UnknownTopicOrPartition,
            message,
        ));
    }
    Ok(found)
}

pub(super) fn purge(topic: &TopicImage, cause: &str) -> [MetadataRecord; 2] {
    [
        Annotation {
            text: format!("{PURGE_PREFIX}{}, because {cause}", topic.name),
        }
        .into(),
        RemoveTopic {
            topic_id: topic.topic_id,
        }
        .into(),
    ]
}

/// Describes a nearly full directory of an active broker that holds a replica of the topic.
fn space_shortage(view: &MetadataImage, topic: &TopicImage) -> Option<String> {
    let mut replicas = topic
        .partitions()
        .flat_map(|(_, state)| state.replicas.iter().zip(&state.directories));
    replicas.find_map(|(broker, id)| {
        let directory = view
            .log_directory(*broker, *id)
            .filter(|it| it.space == SpaceLevel::Critical && view.brokers.is_active(*broker))?;
        Some(format!(
            "{} on broker {broker} is nearly full",
            directory.path
        ))
    })
}
