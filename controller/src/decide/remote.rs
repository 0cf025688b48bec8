//! Tiered storage: its topic settings, the partitions that have a manifest, and restores (ADR 0058).

use trimaran_api::controller::{CreateTopicRequest, RemoteChange};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{
    ConfigResourceType, PartitionChange, RemotePartition, RemoteState, TopicClosure,
};
use trimaran_metadata::settings::{
    COORDINATOR_TOPICS, REMOTE_COPY_DISABLE, REMOTE_DELETE_ON_DISABLE, RemoteMode, is_compacted,
    topic_setting,
};
use trimaran_metadata::{
    ChangeReason, MetadataImage, MetadataRecord, MetadataVersion, is_portable,
};
use trimaran_types::{KafkaError, LeaderEpoch, TopicId, TopicIdPartition, TopicName};

use super::budget::RecordBudget;
use super::features::require_level;
use super::topics::create_topic;
use super::{Decision, DecisionError};

type Records = Result<Vec<MetadataRecord>, DecisionError>;

/// Decides a broker's request. `seed` determines the placement of a restored topic.
///
/// # Errors
/// Fails if the requester is a deposed leader, or the backup conflicts with the cluster.
pub(crate) fn change_remote(
    view: &MetadataImage,
    change: &RemoteChange,
    seed: u64,
) -> Result<Decision<()>, DecisionError> {
    require_level(view, MetadataVersion::V10, "tiered topics and backups")?;
    let records = match change {
        RemoteChange::Register {
            partition,
            leader_epoch,
            state,
        } => register(view, *partition, *leader_epoch, *state)?,
        RemoteChange::RestoreTopic {
            topic,
            topic_id,
            partitions,
            is_closed,
        } => {
            let mut records = restore_topic(view, (topic, *topic_id), partitions, seed)?;
            let can_close = view.metadata_version() >= MetadataVersion::V12;
            if *is_closed && can_close && !records.is_empty() {
                records.push(closure(*topic_id, true));
            }
            records
        }
        RemoteChange::OpenTopics(ids) => {
            let topics = ids.iter().filter_map(|id| view.live_or_deleted_topic(*id));
            let closed = topics.filter(|topic| topic.is_closed);
            closed.map(|it| closure(it.topic_id, false)).collect()
        }
        RemoteChange::RestoreRecords(records) => restore_records(view, records)?,
    };
    let mut budget = RecordBudget::full_entry();
    if !records.iter().all(|record| budget.try_reserve(record)) {
        let message = "the change does not fit into one metadata log entry";
        return Err(DecisionError::over_limit(Limit::MetadataChange, message));
    }
    Ok(Decision {
        records,
        response: (),
    })
}

fn closure(topic_id: TopicId, is_closed: bool) -> MetadataRecord {
    MetadataRecord::from(TopicClosure {
        topic_id,
        is_closed,
    })
}

fn register(
    view: &MetadataImage,
    partition: TopicIdPartition,
    leader_epoch: LeaderEpoch,
    state: Option<RemoteState>,
) -> Records {
    let current = view.partition(partition);
    let Some(leader) = current
        .filter(|it| it.leader_epoch == leader_epoch)
        .map(|it| it.leader)
    else {
        let message = format!("leader epoch {leader_epoch} of {partition} has ended");
        return Err(DecisionError::new(KafkaError::FencedLeaderEpoch, message));
    };
    let mut records = vec![MetadataRecord::from(RemotePartition { partition, state })];
    if state.is_some_and(|it| it != RemoteState::Uploaded) {
        records.push(MetadataRecord::from(PartitionChange {
            leader: Some(leader),
            ..PartitionChange::new(
                partition.topic_id,
                partition.partition,
                ChangeReason::Elected,
            )
        }));
    }
    Ok(records)
}

fn restore_topic(
    view: &MetadataImage,
    (request, topic_id): (&CreateTopicRequest, TopicId),
    partitions: &[(LeaderEpoch, Option<RemoteState>)],
    seed: u64,
) -> Records {
    if view.live_or_deleted_topic(topic_id).is_some() {
        return Ok(Vec::new());
    }
    let mut records = create_topic(view, request, topic_id, seed)?.records;
    let mut states = Vec::new();
    for record in &mut records {
        if let MetadataRecord::Partition(created) = record
            && let Some((leader_epoch, state)) = partitions.get(created.partition.0 as usize)
        {
            created.leader_epoch = *leader_epoch;
            let partition = TopicIdPartition {
                topic_id,
                partition: created.partition,
            };
            let state = *state;
            states
                .extend(state.map(|_| MetadataRecord::from(RemotePartition { partition, state })));
        }
    }
    records.extend(states);
    Ok(records)
}

/// Keeps the users and cluster settings that exist, so that the administrator is not locked out and a
/// cluster of another size keeps its defaults. Skips what an interrupted restore has added.
fn restore_records(view: &MetadataImage, records: &[MetadataRecord]) -> Records {
    let conflict = |message: String| DecisionError::new(KafkaError::InvalidRequest, message);
    let mut existing = trimaran_metadata::portable_records(view);
    // There can be many tokens, and adding one again changes nothing.
    existing.retain(|record| {
        !matches!(
            record,
            MetadataRecord::ScopedToken(_) | MetadataRecord::DelegationToken(_)
        )
    });
    let mut added = Vec::new();
    for record in records {
        if !is_portable(record) {
            return Err(conflict("a backup cannot contain this record".to_owned()));
        }
        if !existing.iter().any(|it| is_superseded_by(record, it)) {
            added.push(record.clone());
        }
    }
    let replayed = view.replay_pending(&added);
    replayed
        .map_err(|cause| conflict(format!("the backup conflicts with the cluster: {cause}")))?;
    Ok(added)
}

