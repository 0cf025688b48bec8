//! [`Queue`]: the share group "g" with its log, topics and clock, for the tests of this module.

use std::collections::BTreeSet;
use std::ops::Range;

use trimaran_metadata::MetadataRecord;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_types::{Offset, PartitionIndex, TopicIdPartition};

use super::{
    AcknowledgeError, Acknowledgement, Acquire, Disposition, Holder, Lease, LogBounds, OffsetRange,
    ShareGroups, SharePartitionDescription,
};
use crate::test_world::{World, context, group};
use crate::{Context, EncodedRecord, GroupId};

pub(super) const A: Holder = Holder(1);
pub(super) const B: Holder = Holder(2);
pub(super) const LEASE_MS: u32 = 1_000;
/// A release after the group's backoff.
pub(super) const RELEASE: Disposition = Disposition::Release { delay_ms: None };

pub(super) const DELIVERY_LIMIT: &str = "share.delivery.count.limit";
pub(super) const LEASED_RECORDS_MAX: &str = "share.partition.max.record.locks";
pub(super) const BACKOFF: &str = "share.retry.backoff.ms";
pub(super) const BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

pub(super) fn range(offsets: Range<i64>) -> OffsetRange {
    OffsetRange::new(Offset(offsets.start), Offset(offsets.end))
}

pub(super) const fn release_after(ms: u32) -> Disposition {
    Disposition::Release { delay_ms: Some(ms) }
}

/// Returns the report of a confirmed leader whose log has these offsets.
pub(super) fn bounds(log: Range<i64>) -> LogBounds {
    LogBounds {
        log_start: Offset(log.start),
        readable_end: Offset(log.end),
        log_end: Some(Offset(log.end)),
        epochs: None,
    }
}

/// The group "g" in a cluster with the topics "t" (two partitions) and "dead".
pub(super) struct Queue {
    pub(super) world: World,
    pub(super) groups: ShareGroups,
    pub(super) log: Vec<EncodedRecord>,
    /// The partition that the methods work on, at first `t-0`.
    pub(super) partition: TopicIdPartition,
}

impl Queue {
    /// Creates the group with `settings`, at the start of a log with these offsets.
    pub(super) fn new(log: Range<i64>, settings: &[(&str, &str)]) -> Self {
        let world = World::new(&[("t", 2), ("dead", 1)]);
        let partition = TopicIdPartition {
            topic_id: world.topic_id("t"),
            partition: PartitionIndex(0),
        };
        let mut queue = Self {
            world,
            groups: ShareGroups::default(),
            log: Vec::new(),
            partition,
        };
        for (name, value) in settings {
            queue.apply_metadata(MetadataRecord::from(Config {
                resource_type: ConfigResourceType::Group,
                resource_name: "g".to_owned(),
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
            }));
        }
        queue.groups.create(&group("g"));
        queue.observe(log);
        queue
    }

    pub(super) fn apply_metadata(&mut self, record: MetadataRecord) {
        self.world.image = self.world.image.replay_pending(&[record]).unwrap();
    }

    /// Makes the methods work on another partition, and returns it.
    pub(super) fn select(&mut self, topic: &str, index: u32) -> TopicIdPartition {
        self.partition = TopicIdPartition {
            topic_id: self.world.topic_id(topic),
            partition: PartitionIndex(index),
        };
        self.partition
    }

