//! [`update_features`]: the cluster goes over to another `metadata.version` (KIP-584, KIP-778).
//!
//! What is newer than the cluster's level is in no record, so that a node that knows no more can be among
//! the others. The level rises when somebody asks for it, and only as far as every node that counts knows.

use std::collections::BTreeMap;

use trimaran_api::controller::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_metadata::record::RegisterBroker;
use trimaran_metadata::{BrokerRegistration, MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::{BrokerEpoch, BrokerId, ControllerId, KafkaError};

use super::{Decision, Refusal};

/// The largest record batch that a broker can read if it only knows `metadata.version` 2.
const V2_BATCH_BYTES_MAX: u64 = 9 * 1024 * 1024;

/// The newest level that each node knows; `None` for one that does not answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownLevels {
    /// The controllers that vote.
    pub controllers: BTreeMap<ControllerId, Option<MetadataVersion>>,
    /// The registrations of brokers.
    pub brokers: BTreeMap<(BrokerId, BrokerEpoch), Option<MetadataVersion>>,
}

/// Switches the cluster to the level asked for, or to the newest that all nodes know.
///
/// # Errors
/// A node does not know the level, or does not say; or going back to it would lose something.
pub fn update_features(
    view: &MetadataImage,
    request: &UpdateFeaturesRequest,
    known: &KnownLevels,
) -> Result<Decision<UpdateFeaturesResponse>, Refusal> {
    let from = view.metadata_version();
    let to = match request.metadata_version {
        Some(level) => level,
        None => newest_possible(view, known)?.max(from),
    };
    let mut records = if to < from {
        if !request.allow_downgrade {
            return Err(refused(format!(
                "the cluster is at metadata.version {from}; going back to {to} is a downgrade, which has \
                 to be asked for as such"
            )));
        }
        records_of_downgrade(view, to)?
    } else {
        check_known(view, known, to)?;
        Vec::new()
    };
    if to != from {
        records.push(to.record().into());
    }
    if request.validate_only {
        records.clear();
    }
    let response = UpdateFeaturesResponse { from, to };
    Ok(Decision { records, response })
}

/// The newest level that every node knows.
///
/// # Errors
/// One of them does not say.
pub fn newest_possible(
    view: &MetadataImage,
    known: &KnownLevels,
) -> Result<MetadataVersion, Refusal> {
    let mut newest = MetadataVersion::LATEST;
    for (node, level) in all(view, known) {
        newest = newest.min(level.ok_or_else(|| silent(&node))?);
    }
    Ok(newest)
}

fn check_known(
    view: &MetadataImage,
    known: &KnownLevels,
    to: MetadataVersion,
) -> Result<(), Refusal> {
    if to > MetadataVersion::LATEST {
        let newest = MetadataVersion::LATEST;
        return Err(refused(format!(
            "there is no metadata.version {to}; the newest that the active controller knows is {newest}"
        )));
    }
    for (node, level) in all(view, known) {
        let level = level.ok_or_else(|| silent(&node))?;
        if level < to {
            return Err(refused(format!(
                "{node} knows metadata.version {level} at most, not {to}; install the new release there first"
            )));
        }
    }
    Ok(())
}

/// Every node whose word counts. A broker that is out of service and holds nothing does not: should it
/// return with an earlier release, its registration is refused.
fn all(
    view: &MetadataImage,
    known: &KnownLevels,
) -> impl Iterator<Item = (String, Option<MetadataVersion>)> {
    let controllers = known.controllers.iter();
    let controllers = controllers.map(|(id, level)| (format!("controller {id}"), *level));
    let counts = |broker: &&BrokerRegistration| {
        !broker.fenced || view.partitions_hosted_on(broker.broker_id).next().is_some()
    };
    let brokers = view.brokers.iter().filter(counts).map(|broker| {
        // One that has registered since the nodes were asked has not said anything either.
        let id = (broker.broker_id, broker.broker_epoch);
        let level = known.brokers.get(&id).copied().flatten();
        (format!("broker {}", broker.broker_id), level)
    });
    controllers.chain(brokers)
}

fn silent(node: &str) -> Refusal {
    refused(format!(
        "{node} does not say which metadata.version it knows; start it first, or wait until it has started"
    ))
}

/// What is newer than `to` leaves the image, so that no snapshot has it.
fn records_of_downgrade(
    view: &MetadataImage,
    to: MetadataVersion,
) -> Result<Vec<MetadataRecord>, Refusal> {
    if to < MetadataVersion::V1 {
        return Err(refused(format!("there is no metadata.version {to}")));
    }
    if view.metadata_version() >= MetadataVersion::V3 && to < MetadataVersion::V3 {
        check_batch_limits(view, to)?;
    }
    if to >= MetadataVersion::V2 {
        return Ok(Vec::new());
    }
    let moving = view.partitions().find(|it| it.state.is_reassigning());
    if let Some(moving) = moving {
        let (topic, partition) = (&moving.topic.name, moving.partition);
        return Err(refused(format!(
            "{topic}-{partition} is being moved, which metadata.version {to} does not know; wait until \
             that is done, or cancel it first"
        )));
    }
    let brokers = view.brokers.iter();
    let with_address = brokers.filter(|broker| broker.kafka_address.is_some());
    Ok(with_address.map(|it| without_kafka(it).into()).collect())
}

/// Rejects the downgrade while a topic accepts batches that an earlier release cannot read.
fn check_batch_limits(view: &MetadataImage, to: MetadataVersion) -> Result<(), Refusal> {
    for found in view.partitions() {
        let topic = &found.topic.name;
        let limits = found.state.replicas.iter().filter_map(|broker| {
            let limit = view.effective_config_on(*broker, topic, "max.message.bytes")?;
            limit.trim().parse::<u64>().ok()
        });
        if let Some(limit) = limits.max().filter(|limit| *limit > V2_BATCH_BYTES_MAX) {
            return Err(refused(format!(
                "topic {topic} has max.message.bytes={limit}, and releases before metadata.version 3 cannot \
                 read batches above {V2_BATCH_BYTES_MAX} bytes; delete any larger records and lower the \
                 setting before the downgrade to {to}"
            )));
        }
    }
    Ok(())
}

/// The registration without what came with metadata.version 2. Its state, and the reason of that, stay.
fn without_kafka(broker: &BrokerRegistration) -> RegisterBroker {
    RegisterBroker {
        kafka_address: None,
        ..RegisterBroker::from(broker)
    }
}

fn refused(message: String) -> Refusal {
    Refusal::new(KafkaError::FeatureUpdateFailed, message)
}

#[cfg(test)]
mod features_test;
