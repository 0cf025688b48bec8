//! Replays the records that create, delete and restore topics.

use std::sync::Arc;

use trimaran_types::{LeaderEpoch, MetadataOffset, PartitionEpoch, TopicId, TopicName};

use super::InvalidRecord;
use crate::image::{ConfigResource, MetadataImage, PartitionState, TopicImage};
use crate::record::{
    DeferredMarker, RemotePartition, RemoveTopic, RestoreTopic, SoftDeleteTopic, Topic,
};
use crate::settings::MIN_INSYNC_REPLICAS;
use crate::{DeletedTopic, MetadataVersion};

pub(super) fn create(image: &mut MetadataImage, record: &Topic) -> Result<(), InvalidRecord> {
    let topic_id = record.topic_id;
    if image.live_or_deleted_topic(topic_id).is_some() {
        return Err(InvalidRecord::TopicIdTaken { topic_id });
    }
    if let Some(existing) = image.topics.colliding_name(&record.name) {
        let (name, existing) = (record.name.clone(), existing.clone());
        return Err(InvalidRecord::TopicNameTaken { name, existing });
    }
    let mut topic = TopicImage::new(topic_id, record.name.clone());
    topic.has_kafka_min_isr = record.has_kafka_min_isr;
    image.topics.insert(topic);
    Ok(())
}

/// Turns Kafka's default of `min.insync.replicas`, which a snapshot below `metadata.version` 12 cannot hold, into
/// a setting of its topics. No effective value changes.
pub(super) fn store_kafka_min_isr(image: &mut MetadataImage) {
    let has_cluster_value = image.configs.cluster_value(MIN_INSYNC_REPLICAS).is_some();
    let deleted = image.deleted_topics.iter().map(|deleted| &deleted.topic);
    let marked = (image.topics.iter().chain(deleted)).filter(|topic| topic.has_kafka_min_isr);
    for id in marked.map(|topic| topic.topic_id).collect::<Vec<_>>() {
        if let Some(topic) = image.topics.get_mut(id) {
            topic.has_kafka_min_isr = false;
            let name = topic.name.clone();
            if image.effective_config(&name, MIN_INSYNC_REPLICAS).is_none() {
                let resource = ConfigResource::Topic(name);
                image.configs.set(&resource, MIN_INSYNC_REPLICAS, Some("1"));
            }
        } else if let Some(deleted) = image.deleted_topics.by_id.get_mut(&id) {
            let deleted = Arc::make_mut(deleted);
            deleted.topic.has_kafka_min_isr = false;
            if !has_cluster_value {
                let entry = deleted.configs.entry(MIN_INSYNC_REPLICAS.to_owned());
                entry.or_insert_with(|| "1".to_owned());
            }
        }
    }
}

pub(super) fn remove(image: &mut MetadataImage, record: &RemoveTopic) -> Result<(), InvalidRecord> {
    let topic_id = record.topic_id;
    image.mirrors.on_topic_removed(topic_id);
    if let Some(purged) = image.deleted_topics.by_id.remove(&topic_id) {
        mark_namesakes(image, &purged.topic.name, purged.deletion.offset);
        return Ok(());
    }
    let topic = image
        .topics
        .remove(topic_id)
        .ok_or(InvalidRecord::UnknownTopic { topic_id })?;
    image.configs.remove_topic(&topic.name);
    mark_namesakes(image, &topic.name, MetadataOffset(u64::MAX));
    Ok(())
}

/// Records a purge in the topics of the same name that were deleted before the offset `before`.
fn mark_namesakes(image: &mut MetadataImage, name: &TopicName, before: MetadataOffset) {
    if image.metadata_version() >= MetadataVersion::V11 {
        let is_namesake = |deleted: &DeletedTopic| {
            deleted.topic.name == *name && deleted.deletion.offset < before
        };
        edit_deletions(
            image,
            |deletion| deletion.has_purged_namesake = true,
            is_namesake,
        );
    }
}

/// Removes the marks of deleted topics, which a snapshot below `metadata.version` 11 cannot hold.
pub(super) fn clear_deletion_marks(image: &mut MetadataImage) {
    let clear = |deletion: &mut SoftDeleteTopic| {
        deletion.has_purged_namesake = false;
        deletion.was_mirrored = false;
    };
    edit_deletions(image, clear, |deleted| {
        deleted.deletion.has_purged_namesake || deleted.deletion.was_mirrored
    });
}

