//! The committed records that a replica keeps because its leader lacks them (ADR 0060).
//!
//! [`record_holder`] stops the partition's writes until an operator decides, with
//! [`recover_kept_records`] or [`discard_kept_records`].

use std::collections::BTreeMap;

use trimaran_api::controller::{PossibleLoss, UncleanElection};
use trimaran_api::replica::{MissingMarker, ReplicaEnd};
use trimaran_metadata::record::{Annotation, DeferredMarker, PartitionChange};
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::limits::METADATA_ENTRY_RECORDS_MAX;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::change_builder::ChangeBuilder;
use super::elect_leaders::ReplicaEnds;
use super::election::is_usable;
use crate::decide::{Decision, DecisionError};

/// The number of markers that fit into a recovery's entry. Further transactions are reported as hanging.
const MARKERS_MAX: usize = METADATA_ENTRY_RECORDS_MAX / 4;

/// The logs of one partition, as its brokers have reported them.
#[derive(Debug)]
pub(crate) struct ReportedLogs {
    pub partition: TopicIdPartition,
    /// The leader epoch before the brokers were queried, if the partition existed.
    pub leader_epoch: Option<LeaderEpoch>,
    pub ends: ReplicaEnds,
    /// The markers that only the leader has, for the replica that a recovery elects.
    pub missing_markers: BTreeMap<BrokerId, Vec<MissingMarker>>,
}

/// A partition in which at least one replica keeps committed records.
struct Conflict<'a> {
    partition: PartitionRef<'a>,
    name: String,
    /// The running replicas that keep records, of which the first has the latest record. If there is none,
    /// the replicas that the metadata names.
    holders: Vec<BrokerId>,
    /// The lowest offset from which a running replica keeps records.
    from: Option<Offset>,
    leader_end: Option<&'a ReplicaEnd>,
}

impl<'a> Conflict<'a> {
    fn find(view: &'a MetadataImage, logs: &'a ReportedLogs) -> Result<Self, DecisionError> {
        let partition = view.partition_ref(logs.partition).ok_or_else(|| {
            let message = "the partition does not exist".to_owned();
            DecisionError::new(KafkaError::UnknownTopicOrPartition, message)
        })?;
        let state = partition.state;
        let name = format!("{}-{}", partition.topic.name, partition.partition);
        if logs.leader_epoch != Some(state.leader_epoch) {
            let message = format!("the leader of {name} has just changed; check `trimaran health`");
            return Err(DecisionError::new(
                KafkaError::EligibleLeadersNotAvailable,
                message,
            ));
        }
        let end_of = |broker: BrokerId| logs.ends.get(&(logs.partition, broker));
        let kept_from = |broker: &BrokerId| end_of(*broker)?.kept_from;
        let mut holders = state.replicas.clone();
        holders.retain(|broker| {
            view.brokers.is_active(*broker)
                && state.leader != Some(*broker)
                && kept_from(broker).is_some()
        });
        holders.sort_by_key(|broker| {
            std::cmp::Reverse(end_of(*broker).map(|end| (end.last_epoch, end.log_end)))
        });
        let from = holders.iter().filter_map(kept_from).min();
        if holders.is_empty() {
            holders = state.history.holders().to_vec();
        }
        if holders.is_empty() {
            return Err(no_holder_error(&name));
        }
        Ok(Self {
            partition,
            name,
            holders,
            from,
            leader_end: state.leader.and_then(end_of),
        })
    }

    /// Returns the change that starts a leader epoch with `leader` as the only electable replica.
    /// The others rejoin once their logs agree with its log.
    fn elect(
        &self,
        view: &MetadataImage,
        leader: BrokerId,
        reason: ChangeReason,
    ) -> PartitionChange {
        let id = self.partition.id();
        let directories =
            ChangeBuilder::new(view, self.partition, reason, None).directories_for(&[leader]);
        PartitionChange {
            leader: Some(Some(leader)),
            isr: Some(vec![leader]),
            directories,
            eligible_leader_replicas: Some(Vec::new()),
            last_known_eligible: Some(Vec::new()),
            reason_broker: Some(leader),
            ..PartitionChange::new(id.topic_id, id.partition, reason)
        }
    }
}

fn no_holder_error(name: &str) -> DecisionError {
    let message = format!("no reachable replica of {name} keeps records that its leader lacks");
    DecisionError::new(KafkaError::ElectionNotNeeded, message)
}

