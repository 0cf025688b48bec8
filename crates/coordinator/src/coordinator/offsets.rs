//! The coordinator's entry points for committing, fetching and deleting offsets, and for deleting
//! groups.

use trimaran_metadata::MetadataImage;
use trimaran_types::{Offset, TopicName, TopicPartition};

use super::Coordinator;
use crate::classic::ClassicGroup;
use crate::groups::Changes;
use crate::offsets::{self, CommitKind};
use crate::records::{ClassicGroupValue, Payload};
use crate::{
    CommitOptions, CommittedOffset, Committer, Context, Decision, GroupError, GroupId,
    OffsetCommit, OffsetToCommit, RejectedOffset,
};

impl Coordinator {
    /// Commits offsets. The reply lists those that were rejected individually.
    ///
    /// # Errors
    /// Fails without storing any offset if the sender is not allowed to commit.
    pub fn commit(
        &mut self,
        context: Context<'_>,
        request: &OffsetCommit,
    ) -> Result<Decision<Vec<RejectedOffset>>, GroupError> {
        self.commit_with(context, request, CommitOptions::default())
    }

    /// Commits offsets like [`Self::commit`], with the options of an old request version.
    ///
    /// # Errors
    /// Fails without storing any offset if the sender is not allowed to commit.
    pub fn commit_with(
        &mut self,
        context: Context<'_>,
        request: &OffsetCommit,
        options: CommitOptions,
    ) -> Result<Decision<Vec<RejectedOffset>>, GroupError> {
        let kind = if options.predates_member_epochs {
            CommitKind::PredatesMemberEpochs
        } else {
            CommitKind::Plain
        };
        self.check_committer(context, request, kind)?;
        let mut changes = Changes::new(&mut self.groups);
        let (settings, retention_ms) = (&self.settings, options.retention_ms);
        let reply = offsets::commit(&mut changes, context, settings, request, retention_ms);
        Ok(changes.into_decision(reply))
    }

    /// Gives a group its offsets in closed topics. No member can have read those, so the group may have members.
    pub fn restore_offsets(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        offsets: &[(TopicPartition, OffsetToCommit)],
    ) -> Decision<()> {
        let mut changes = Changes::new(&mut self.groups);
        offsets::restore(&mut changes, context, group, offsets);
        changes.into_decision(())
    }

    /// Replaces offsets in records that a mirror has removed, whether or not the group has members.
    pub fn rewind_offsets(
        &mut self,
        group: &GroupId,
        offsets: Vec<(TopicPartition, CommittedOffset)>,
    ) -> Decision<()> {
        let mut changes = Changes::new(&mut self.groups);
        for (partition, offset) in offsets {
            changes.write(group, Payload::Offset(partition, Some(offset)));
        }
        changes.into_decision(())
    }

    pub(super) fn check_committer(
        &mut self,
        context: Context<'_>,
        request: &OffsetCommit,
        kind: CommitKind,
    ) -> Result<(), GroupError> {
        let OffsetCommit {
            group: id,
            committer,
            ..
        } = request;
        let is_empty = self.classic_member_count(id) == 0
            && !self.is_active_consumer_group(id)
            && !self.streams.contains_key(id);
        // Before KIP-447, transactional producers did not know their consumer's member id.
        let is_old_producer =
            kind == CommitKind::Transactional && *committer == Committer::Standalone;
        if is_old_producer || is_empty && committer.is_outside_epochs() {
            return Ok(());
        }
        if let Some(checked) = self.check_classic_committer(context, id, committer, kind) {
            return checked;
        }
        let unknown = || GroupError::UnknownGroup { group: id.clone() };
        let group = self.groups.get(id).ok_or_else(unknown)?;
        if group.streams.exists() {
            return group.streams.check_commit(request, kind);
        }
        offsets::check_consumer_commit(&group.consumer, context, &self.settings, request, kind)
    }

    /// Records an empty classic group unless the log already has a record of the group itself. The group
    /// then exists even without committed offsets, until it is deleted or expires.
    pub fn create_group(&mut self, id: &GroupId) -> Decision<()> {
        let mut changes = Changes::new(&mut self.groups);
        let group = changes.group(id);
        if group.is_none_or(|group| !group.has_type()) {
            changes.write(id, Payload::Classic(Some(ClassicGroupValue::default())));
        }
        changes.into_decision(())
    }

    /// Returns a group's committed offsets, sorted by topic and partition.
    ///
    /// Negative offsets are omitted, because clients commit them to indicate that they have no
    /// position.
    pub fn offsets<'a>(
        &'a self,
        image: &'a MetadataImage,
        group: &GroupId,
    ) -> impl Iterator<Item = (&'a TopicPartition, &'a CommittedOffset)> {
        let stored = self.stored_offsets(image, group);
        stored.filter(|(_, offset)| offset.next_offset >= Offset::ZERO)
    }

    /// Returns all committed offsets of a group, including negative ones, or none if the group does
    /// not exist.
    ///
    /// Offsets committed for a deleted topic with the same name are omitted.
    pub fn stored_offsets<'a>(
        &'a self,
        image: &'a MetadataImage,
        group: &GroupId,
    ) -> impl Iterator<Item = (&'a TopicPartition, &'a CommittedOffset)> {
        let is_for_old_topic = |partition: &TopicPartition, offset: &CommittedOffset| {
            let topic = image.topics.by_name(&partition.topic);
            if topic.is_none() {
                return partition.topic.parked_id().is_some();
            }
            topic
                .zip(offset.topic_id)
                .is_some_and(|(topic, committed)| topic.topic_id != committed)
        };
        self.groups
            .get(group)
            .into_iter()
            .flat_map(|group| &group.offsets)
            .filter(move |(partition, offset)| !is_for_old_topic(partition, offset))
    }

    /// Deletes committed offsets. Offsets of topics that the group subscribes to are retained and
    /// listed in the reply.
    ///
    /// # Errors
    /// Fails if the group does not exist or has members that are not consumers.
    pub fn delete_offsets(
        &mut self,
        group: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<Decision<Vec<RejectedOffset>>, GroupError> {
        let (classic, members) = (self.classic.get(group), self.classic_member_count(group));
        if classic.is_none() && self.groups.get(group).is_none() {
            let group = group.clone();
            return Err(GroupError::UnknownGroup { group });
        }
        if members > 0 && classic.is_some_and(|classic| classic.protocol_type != "consumer") {
            let group = group.clone();
            return Err(GroupError::NonEmptyGroup { group, members });
        }
        // Use the in-memory group, because a generation's members are written to the log only once
        // it has an assignment.
        let topics = classic.map(ClassicGroup::subscribed_topics);
        let is_subscribed =
            |topic: &TopicName| topics.as_ref().is_some_and(|topics| topics.contains(topic));
        let mut changes = Changes::new(&mut self.groups);
        let reply = offsets::delete_offsets(&mut changes, group, partitions, is_subscribed);
        Ok(changes.into_decision(reply))
    }

    /// Deletes an empty group and its offsets.
    ///
    /// # Errors
    /// Fails if the group does not exist or has members.
    pub fn delete_group(&mut self, group: &GroupId) -> Result<Decision<()>, GroupError> {
        let members = self.classic_member_count(group);
        if members > 0 {
            return Err(GroupError::NonEmptyGroup {
                group: group.clone(),
                members,
            });
        }
        let mut changes = Changes::new(&mut self.groups);
        offsets::delete_group(&mut changes, group)?;
        let decision = changes.into_decision(());
        self.classic.remove(group);
        Ok(decision)
    }
}