fn is_superseded_by(record: &MetadataRecord, existing: &MetadataRecord) -> bool {
    use MetadataRecord as R;
    match (record, existing) {
        (R::UserScramCredential(new), R::UserScramCredential(old)) => {
            new.name == old.name && new.mechanism == old.mechanism
        }
        (R::Config(new), R::Config(old)) if new.resource_type == ConfigResourceType::Broker => {
            old.resource_type == new.resource_type && old.name == new.name
        }
        _ => record == existing,
    }
}

/// Checks a topic's settings for tiered storage as Kafka's `LogConfig` does. `before` is the image
/// without the change.
pub(in crate::decide) fn check_tiering(
    before: &MetadataImage,
    after: &MetadataImage,
    topic: &TopicName,
) -> Result<(), DecisionError> {
    let invalid = |message: &str| Err(DecisionError::new(KafkaError::InvalidConfig, message));
    let is_set = |key| after.effective_config(topic, key) == Some("true");
    if RemoteMode::of(after, topic) != RemoteMode::Tiered {
        if RemoteMode::of(before, topic) == RemoteMode::Tiered && !is_set(REMOTE_DELETE_ON_DISABLE)
        {
            return invalid(
                "turning remote.storage.enable off deletes the records in the bucket: confirm that \
                 with remote.log.delete.on.disable=true, or only stop uploads with \
                 remote.log.copy.disable=true",
            );
        }
        return Ok(());
    }
    if let Err(error) = require_level(after, MetadataVersion::V10, "tiered topics") {
        return invalid(&error.message);
    }
    if is_compacted(after, topic) || COORDINATOR_TOPICS.contains(&topic.as_str()) {
        return invalid(
            "a compacted topic cannot use remote.storage.enable; the bucket gets a copy of it anyway",
        );
    }
    let number = |key: &str| {
        let value = after.effective_config(topic, key);
        let value = value.or_else(|| topic_setting(key)?.default);
        value?.parse::<i64>().ok()
    };
    for key in ["retention.bytes", "retention.ms"] {
        let total = number(key).unwrap_or(-1).max(-1);
        let local = number(&format!("local.{key}")).unwrap_or(-2);
        if local == -2 || local == total {
            continue;
        }
        if is_set(REMOTE_COPY_DISABLE) {
            return invalid(&format!(
                "with {REMOTE_COPY_DISABLE}=true, local.{key} must be -2 or equal to {key}"
            ));
        }
        if total >= 0 && !(0..=total).contains(&local) {
            return invalid(&format!(
                "local.{key} is {local}, which exceeds {key} {total}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::AlterTopicConfigsRequest;
    use trimaran_types::Offset;

    use super::*;
    use crate::decide::test_cluster::{TestCluster, expect_error, setting};
    use crate::decide::topics::alter_topic_configs;

    #[test]
    fn settings_of_a_tiered_topic_follow_the_rules_of_kafka() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_topic("t", &[&[1]], &[("remote.storage.enable", "true")]);
        for (changes, cause) in [
            ("cleanup.policy=compact,delete", Some("compacted")),
            ("local.retention.ms=604800001", Some("exceeds retention.ms")),
            ("local.retention.ms=-1", Some("exceeds retention.ms")),
            ("local.retention.ms=-1 retention.ms=-1", None),
            ("local.retention.bytes=5", None),
            (
                "local.retention.bytes=5 remote.log.copy.disable=true",
                Some("must be -2"),
            ),
            ("remote.storage.enable=false", Some("delete.on.disable")),
            (
                "remote.storage.enable=false remote.log.delete.on.disable=true",
                None,
            ),
        ] {
            let pairs = changes.split(' ').filter_map(|it| it.split_once('='));
            let request = AlterTopicConfigsRequest {
                configs: pairs.map(|(name, value)| setting(name, value)).collect(),
                validate_only: false,
            };
            let result =
                alter_topic_configs(&cluster.image, &TopicName::new("t").unwrap(), &request);
            match cause {
                Some(cause) => assert!(expect_error(result).message.contains(cause), "{changes}"),
                None => assert!(result.is_ok(), "{changes}"),
            }
        }
    }

    #[test]
    fn continuing_from_the_bucket_ends_the_epoch_of_the_leader() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_topic("t", &[&[1]], &[("remote.storage.enable", "true")]);
        let (partition, leader_epoch) = (
            cluster.partition_id("t", 0),
            cluster.state("t", 0).leader_epoch,
        );
        let register = |state| RemoteChange::Register {
            partition,
            leader_epoch,
            state,
        };
        for state in [RemoteState::Uploaded, RemoteState::RestoredAt(Offset(9))] {
            cluster.commit(change_remote(&cluster.image, &register(Some(state)), 0).unwrap());
            let topic = cluster.image.topics.get(partition.topic_id).unwrap();
            assert_eq!(topic.remote_state(partition.partition), Some(state));
        }
        let error = expect_error(change_remote(&cluster.image, &register(None), 0));
        assert_eq!(error.error, KafkaError::FencedLeaderEpoch);
    }
}