fn edit_deletions(
    image: &mut MetadataImage,
    edit: impl Fn(&mut SoftDeleteTopic),
    is_selected: impl Fn(&DeletedTopic) -> bool,
) {
    let selected = image
        .deleted_topics
        .iter()
        .filter(|deleted| is_selected(deleted));
    let ids: Vec<TopicId> = selected.map(|deleted| deleted.topic.topic_id).collect();
    for id in ids {
        if let Some(deleted) = image.deleted_topics.by_id.get_mut(&id) {
            edit(&mut Arc::make_mut(deleted).deletion);
        }
    }
}

/// Moves a topic to the deleted topics, and ends the leader epochs of its partitions.
pub(super) fn soft_delete(
    image: &mut MetadataImage,
    record: &SoftDeleteTopic,
) -> Result<(), InvalidRecord> {
    let topic_id = record.topic_id;
    let live = image
        .topics
        .remove(topic_id)
        .ok_or(InvalidRecord::UnknownTopic { topic_id })?;
    let mut topic = TopicImage::clone(&live);
    for (index, state) in live
        .partitions()
        .filter(|(_, state)| state.leader.is_some())
    {
        topic.set_partition(
            index,
            PartitionState {
                leader: None,
                leader_epoch: LeaderEpoch(state.leader_epoch.0.saturating_add(1)),
                partition_epoch: PartitionEpoch(state.partition_epoch.0.saturating_add(1)),
                last_known_eligible: state.leader.into_iter().collect(),
                ..state.clone()
            },
        );
    }
    let configs = image
        .configs
        .topics_map()
        .get(&topic.name)
        .cloned()
        .unwrap_or_default();
    image.configs.remove_topic(&topic.name);
    let deleted = DeletedTopic {
        topic,
        configs,
        deletion: record.clone(),
    };
    image
        .deleted_topics
        .by_id
        .insert(topic_id, Arc::new(deleted));
    Ok(())
}

pub(super) fn restore(
    image: &mut MetadataImage,
    record: &RestoreTopic,
) -> Result<(), InvalidRecord> {
    let topic_id = record.topic_id;
    let deleted = image
        .deleted_topics
        .by_id
        .remove(&topic_id)
        .ok_or(InvalidRecord::UnknownTopic { topic_id })?;
    let name = deleted.topic.name.clone();
    if let Some(existing) = image.topics.colliding_name(&name).cloned() {
        return Err(InvalidRecord::TopicNameTaken { name, existing });
    }
    image.topics.insert(deleted.topic.clone());
    let resource = ConfigResource::Topic(name);
    for (key, value) in &deleted.configs {
        image.configs.set(&resource, key, Some(value));
    }
    Ok(())
}

/// The topic may be live or deleted. In a snapshot, the record follows the topic's partitions.
pub(super) fn defer_marker(
    image: &mut MetadataImage,
    record: &DeferredMarker,
) -> Result<(), InvalidRecord> {
    live_or_deleted(image, record.partition.topic_id)?.defer_marker(*record);
    Ok(())
}

/// Remembers a purge. If the backup's writer misses one, the topic's objects expire like those of any deleted topic.
pub(super) fn purge_backup(image: &mut MetadataImage, topic_id: TopicId) {
    const PURGES_MAX: usize = 10_000;
    image.purged_backups.push_back(topic_id);
    if image.purged_backups.len() > PURGES_MAX {
        image.purged_backups.pop_front();
    }
}

pub(super) fn set_remote_state(
    image: &mut MetadataImage,
    record: &RemotePartition,
) -> Result<(), InvalidRecord> {
    live_or_deleted(image, record.partition.topic_id)?.set_remote_state(record);
    Ok(())
}

pub(super) fn live_or_deleted(
    image: &mut MetadataImage,
    topic_id: TopicId,
) -> Result<&mut TopicImage, InvalidRecord> {
    match image.deleted_topics.by_id.get_mut(&topic_id) {
        Some(deleted) => Ok(&mut Arc::make_mut(deleted).topic),
        None => image
            .topics
            .get_mut(topic_id)
            .ok_or(InvalidRecord::UnknownTopic { topic_id }),
    }
}

/// Removes the deferred markers, which a snapshot below `metadata.version` 8 cannot hold.
pub(super) fn clear_deferred_markers(image: &mut MetadataImage) {
    for topic_id in image.topics.map().clone().keys() {
        if let Some(topic) = image.topics.get_mut(*topic_id) {
            topic.clear_deferred_markers();
        }
    }
}
