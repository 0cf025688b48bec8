//! Offsets that are committed as part of a producer's transaction (KIP-447).

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, TopicPartition};

use super::Coordinator;
use crate::groups::Changes;
use crate::offsets::CommitKind;
use crate::records::Record;
use crate::{
    CommittedOffset, Context, Decision, GroupError, GroupId, OffsetCommit, ProducerIdentity,
    RejectedOffset, SkippedRecord, offsets,
};

impl Coordinator {
    /// Writes offsets that take effect when the transaction of `writer` commits. The records must
    /// be appended in a batch of that transaction. The reply lists the rejected offsets.
    ///
    /// # Errors
    /// See [`GroupError`]. A request without a member id is accepted even if the group has members,
    /// because producer fencing rejects late commits.
    pub fn commit_in_transaction(
        &mut self,
        context: Context<'_>,
        writer: ProducerIdentity,
        request: &OffsetCommit,
    ) -> Result<Decision<Vec<RejectedOffset>>, GroupError> {
        self.check_committer(context, request, CommitKind::Transactional)?;
        let mut changes = Changes::in_transaction(&mut self.groups, writer);
        let reply = offsets::commit(&mut changes, context, &self.settings, request, None);
        Ok(changes.into_decision(reply))
    }

    /// Returns the producer's id and epoch if it has written offsets in an open transaction.
    pub fn open_transaction(&self, producer: ProducerId) -> Option<ProducerIdentity> {
        let open = self.groups.pending_offsets.open_transaction(producer)?;
        let epoch = open.epoch;
        Some(ProducerIdentity { producer, epoch })
    }

    /// Returns the offsets that the producer's open transaction would commit.
    pub fn offsets_in_transaction(
        &self,
        producer: ProducerId,
    ) -> impl Iterator<Item = (&(GroupId, TopicPartition), &CommittedOffset)> {
        let open = self.groups.pending_offsets.open_transaction(producer);
        open.into_iter().flat_map(|open| open.offsets())
    }

    /// Applies the end of a transaction. Its marker must be the next batch in the log.
    pub fn end_transaction(&mut self, producer: ProducerId, end: TransactionEnd) {
        self.groups.end_transaction(producer, end);
    }

    /// Applies the end of a transaction whose marker has just been queued, and parks its offsets of
    /// the topics that were deleted while it was open.
    pub fn complete_transaction(
        &mut self,
        context: Context<'_>,
        producer: ProducerId,
        end: TransactionEnd,
    ) -> Decision<()> {
        let open = self.groups.pending_offsets.open_transaction(producer);
        let has_deleted_topic = open.is_some_and(|open| {
            open.topic_ids()
                .any(|id| context.image.deleted_topics.get(id).is_some())
        });
        self.end_transaction(producer, end);
        let mut changes = Changes::new(&mut self.groups);
        if has_deleted_topic {
            offsets::park_or_restore_offsets(&mut changes, context.image, &[]);
        }
        changes.into_decision(())
    }

    /// Applies a transactional record from the log.
    pub fn replay_in_transaction(
        &mut self,
        writer: ProducerIdentity,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), SkippedRecord> {
        self.groups
            .apply_transactional(writer, Record::decode(key, value)?);
        Ok(())
    }

    /// Returns the offsets of a group that open transactions would store by committing.
    pub fn offsets_in_open_transactions<'a>(
        &'a self,
        group: &'a GroupId,
    ) -> impl Iterator<Item = (&'a TopicPartition, &'a CommittedOffset)> {
        let pending = self.groups.pending_offsets.iter();
        pending.filter_map(move |((id, partition), offset)| {
            (id == group).then_some((partition, offset))
        })
    }

    /// The partitions of a group for which an open transaction has written an offset.
    pub fn pending_offsets_of(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        let unstable = self.groups.pending_offsets.unstable();
        let of_group = unstable.filter(|(id, _)| id == group);
        of_group.map(|(_, partition)| partition.clone()).collect()
    }
}
