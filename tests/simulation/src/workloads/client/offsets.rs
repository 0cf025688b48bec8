//! Commits and fetches the offsets of consumer groups over the Kafka protocol.

use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::groups::offset_commit::{self, OffsetCommitRequest};
use trimaran_kafka_wire::groups::offset_fetch::{self, OffsetFetchRequest};
use trimaran_tests::history::{OffsetCommit, OffsetFetch};
use trimaran_types::Offset;

use super::{
    CallError, CallResult, Client, Coordinator, Partition, REQUEST_TIMEOUT, check, outcome,
};

/// The group member that commits an offset.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Committer<'a> {
    /// The group.
    pub(crate) group: &'static str,
    /// The member's id.
    pub(crate) member_id: &'a str,
    /// The generation in the classic protocol, and the member epoch otherwise.
    pub(crate) epoch: i32,
    /// Whether the group uses the classic protocol.
    pub(crate) is_classic: bool,
}

impl Client {
    /// Commits `offset` as the next offset to consume.
    pub(crate) async fn commit_offset(
        &mut self,
        member: Committer<'_>,
        partition: &Partition,
        offset: Offset,
    ) -> CallResult<()> {
        let request = OffsetCommitRequest {
            group_id: member.group.to_owned(),
            generation_id_or_member_epoch: member.epoch,
            member_id: member.member_id.to_owned(),
            topics: vec![offset_commit::RequestTopic {
                name: partition.topic.clone(),
                partitions: vec![offset_commit::RequestPartition {
                    partition_index: partition.wire_index(),
                    committed_offset: offset.0,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let (coordinator, invoked) = (Coordinator::Group(member.group), self.now());
        let call = self.call_coordinator(coordinator, 9, request, REQUEST_TIMEOUT, |response| {
            let entry = response.topics.first().and_then(|it| it.partitions.first());
            entry.map_or(ErrorCode(-1), |entry| entry.error_code)
        });
        let result = call.await;
        self.record(OffsetCommit {
            group: member.group.to_owned(),
            topic: partition.topic.clone(),
            partition: partition.index,
            offset,
            invoked,
            completed: self.now(),
            outcome: outcome(&result),
            generation: member.is_classic.then_some(member.epoch),
            ..OffsetCommit::default()
        });
        result.map(drop)
    }

    /// Returns the offset at which `group` continues: the committed one, or else zero. It fails
    /// while a transaction has a pending offset. `is_final` says that all clients have stopped.
    pub(crate) async fn fetch_offset(
        &mut self,
        group: &'static str,
        partition: &Partition,
        is_final: bool,
    ) -> CallResult<Offset> {
        let request = OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: Some(vec![offset_fetch::RequestTopic {
                name: partition.topic.clone(),
                partition_indexes: vec![partition.wire_index()],
                ..Default::default()
            }]),
            require_stable: true,
            ..Default::default()
        };
        let (coordinator, invoked) = (Coordinator::Group(group), self.now());
        let response = self
            .call_coordinator(coordinator, 7, request, REQUEST_TIMEOUT, |it| it.error_code)
            .await?;
        let entry = response.topics.first().and_then(|it| it.partitions.first());
        let entry = entry.ok_or_else(|| CallError::missing(partition))?;
        check(entry.error_code)?;
        let offset = (entry.committed_offset >= 0).then_some(Offset(entry.committed_offset));
        self.record(OffsetFetch {
            group: group.to_owned(),
            topic: partition.topic.clone(),
            partition: partition.index,
            offset,
            invoked,
            completed: self.now(),
            stable: true,
            is_final,
        });
        Ok(offset.unwrap_or(Offset::ZERO))
    }
}
