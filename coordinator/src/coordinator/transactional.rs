//! Offsets that are committed together with what a producer writes (KIP-447).

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, TopicPartition};

use super::Coordinator;
use crate::groups::Changes;
use crate::offsets::CommitKind;
use crate::records::Record;
use crate::{
    Context, Decision, GroupError, GroupId, OffsetCommit, ProducerIdentity, RefusedOffset,
    SkippedRecord, offsets,
};

impl Coordinator {
    /// Remembers how far a group has come, for when the writer's transaction is committed. The records go
    /// into a batch of that transaction. The reply lists what was not taken.
    ///
    /// # Errors
    /// See [`GroupError`]. Who names no member may commit even so: the transaction's own rules keep it from
    /// coming late.
    pub fn commit_in_transaction(
        &mut self,
        context: Context<'_>,
        writer: ProducerIdentity,
        request: &OffsetCommit,
    ) -> Result<Decision<Vec<RefusedOffset>>, GroupError> {
        self.check_committer(context, request, CommitKind::Transactional)?;
        let mut changes = Changes::in_transaction(&mut self.groups, writer);
        let reply = offsets::commit(&mut changes, context, &self.settings, request, None);
        Ok(changes.decide(reply))
    }

    /// Who has written offsets in a transaction that has not ended.
    pub fn open_transaction(&self, producer: ProducerId) -> Option<ProducerIdentity> {
        let open = self.groups.pending_offsets.open(producer)?;
        let epoch = open.epoch;
        Some(ProducerIdentity { producer, epoch })
    }

    /// A transaction has ended: its marker is the next thing in the log.
    pub fn end_transaction(&mut self, producer: ProducerId, end: TransactionEnd) {
        self.groups.end_transaction(producer, end);
    }

    /// Takes a record of the log that is part of a transaction.
    pub fn replay_in_transaction(
        &mut self,
        writer: ProducerIdentity,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), SkippedRecord> {
        self.groups.apply_in(writer, Record::decode(key, value)?);
        Ok(())
    }

    /// The partitions of a group for which an open transaction has written an offset.
    pub fn pending_offsets_of(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        let unstable = self.groups.pending_offsets.unstable();
        let of_group = unstable.filter(|(id, _)| id == group);
        of_group.map(|(_, partition)| partition.clone()).collect()
    }
}