/// Returns the change that records that `broker` keeps committed records which the leader of `leader_epoch`
/// lacks, unless the report is outdated or already applied.
pub(super) fn record_holder(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    broker: BrokerId,
    leader_epoch: LeaderEpoch,
) -> Option<PartitionChange> {
    let state = partition.state;
    if view.metadata_version() < MetadataVersion::V12
        || state.leader_epoch != leader_epoch
        || state.leader.is_none_or(|leader| leader == broker)
        || state.history.holders().contains(&broker)
    {
        return None;
    }
    // The replica has stopped fetching, so it cannot stay in sync.
    let mut isr = state.isr.clone();
    isr.retain(|member| *member != broker);
    let reason = ChangeReason::RecordsKept;
    let change = ChangeBuilder::new(view, partition, reason, Some(broker)).with_isr(isr);
    Some(change.build().unwrap_or_else(|| PartitionChange {
        reason_broker: Some(broker),
        ..PartitionChange::new(partition.topic.topic_id, partition.partition, reason)
    }))
}

/// Elects the replica that keeps the latest committed records.
///
/// The election is not recorded as unclean. If the deposed leader has committed other records at
/// the same offsets, it therefore keeps those in turn. The new leader first writes the markers that
/// the deposed one has received for its open transactions.
///
/// # Errors
/// Fails if no replica keeps records, or if the bucket may have other records at their offsets.
pub(crate) fn recover_kept_records(
    view: &MetadataImage,
    logs: &ReportedLogs,
) -> Result<Decision<UncleanElection>, DecisionError> {
    let conflict = Conflict::find(view, logs)?;
    let Conflict {
        partition,
        name,
        from,
        ..
    } = &conflict;
    let from = from.ok_or_else(|| no_holder_error(name))?;
    let leader = conflict.holders[0];
    let high_watermark = conflict.leader_end.and_then(|end| end.high_watermark);
    let has_manifest = partition.topic.remote_state(partition.partition).is_some();
    if has_manifest && high_watermark.is_none_or(|committed| committed > from) {
        let message = format!(
            "the bucket may have other records of {name} from offset {from}, which would replace \
             the kept ones; save those with `trimaran log dump --records --json` on broker {leader}, and copy \
             the bucket, because --discard also gives up the uploaded records that the leader lacks; then use --discard"
        );
        return Err(DecisionError::new(
            KafkaError::EligibleLeadersNotAvailable,
            message,
        ));
    }
    let text = format!("broker {leader} leads {name} to recover the records from offset {from}");
    let change = conflict.elect(view, leader, ChangeReason::Elected);
    let mut records = vec![Annotation { text }.into()];
    let markers = logs.missing_markers.get(&leader).into_iter().flatten();
    for marker in markers.take(MARKERS_MAX) {
        let deferred = DeferredMarker {
            partition: logs.partition,
            leader_epoch: partition.state.leader_epoch,
            producer_id: marker.producer_id,
            producer_epoch: marker.producer_epoch,
            coordinator_epoch: marker.coordinator_epoch,
            is_commit: marker.is_commit,
        };
        records.push(deferred.into());
    }
    records.push(change.into());
    Ok(Decision {
        records,
        response: UncleanElection {
            partition: logs.partition,
            leader: Some(leader),
            possible_loss: None,
        },
    })
}

/// Records an unclean election of the current leader, so that the running replicas truncate their logs.
///
/// # Errors
/// Fails if no replica keeps records, if the partition has no leader, or if a running replica has not reported.
pub(crate) fn discard_kept_records(
    view: &MetadataImage,
    logs: &ReportedLogs,
) -> Result<Decision<UncleanElection>, DecisionError> {
    let conflict = Conflict::find(view, logs)?;
    let leader = conflict.partition.state.leader.ok_or_else(|| {
        let message = format!(
            "{} has no leader; start its brokers, or use --recover",
            conflict.name
        );
        DecisionError::new(KafkaError::EligibleLeadersNotAvailable, message)
    })?;
    let state = conflict.partition.state;
    let is_silent = |broker: &&BrokerId| {
        is_usable(&view.brokers, state, **broker)
            && !logs.ends.contains_key(&(logs.partition, **broker))
    };
    if let Some(broker) = state.history.uncompared.iter().find(is_silent) {
        let message = format!(
            "broker {broker} has not reported its log of {}, which may have further records; try again, or stop that broker",
            conflict.name
        );
        return Err(DecisionError::new(
            KafkaError::EligibleLeadersNotAvailable,
            message,
        ));
    }
    let change = conflict.elect(view, leader, ChangeReason::ElectedUncleanly);
    let mut held_by = conflict.holders;
    held_by.retain(|it| conflict.from.is_some() || !state.history.former_holders().contains(it));
    let loss = PossibleLoss {
        from_offset: conflict.from,
        since: None,
        held_by,
    };
    Ok(Decision {
        records: vec![change.into()],
        response: UncleanElection {
            partition: logs.partition,
            leader: Some(leader),
            possible_loss: Some(loss),
        },
    })
}

#[cfg(test)]
mod kept_records_test;
