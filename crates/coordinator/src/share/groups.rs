//! [`ShareGroups`]: the share groups of one partition of `__consumer_offsets`, and their operations.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::GroupPosition;
use trimaran_metadata::{MetadataImage, ShareGroupSettings};
use trimaran_types::{MonotonicTime, Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::members::Members;
use super::messages::{DELAYED_RECORDS_MAX, UNFINISHED_RECORDS_MAX};
use super::partition::{Progress, Rules, SharePartition};
use super::storage::Storage;
use super::{
    AcknowledgeError, Acknowledgement, Acquire, DeadLetter, Holder, Lease, LogBounds, OffsetRange,
    ShareGroupDescription, ShareHeartbeat, ShareHeartbeatReply,
};
use crate::timers::Timers;
use crate::{Context, CoordinatorSettings, GroupError, GroupId, MemberEpoch};

/// An upper bound on the stored size of an unfinished record, in bytes.
const STORED_RECORD_BYTES_MAX: u64 = 32;

/// The state of one share group.
#[derive(Debug, Default)]
pub(super) struct ShareGroup {
    pub(super) members: Members,
    /// The group epoch in the log.
    pub(super) stored_epoch: Option<i32>,
    pub(super) partitions: BTreeMap<TopicIdPartition, SharePartition>,
    /// Counts the requests for leases, so that each starts at another partition.
    acquisitions: usize,
}

impl ShareGroup {
    /// Returns, for each of the group's topics, the number of partitions that are older than the group's
    /// use of the topic.
    fn known_partition_counts(
        &self,
        image: &MetadataImage,
        previous: &MetadataImage,
    ) -> BTreeMap<TopicId, u32> {
        let subscribed = self.members.by_id.values().flat_map(|it| &it.topics);
        let subscribed = subscribed.filter_map(|name| Some(image.topics.by_name(name)?.topic_id));
        let mut counts: BTreeMap<_, _> = subscribed
            .map(|it| (it, partition_count(previous, it)))
            .collect();
        for (id, state) in &self.partitions {
            let count = counts.entry(id.topic_id).or_insert(u32::MAX);
            *count = state.progress.initial_partitions.min(*count);
        }
        counts
    }
}

/// A group's members (`None`) or one of its partitions: the unit of timers and of writes.
pub(super) type Part = (GroupId, Option<TopicIdPartition>);

/// The share groups of one partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct ShareGroups {
    pub(super) by_id: BTreeMap<GroupId, ShareGroup>,
    pub(super) storage: Storage,
    timers: Timers<Part>,
    defaults: ShareGroupSettings,
    size_max: usize,
    /// The number of delayed records in each partition that hold up no others.
    pub(super) delayed_max: u64,
}

impl Default for ShareGroups {
    fn default() -> Self {
        Self::new(&CoordinatorSettings::default())
    }
}

impl ShareGroups {
    /// Creates an empty set of groups with a broker's settings.
    pub fn new(settings: &CoordinatorSettings) -> Self {
        Self {
            by_id: BTreeMap::new(),
            storage: Storage::default(),
            timers: Timers::default(),
            defaults: settings.share_defaults.clone(),
            size_max: settings.share_group_size_max,
            delayed_max: 0,
        }
    }

    /// Allows as many delayed records as fit into one batch of this size, in which the state of a
    /// partition must be written.
    pub fn set_batch_bytes_max(&mut self, bytes: usize) {
        let records = bytes as u64 / STORED_RECORD_BYTES_MAX;
        self.delayed_max = records
            .saturating_sub(UNFINISHED_RECORDS_MAX)
            .min(DELAYED_RECORDS_MAX);
        for state in self
            .by_id
            .values_mut()
            .flat_map(|it| it.partitions.values_mut())
        {
            state.delayed_max = self.delayed_max;
        }
    }

    /// Returns whether `group` is a share group.
    pub fn contains(&self, group: &GroupId) -> bool {
        self.by_id.contains_key(group)
    }

