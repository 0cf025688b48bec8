//! Assigns the replicas of new partitions to brokers, automatically or as the request specifies,
//! and to their log directories.

use std::collections::BTreeMap;
use std::ops::Range;

use trimaran_api::controller::CreateTopicRequest;
use trimaran_api::limits::Limit;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::placement::brokers_for_new_partitions;
use trimaran_metadata::settings::default_replication_factor;
use trimaran_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, PartitionIndex};

use super::placement::{Placer, UsableBroker};
use crate::decide::DecisionError;

/// The partition count if neither the request nor the cluster sets one.
const PARTITIONS_DEFAULT: i64 = 1;
/// The value with which Kafka clients request the default.
const USE_DEFAULT: i64 = -1;

/// Returns the replicas of each partition in index order, with the preferred leader first.
pub(super) fn assign(
    view: &MetadataImage,
    request: &CreateTopicRequest,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, DecisionError> {
    match &request.assignments {
        Some(assignments) => {
            if non_default(request.partitions)
                .or(non_default(request.replication_factor))
                .is_some()
            {
                return Err(DecisionError::new(
                    KafkaError::InvalidRequest,
                    "specify either assignments, or a number of partitions and a replication \
                     factor, but not both",
                ));
            }
            validate_explicit_assignments(view, assignments)
        }
        None => assign_automatically(view, request, seed),
    }
}

fn non_default(number: Option<i64>) -> Option<i64> {
    number.filter(|number| *number != USE_DEFAULT)
}

fn assign_automatically(
    view: &MetadataImage,
    request: &CreateTopicRequest,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, DecisionError> {
    // The default is limited by the number of brokers; a requested factor is not.
    let replicas =
        non_default(request.replication_factor).unwrap_or_else(|| default_replication_factor(view));
    let replicas = u16::try_from(replicas)
        .ok()
        .filter(|count| (1..=REPLICATION_FACTOR_MAX).contains(count))
        .ok_or_else(|| {
            let expected = format!("expected 1 to {REPLICATION_FACTOR_MAX}");
            invalid_factor(format!("replication factor {replicas}, {expected}"))
                .with_limit((replicas > 0).then_some(Limit::TopicSize))
        })?;
    let partitions = non_default(request.partitions)
        .unwrap_or_else(|| cluster_default(view, "num.partitions", PARTITIONS_DEFAULT));
    let partitions = u32::try_from(partitions)
        .ok()
        .filter(|count| (1..=TOPIC_PARTITIONS_MAX).contains(count))
        .ok_or_else(|| {
            let expected = format!("expected 1 to {TOPIC_PARTITIONS_MAX}");
            DecisionError::new(
                KafkaError::InvalidPartitions,
                format!("{partitions} partitions, {expected}"),
            )
            .with_limit((partitions > 0).then_some(Limit::TopicSize))
        })?;
    place_replicas(view, partitions, usize::from(replicas), seed)
}

/// Chooses `replicas` brokers for each of `partitions` new partitions, with the preferred leader
/// first.
pub(super) fn place_replicas(
    view: &MetadataImage,
    partitions: u32,
    replicas: usize,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, DecisionError> {
    let brokers = usable_brokers(view, replicas);
    let mut placer = Placer::new(&brokers, seed);
    (0..partitions)
        .map(|_| placer.next(replicas))
        .collect::<Result<_, _>>()
        .map_err(|error| invalid_factor(format!("{error}{}", cordoned_brokers_hint(view))))
}

/// Returns an error suffix that lists the cordoned brokers, if any.
fn cordoned_brokers_hint(view: &MetadataImage) -> String {
    let brokers = view.brokers.iter().map(|broker| broker.broker_id);
    let cordoned = brokers.filter(|broker| view.is_cordoned(*broker));
    let cordoned: Vec<String> = cordoned.map(|broker| broker.to_string()).collect();
    if cordoned.is_empty() {
        return String::new();
    }
    format!(
        "; brokers that are cordoned get no new replicas: {}",
        cordoned.join(", ")
    )
}

fn invalid_factor(message: String) -> DecisionError {
    DecisionError::new(KafkaError::InvalidReplicationFactor, message)
}

fn cluster_default(view: &MetadataImage, key: &str, built_in: i64) -> i64 {
    let entry = view.configs.cluster().find(|(name, _)| *name == key);
    entry
        .and_then(|(_, value)| value.parse().ok())
        .unwrap_or(built_in)
}

/// Returns the brokers that can host new replicas. Fenced and stopping brokers may be followers.
fn usable_brokers(view: &MetadataImage, replicas: usize) -> Vec<UsableBroker> {
    brokers_for_new_partitions(view, replicas)
        .into_iter()
        .map(|broker| UsableBroker {
            id: broker.broker_id,
            rack: broker.rack.clone(),
            fenced: !broker.is_active(),
        })
        .collect()
}

fn validate_explicit_assignments(
    view: &MetadataImage,
    assignments: &BTreeMap<PartitionIndex, Vec<BrokerId>>,
) -> Result<Vec<Vec<BrokerId>>, DecisionError> {
    let count = assignments.len();
    if count == 0 || u32::try_from(count).is_ok_and(|count| count > TOPIC_PARTITIONS_MAX) {
        return Err(DecisionError::new(
            KafkaError::InvalidPartitions,
            format!("{count} assignments, expected 1 to {TOPIC_PARTITIONS_MAX}"),
        )
        .with_limit((count > 0).then_some(Limit::TopicSize)));
    }
    let mut factor = None;
    for (expected, (partition, replicas)) in (0..).zip(assignments) {
        if partition.0 != expected {
            return Err(invalid_assignment(format!(
                "assignments must be consecutive: found partition {partition}, expected \
                 partition {expected}"
            )));
        }
        let factor = *factor.get_or_insert(replicas.len());
        if replicas.len() != factor {
            let actual = replicas.len();
            return Err(invalid_assignment(format!(
                "partition {partition} has {actual} replicas, but the preceding partitions have \
                 {factor}"
            )));
        }
        check_replicas(view, *partition, replicas)?;
    }
    Ok(assignments.values().cloned().collect())
}

/// Validates explicit assignments for the `new` partitions of a topic with replication factor
/// `factor`.
pub(super) fn validate_added_assignments(
    view: &MetadataImage,
    new: Range<u32>,
    factor: usize,
    assignments: &[Vec<BrokerId>],
) -> Result<Vec<Vec<BrokerId>>, DecisionError> {
    if assignments.len() != new.len() {
        return Err(invalid_assignment(format!(
            "{} assignments for {} new partitions",
            assignments.len(),
            new.len()
        )));
    }
    for (partition, replicas) in new.map(PartitionIndex).zip(assignments) {
        if replicas.len() != factor {
            let actual = replicas.len();
            return Err(invalid_assignment(format!(
                "partition {partition} has {actual} replicas, but the preceding partitions have \
                 {factor}"
            )));
        }
        check_replicas(view, partition, replicas)?;
    }
    Ok(assignments.to_vec())
}

fn check_replicas(
    view: &MetadataImage,
    partition: PartitionIndex,
    replicas: &[BrokerId],
) -> Result<(), DecisionError> {
    if replicas.is_empty() || replicas.len() > usize::from(REPLICATION_FACTOR_MAX) {
        let count = replicas.len();
        return Err(invalid_assignment(format!(
            "partition {partition} has {count} replicas, expected 1 to {REPLICATION_FACTOR_MAX}"
        ))
        .with_limit((count > 0).then_some(Limit::TopicSize)));
    }
    for (index, replica) in replicas.iter().enumerate() {
        if replicas
            .iter()
            .take(index)
            .any(|earlier| earlier == replica)
        {
            return Err(invalid_assignment(format!(
                "partition {partition} names broker {replica} twice"
            )));
        }
        if view
            .brokers
            .get(*replica)
            .is_none_or(|broker| broker.directories.is_empty())
        {
            return Err(invalid_assignment(format!(
                "partition {partition} names broker {replica}, which is not registered"
            )));
        }
    }
    if let Some(cordoned) = replicas.iter().find(|replica| view.is_cordoned(**replica)) {
        return Err(invalid_assignment(format!(
            "partition {partition} names broker {cordoned}, which is cordoned and gets no new replicas"
        )));
    }
    if !replicas
        .iter()
        .any(|replica| view.brokers.is_active(*replica))
    {
        return Err(invalid_assignment(format!(
            "all brokers of partition {partition} are fenced or shutting down"
        )));
    }
    Ok(())
}

fn invalid_assignment(message: String) -> DecisionError {
    DecisionError::new(KafkaError::InvalidReplicaAssignment, message)
}

/// The number of replicas in each directory, including those assigned by the current decision.
///
/// Like a Kafka broker, it chooses the open directory with the fewest replicas, but it prefers one
/// with sufficient space. Ties go to the directory
/// that the broker registered first. Nothing is counted for a broker with a single directory.
pub(in crate::decide) struct DirectoryLoad<'a> {
    view: &'a MetadataImage,
    /// The counts for brokers with several directories, computed on first use.
    counts: BTreeMap<BrokerId, Vec<(DirectoryId, usize)>>,
}

impl<'a> DirectoryLoad<'a> {
    pub(in crate::decide) const fn new(view: &'a MetadataImage) -> Self {
        Self {
            view,
            counts: BTreeMap::new(),
        }
    }

    pub(super) const fn view(&self) -> &'a MetadataImage {
        self.view
    }

    /// Assigns one new replica to the broker's least loaded directory and returns that directory,
    /// or `None` if the broker has no directory.
    pub(in crate::decide) fn assign_least_loaded(
        &mut self,
        broker: BrokerId,
    ) -> Option<DirectoryId> {
        let directories = &self.view.brokers.get(broker)?.directories;
        if directories.len() < 2 {
            return directories.first().copied();
        }
        let view = self.view;
        let counts = self.counts.entry(broker).or_insert_with(|| {
            let open = view.open_directories(broker);
            open.map(|id| (id, view.replicas_in_directory(broker, id)))
                .collect()
        });
        let least_loaded = counts
            .iter_mut()
            .min_by_key(|(id, replicas)| (view.space_level(broker, *id), *replicas))?;
        least_loaded.1 += 1;
        Some(least_loaded.0)
    }
}