    /// Runs `operation` at the current time, with the group and the selected partition.
    pub(super) fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut ShareGroups, Context<'_>, (&GroupId, TopicIdPartition)) -> T,
    ) -> T {
        let context = context(&self.world.image, self.world.now);
        operation(&mut self.groups, context, (&group("g"), self.partition))
    }

    /// Reports the offsets of the log. A partition that the group has never read starts at the first.
    pub(super) fn observe(&mut self, log: Range<i64>) {
        self.run(|groups, context, (id, partition)| {
            groups.observe(context, id, partition, bounds(log), Some(Offset::ZERO));
        });
    }

    pub(super) fn acquire_from(
        &mut self,
        partitions: &[TopicIdPartition],
        holder: Holder,
        records_max: u32,
    ) -> Vec<Lease> {
        let request = Acquire {
            holder,
            partitions: partitions.to_vec(),
            records_max,
            lease_ms: LEASE_MS,
        };
        self.run(|groups, context, (id, _)| groups.acquire(context, id, &request))
    }

    /// Returns the offsets and the delivery count of each new lease.
    pub(super) fn acquire(&mut self, holder: Holder, records_max: u32) -> Vec<(Range<i64>, u16)> {
        let partitions = [self.partition];
        let can_acquire = self.run(|groups, context, (id, it)| groups.can_acquire(context, id, it));
        let leases = self.acquire_from(&partitions, holder, records_max);
        // Waiting workers are woken according to `can_acquire`.
        assert_eq!(can_acquire, !leases.is_empty());
        let summarise = |it: Lease| (it.range.first.0..it.range.end.0, it.delivery_count);
        leases.into_iter().map(summarise).collect()
    }

    pub(super) fn acknowledgement(
        &self,
        holder: Holder,
        ranges: &[(Range<i64>, Disposition)],
    ) -> Acknowledgement {
        let ranges = ranges.iter().map(|it| (range(it.0.clone()), it.1));
        Acknowledgement {
            partition: self.partition,
            holder,
            ranges: ranges.collect(),
            ignores_finished_prefix: false,
            is_repeatable: false,
        }
    }

    pub(super) fn send(&mut self, request: &Acknowledgement) -> Result<(), AcknowledgeError> {
        self.run(|groups, context, (id, _)| groups.acknowledge(context, id, request))
    }

    pub(super) fn try_apply(
        &mut self,
        holder: Holder,
        offsets: Range<i64>,
        disposition: Disposition,
    ) -> Result<(), AcknowledgeError> {
        let request = self.acknowledgement(holder, &[(offsets, disposition)]);
        self.send(&request)
    }

    #[track_caller]
    pub(super) fn apply(&mut self, holder: Holder, offsets: Range<i64>, disposition: Disposition) {
        self.try_apply(holder, offsets, disposition).unwrap();
    }

    pub(super) fn release_all(&mut self, holder: Holder) {
        self.run(|groups, context, (id, _)| groups.release_all(context, id, holder));
    }

    pub(super) fn finish_dead_letters(&mut self, offsets: Range<i64>, are_stored: bool) {
        self.run(|groups, context, (id, partition)| {
            groups.finish_dead_letters(context, id, partition, &[range(offsets)], are_stored);
        });
    }

    pub(super) fn requeue(&mut self, offset: i64) -> bool {
        self.run(|groups, context, (id, partition)| {
            groups.requeue(context, id, partition, Offset(offset))
        })
    }

    /// Advances the clock, and runs the timers that are due.
    pub(super) fn advance(&mut self, ms: u32) {
        self.world.now += u64::from(ms);
        self.run(|groups, context, _| groups.tick(context));
    }

    /// Returns the time until the next timer is due, in milliseconds.
    pub(super) fn ms_until_deadline(&self) -> Option<u64> {
        Some(self.groups.next_deadline()?.0 - self.world.now)
    }

    pub(super) fn state(&self) -> SharePartitionDescription {
        let partitions = self.groups.describe(&group("g")).unwrap().partitions;
        let mut partitions = partitions.into_iter();
        partitions
            .find(|it| it.partition == self.partition)
            .unwrap()
    }

    /// Appends the pending changes to the log, and returns their records.
    pub(super) fn write(&mut self) -> Vec<EncodedRecord> {
        let records = self.groups.take_writes().concat();
        self.log.extend_from_slice(&records);
        records
    }

    /// Keeps only the last record of each key, unless it is a tombstone.
    pub(super) fn compact(&mut self) {
        let mut keys = BTreeSet::new();
        self.log.reverse();
        self.log
            .retain(|it| keys.insert(it.key.clone()) && it.value.is_some());
        self.log.reverse();
    }

    /// Replaces the state with one that is loaded from the log. Unwritten changes are lost.
    pub(super) fn fail_over(&mut self) {
        self.groups = ShareGroups::default();
        for record in &self.log {
            assert!(ShareGroups::owns_key(&record.key));
            let value = record.value.as_deref();
            self.groups.replay(&record.key, value).unwrap();
        }
        self.run(|groups, context, _| groups.start(context));
    }
}
