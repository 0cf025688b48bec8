//! Simulated controllers that maintain a metadata image and decide ISR changes.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord};
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, LeaderEpoch, TopicIdPartition};
use uuid::Uuid;

use crate::replicas::DamageReport;

/// The controllers: one image, changed under a lock and published.
#[derive(Debug)]
pub(super) struct Quorum {
    pub(super) image: watch::Sender<Arc<MetadataImage>>,
    pub(super) changing: Mutex<u128>,
}

impl Quorum {
    pub(super) fn change(&self, records: &[MetadataRecord]) {
        let _one_at_a_time = self.changing.lock();
        let next = self.image.borrow().replay_pending(records).unwrap();
        self.image.send_replace(Arc::new(next));
    }

    pub(super) fn fresh_uuid(&self) -> Uuid {
        let mut last = self.changing.lock();
        *last += 1;
        Uuid::from_u128(*last)
    }

    /// Applies a broker's report of corrupt and restored replicas.
    pub(super) fn apply_report(&self, from: BrokerId, report: &DamageReport) {
        for replica in &report.damaged {
            self.mark_lost(from, replica.partition, replica.served_up_to);
        }
        for partition in &report.restored {
            let image = Arc::clone(&self.image.borrow());
            let reason = ChangeReason::ElectedLastKnown;
            let mut change = PartitionChange::new(partition.topic_id, partition.partition, reason);
            let replicas = &image.partition(*partition).unwrap().replicas;
            change.directories = Some(replicas.iter().copied().map(directory).collect());
            change.isr = Some(vec![from]);
            change.leader = Some(Some(from));
            change.last_known_eligible = Some(Vec::new());
            self.change(&[MetadataRecord::PartitionChange(change)]);
        }
    }

    fn mark_lost(&self, from: BrokerId, id: TopicIdPartition, served: Option<LeaderEpoch>) {
        let image = Arc::clone(&self.image.borrow());
        let Some(state) = image.partition(id) else {
            return;
        };
        let isr: Vec<_> = state.isr.iter().copied().filter(|it| *it != from).collect();
        let leader = state.leader.filter(|leader| *leader != from);
        let leader = leader.or_else(|| isr.first().copied());
        let lost = |replica: &BrokerId| {
            if *replica == from {
                DirectoryId::LOST
            } else {
                directory(*replica)
            }
        };
        let reason = ChangeReason::ReplicaDamaged;
        let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
        change.directories = Some(state.replicas.iter().map(lost).collect());
        change.last_known_eligible = isr.is_empty().then(|| vec![from]);
        change.isr = Some(isr);
        let needs_new_epoch = served.is_some_and(|epoch| epoch >= state.leader_epoch);
        change.leader = (leader != state.leader || needs_new_epoch).then_some(leader);
        self.change(&[MetadataRecord::PartitionChange(change)]);
    }

    /// Commits an ISR proposal, or rejects it if it is stale.
    pub(super) fn alter(&self, id: TopicIdPartition, proposal: &IsrProposal) -> IsrResponse {
        let image = Arc::clone(&self.image.borrow());
        let state = image.partition(id).filter(|state| {
            state.leader.is_some()
                && state.leader_epoch == proposal.leader_epoch
                && state.partition_epoch == proposal.partition_epoch
        });
        let Some(state) = state else {
            return IsrResponse::Failed(KafkaError::InvalidUpdateVersion);
        };
        let reason = ChangeReason::IsrExpanded;
        let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
        // Record the directories again, as the controllers do when a replica joins the ISR.
        change.directories = Some(state.replicas.iter().copied().map(directory).collect());
        let members = proposal.members.iter().map(|member| member.broker);
        change.isr = Some(members.collect());
        self.change(&[MetadataRecord::PartitionChange(change)]);
        IsrResponse::Committed
    }
}

/// The id of a broker's log directory while that directory is healthy.
pub(super) fn directory(id: BrokerId) -> DirectoryId {
    DirectoryId::from_uuid(Uuid::from_u128(1_000 + u128::from(id.0)))
}