    /// Iterates over the ids of all share groups.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = &GroupId> {
        self.by_id.keys()
    }

    /// Describes a group, or returns `None` if it does not exist.
    pub fn describe(&self, id: &GroupId) -> Option<ShareGroupDescription> {
        let group = self.by_id.get(id)?;
        let partitions = group.partitions.iter();
        Some(ShareGroupDescription {
            group: id.clone(),
            epoch: group.members.epoch,
            members: group.members.by_id.values().cloned().collect(),
            partitions: partitions.map(|(id, it)| it.describe(*id)).collect(),
        })
    }

    /// Creates a group, unless it exists.
    pub fn create(&mut self, group: &GroupId) {
        if !self.contains(group) {
            self.by_id.insert(group.clone(), ShareGroup::default());
            self.mark_changed((group.clone(), None));
        }
    }

    /// Handles a member's heartbeat. The first one creates the group.
    ///
    /// # Errors
    /// The group or the member is unknown, the epoch is wrong, or the group is full.
    pub fn heartbeat(
        &mut self,
        context: Context<'_>,
        request: &ShareHeartbeat,
    ) -> Result<ShareHeartbeatReply, GroupError> {
        let id = &request.group;
        if request.epoch == MemberEpoch::JOIN {
            self.create(id);
        }
        let settings = self.defaults.for_group(context.image, id.as_str());
        let size_max = self.size_max;
        let members = &mut self.existing(id)?.members;
        let reply = members.heartbeat(context, &settings, size_max, request)?;
        self.mark_changed((id.clone(), None));
        Ok(reply)
    }

    /// Removes all members of a group, which then join again.
    pub fn remove_members(&mut self, id: &GroupId) {
        if let Ok(group) = self.existing(id) {
            group.members.clear();
            self.mark_changed((id.clone(), None));
        }
    }

    /// Leases available records. Partitions without a leader are left out.
    pub fn acquire(&mut self, context: Context<'_>, id: &GroupId, request: &Acquire) -> Vec<Lease> {
        let Some(group) = self.by_id.get_mut(id) else {
            return Vec::new();
        };
        let settings = self.defaults.for_group(context.image, id.as_str());
        group.acquisitions = group.acquisitions.wrapping_add(1);
        let first = group.acquisitions % request.partitions.len().max(1);
        let (later, earlier) = request.partitions.split_at(first);
        let (mut leases, mut remaining) = (Vec::new(), u64::from(request.records_max));
        for partition in earlier.iter().chain(later) {
            if remaining > 0
                && let Some(state) = group.partitions.get_mut(partition)
                && has_leader(context, *partition)
            {
                let rules = Rules::new(context, &settings, *partition);
                state.acquire(rules, *partition, request, &mut remaining, &mut leases);
            }
        }
        for partition in leases
            .iter()
            .map(|it| it.partition)
            .collect::<BTreeSet<_>>()
        {
            self.mark_changed((id.clone(), Some(partition)));
        }
        leases
    }

    /// Returns whether [`Self::acquire`] would lease a record of `partition`.
    pub fn can_acquire(
        &self,
        context: Context<'_>,
        id: &GroupId,
        partition: TopicIdPartition,
    ) -> bool {
        let settings = self.defaults.for_group(context.image, id.as_str());
        let state = self.partition(id, partition);
        state.is_some_and(|it| {
            it.next_leasable(Rules::new(context, &settings, partition))
                .is_some()
        }) && has_leader(context, partition)
    }

    /// Returns the number of readable offsets that were never leased, or `None` if the group has no
    /// start offset in the partition yet.
    pub fn unread_count(&self, group: &GroupId, partition: TopicIdPartition) -> Option<u64> {
        Some(self.partition(group, partition)?.unread_count())
    }

    /// Applies an acknowledgement.
    ///
    /// # Errors
    /// The holder lacks the lease on one of the records.
    pub fn acknowledge(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        request: &Acknowledgement,
    ) -> Result<(), AcknowledgeError> {
        let result = self.update(context, group, request.partition, |state, rules| {
            state.acknowledge(rules, request)
        });
        result.unwrap_or_else(|| match request.ranges.first() {
            Some((range, _)) => Err(AcknowledgeError::NotDelivered(range.first)),
            None => Ok(()),
        })
    }

    /// Ends all leases of `holder`, whose share session has ended.
    pub fn release_all(&mut self, context: Context<'_>, group: &GroupId, holder: Holder) {
        let partitions = self.by_id.get(group).into_iter();
        let partitions = partitions.flat_map(|it| &it.partitions);
        let leased = partitions.filter(|(_, state)| state.runs.counts().leased > 0);
        for partition in leased.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.update(context, group, partition, |state, rules| {
                state.release_all(rules, holder);
            });
        }
    }

    /// Applies the offsets that the partition's leader has reported. If the group has no start
    /// offset in the partition yet, it begins at `start`.
    pub fn observe(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        partition: TopicIdPartition,
        bounds: LogBounds,
        start: Option<Offset>,
    ) {
        if let Some(start) = start {
            self.begin_reading(context, id, partition, start.max(bounds.log_start));
        }
        self.update(context, id, partition, |state, rules| {
            state.observe(rules, bounds)
        });
    }

    /// Starts the groups at offset 0 in the partitions that were added to the topics that they read, or
    /// that appeared since the image `previous` while a member was subscribed. `share.auto.offset.reset`
    /// would skip the records that precede a worker's first request (KAFKA-20742).
    pub fn adopt_new_partitions(&mut self, context: Context<'_>, previous: &MetadataImage) {
        let mut added = Vec::new();
        for (id, group) in &self.by_id {
            for (topic_id, known) in group.known_partition_counts(context.image, previous) {
                let indexes = (known..partition_count(context.image, topic_id)).map(PartitionIndex);
                let partitions = indexes.map(|partition| TopicIdPartition {
                    topic_id,
                    partition,
                });
                added.extend(
                    partitions
                        .filter(|it| !group.partitions.contains_key(it))
                        .map(|it| (id.clone(), it)),
                );
            }
        }
        for (id, partition) in added {
            self.begin_reading(context, &id, partition, Offset::ZERO);
        }
    }

    /// Sets the start offset in an existing partition, unless the group has one.
    fn begin_reading(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        partition: TopicIdPartition,
        start: Offset,
    ) {
        if let Some(group) = self.by_id.get_mut(id)
            && context.image.partition(partition).is_some()
        {
            let progress =
                Progress::starting_at(start, partition_count(context.image, partition.topic_id));
            group
                .partitions
                .entry(partition)
                .or_insert(SharePartition::new(progress, self.delayed_max));
            self.mark_changed((id.clone(), Some(partition)));
        }
    }

    /// Finishes every offset before `offset`, and delivers all others anew, even while the group has
    /// workers. It ends the partition's leases.
    pub fn seek(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        partition: TopicIdPartition,
        offset: Offset,
    ) {
        self.begin_reading(context, id, partition, offset);
        self.update(context, id, partition, |state, _| state.reset(offset));
    }

    /// Returns the first records that wait for their dead letters, at most `records_max`.
    pub fn dead_letters(
        &self,
        group: &GroupId,
        partition: TopicIdPartition,
        records_max: u64,
    ) -> Vec<DeadLetter> {
        let state = self.partition(group, partition);
        let state = state.filter(|it| it.runs.counts().dead > 0);
        state.map_or_else(Vec::new, |it| it.dead_letters(records_max))
    }

    /// Gives up records that waited for their dead letters. `are_stored` is false only if the group
    /// no longer has a dead-letter topic.
    pub fn finish_dead_letters(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        partition: TopicIdPartition,
        ranges: &[OffsetRange],
        are_stored: bool,
    ) {
        self.update(context, group, partition, |state, rules| {
            for range in ranges {
                state.finish_dead_letters(rules, *range, are_stored);
            }
        });
    }

    /// Makes a record that was given up available again. Returns `false` if the group does not read
    /// the partition, or has too many unfinished records in it.
    pub fn requeue(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        partition: TopicIdPartition,
        offset: Offset,
    ) -> bool {
        let result = self.update(context, group, partition, |state, rules| {
            state.requeue(rules, offset)
        });
        result.unwrap_or(false)
    }

    /// Sets start offsets, and forgets the unfinished records of those partitions. A negative
    /// offset removes the start offset. It creates the group if necessary.
    ///
    /// # Errors
    /// The group has members.
    pub fn reset_offsets(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        offsets: &[(TopicIdPartition, Offset)],
    ) -> Result<(), GroupError> {
        self.create(id);
        let group = self.without_members(id)?;
        let cleared: BTreeSet<_> = offsets
            .iter()
            .filter(|it| it.1 < Offset::ZERO)
            .map(|it| it.0)
            .collect();
        // A partition without a start offset must not pass for one that was just added.
        let topics: BTreeSet<_> = cleared.iter().map(|it| it.topic_id).collect();
        let siblings = group
            .partitions
            .keys()
            .filter(|it| topics.contains(&it.topic_id));
        for partition in siblings.copied().collect::<Vec<_>>() {
            let count = partition_count(context.image, partition.topic_id);
            self.update(context, id, partition, |state, _| {
                state.progress.initial_partitions = count
            });
        }
        for (partition, offset) in offsets.iter().filter(|it| it.1 >= Offset::ZERO) {
            self.seek(context, id, *partition, *offset);
        }
        self.remove_partitions(id, |partition| cleared.contains(partition));
        Ok(())
    }

    /// Returns a group's progress in each partition.
    pub fn positions(&self, id: &GroupId) -> Vec<(TopicIdPartition, GroupPosition)> {
        let partitions = self
            .by_id
            .get(id)
            .into_iter()
            .flat_map(|group| &group.partitions);
        partitions
            .map(|(partition, state)| (*partition, state.position()))
            .collect()
    }

    /// Replaces a group's progress in some partitions, or removes it. It creates the group if necessary.
    ///
    /// # Errors
    /// The group has members.
    pub fn set_positions(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        positions: &[(TopicIdPartition, Option<GroupPosition>)],
    ) -> Result<(), GroupError> {
        let removed = positions.iter().filter(|(_, position)| position.is_none());
        let removed: Vec<_> = removed
            .map(|(partition, _)| (*partition, Offset(-1)))
            .collect();
        self.reset_offsets(context, id, &removed)?;
        for (partition, position) in positions {
            if let Some(position) = position {
                self.begin_reading(context, id, *partition, position.next_offset);
                self.update(context, id, *partition, |state, rules| {
                    state.set_position(rules, position)
                });
            }
        }
        Ok(())
    }

    /// Forgets the group's progress in `topics`, and returns those in which it had any.
    ///
    /// # Errors
    /// The group does not exist or has members.
    pub fn delete_offsets(
        &mut self,
        id: &GroupId,
        topics: &BTreeSet<TopicId>,
    ) -> Result<BTreeSet<TopicId>, GroupError> {
        self.without_members(id)?;
        let removed = self.remove_partitions(id, |it| topics.contains(&it.topic_id));
        Ok(removed.into_iter().map(|it| it.topic_id).collect())
    }

    /// Deletes a group.
    ///
    /// # Errors
    /// The group does not exist or has members.
    pub fn delete(&mut self, id: &GroupId) -> Result<(), GroupError> {
        self.without_members(id)?;
        self.remove_partitions(id, |_| true);
        self.by_id.remove(id);
        self.storage.delete_group(id);
        self.timers.clear(&(id.clone(), None));
        Ok(())
    }

    /// Forgets the progress in topics that can no longer be restored.
    pub fn remove_deleted_topics(&mut self, context: Context<'_>) {
        for id in self.by_id.keys().cloned().collect::<Vec<_>>() {
            self.remove_partitions(&id, |it| {
                context.image.live_or_deleted_topic(it.topic_id).is_none()
            });
        }
    }

    /// Returns when [`Self::tick`] must next be called.
    pub fn next_deadline(&self) -> Option<MonotonicTime> {
        self.timers.next_deadline()
    }

    /// Ends the leases, delays and sessions that are due.
    pub fn tick(&mut self, context: Context<'_>) {
        while let Some((id, partition)) = self.timers.pop_expired(context.now) {
            if let Some(partition) = partition {
                self.update(context, &id, partition, |state, rules| state.expire(rules));
            } else if let Some(group) = self.by_id.get_mut(&id) {
                group.members.expire(context.now);
                self.mark_changed((id, None));
            }
        }
    }

    fn partition(&self, group: &GroupId, partition: TopicIdPartition) -> Option<&SharePartition> {
        self.by_id.get(group)?.partitions.get(&partition)
    }

    fn existing(&mut self, id: &GroupId) -> Result<&mut ShareGroup, GroupError> {
        let group = self.by_id.get_mut(id);
        group.ok_or_else(|| GroupError::UnknownGroup { group: id.clone() })
    }

    fn without_members(&mut self, id: &GroupId) -> Result<&mut ShareGroup, GroupError> {
        let group = self.existing(id)?;
        match group.members.by_id.len() {
            0 => Ok(group),
            members => Err(GroupError::NonEmptyGroup {
                group: id.clone(),
                members,
            }),
        }
    }

    /// Runs `change` on a partition, or returns `None` if the group has no start offset in it.
    fn update<T>(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        partition: TopicIdPartition,
        change: impl FnOnce(&mut SharePartition, Rules<'_>) -> T,
    ) -> Option<T> {
        let state = self.by_id.get_mut(group)?.partitions.get_mut(&partition)?;
        let settings = self.defaults.for_group(context.image, group.as_str());
        let result = change(state, Rules::new(context, &settings, partition));
        self.mark_changed((group.clone(), Some(partition)));
        Some(result)
    }

    fn remove_partitions(
        &mut self,
        id: &GroupId,
        is_removed: impl Fn(&TopicIdPartition) -> bool,
    ) -> Vec<TopicIdPartition> {
        let Some(group) = self.by_id.get_mut(id) else {
            return Vec::new();
        };
        let removed: Vec<_> = group
            .partitions
            .keys()
            .copied()
            .filter(is_removed)
            .collect();
        for partition in &removed {
            if let Some(state) = group.partitions.remove(partition) {
                self.storage.delete_partition(id, *partition, state);
            }
            self.timers.clear(&(id.clone(), Some(*partition)));
        }
        removed
    }

    /// Updates the timer of `part`, and includes it in the next write if it differs from the log.
    pub(super) fn mark_changed(&mut self, part: Part) {
        let deadline = match part.1 {
            Some(partition) => {
                let state = self.partition(&part.0, partition);
                state.and_then(|it| Some(it.runs.next_deadline()?.0))
            }
            None => self
                .by_id
                .get(&part.0)
                .and_then(|it| it.members.next_deadline()),
        };
        match deadline {
            Some(deadline) => self.timers.set(part.clone(), deadline),
            None => self.timers.clear(&part),
        }
        self.storage.touched.insert(part);
    }
}

fn has_leader(context: Context<'_>, partition: TopicIdPartition) -> bool {
    let state = context.image.partition(partition);
    state.is_some_and(|state| state.leader.is_some())
}

fn partition_count(image: &MetadataImage, topic: TopicId) -> u32 {
    let count = image
        .live_or_deleted_topic(topic)
        .map_or(0, |it| it.partition_count());
    u32::try_from(count).unwrap_or(u32::MAX)
}
