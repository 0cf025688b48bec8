//! [`Coordinator`]: the groups of one partition of `__consumer_offsets`.

mod classic;
mod describe;
mod membership;
mod mixed;
mod offsets;
mod streams;
mod tick;
mod transactional;

#[cfg(test)]
mod crash_test;
#[cfg(test)]
mod history_test;
#[cfg(test)]
mod mixed_test;

use std::collections::BTreeMap;

use trimaran_metadata::ImageDelta;
use trimaran_types::Timestamp;

use crate::classic::ClassicGroup;
use crate::consumer;
use crate::groups::{Changes, Groups};
use crate::records::Record;
use crate::streams::ActiveGroup;
use crate::timers::{Timer, Timers};
use crate::{Context, CoordinatorSettings, Decision, GroupId, MemberId, SkippedRecord};

/// The groups of one partition of `__consumer_offsets`. The crate documentation describes how to
/// drive it.
#[derive(Debug)]
pub struct Coordinator {
    settings: CoordinatorSettings,
    /// The state derived from the log. The other fields are soft state, which a new coordinator
    /// rebuilds.
    groups: Groups,
    /// The classic groups, including rebalances in progress.
    classic: BTreeMap<GroupId, ClassicGroup>,
    /// The streams groups that have members.
    streams: BTreeMap<GroupId, ActiveGroup>,
    timers: Timers,
    /// No offset expires by a later time than this.
    expiry_limit: Timestamp,
}

impl Coordinator {
    /// Creates a coordinator without groups, ready for [`Self::replay`].
    pub fn new(settings: CoordinatorSettings) -> Self {
        Self {
            settings,
            groups: Groups::default(),
            classic: BTreeMap::new(),
            streams: BTreeMap::new(),
            timers: Timers::default(),
            expiry_limit: Timestamp(i64::MAX),
        }
    }

    /// Keeps the offsets that expire after `limit`, whatever the wall time is.
    pub const fn limit_expiry(&mut self, limit: Timestamp) {
        self.expiry_limit = limit;
    }

    /// Applies a record from the log.
    ///
    /// # Errors
    /// Returns the reason why the record was skipped, such as an unknown record type. Replay may
    /// continue with the next record.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), SkippedRecord> {
        self.groups.apply(Record::decode(key, value)?);
        Ok(())
    }

    /// Starts coordinating after the last record is replayed. Restarts every member's session, and
    /// rebalances the groups whose topics have changed in the meantime.
    pub fn start(&mut self, context: Context<'_>) -> Decision<()> {
        let members: Vec<_> = self
            .groups
            .iter()
            .flat_map(|(id, group)| {
                group
                    .consumer
                    .members
                    .keys()
                    .map(|it| (id.clone(), it.clone()))
            })
            .collect();
        for (group, member) in members {
            self.renew_session(context, &group, &member);
            self.update_revocation_timer(context.now, &group, &member, None);
        }
        self.load_classic(context.now);
        let mut decision = self.load_streams_groups(context);
        let check = context.now.plus_ms(self.settings.offsets_check_interval_ms);
        self.timers.set(Timer::OffsetExpiry, check);
        let group_ids: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        let mut changes = Changes::new(&mut self.groups);
        crate::offsets::park_or_restore_offsets(&mut changes, context.image, &[]);
        for group in group_ids {
            consumer::refresh_target(&mut changes, context, &group);
        }
        decision.extend(changes.into_decision(()));
        decision
    }

    /// Handles created and deleted topics and added partitions. Rebalances the groups that
    /// subscribe to them, and deletes the committed offsets of deleted topics. Other metadata
    /// changes are ignored.
    pub fn topics_changed(&mut self, context: Context<'_>, delta: &ImageDelta) -> Decision<()> {
        let created_or_deleted = delta
            .partitions
            .iter()
            .filter(|it| it.old.is_none() || it.new.is_none());
        let mut topics: Vec<_> = created_or_deleted
            .map(|partition| &partition.topic)
            .collect();
        topics.dedup();
        self.refresh_streams_layouts(context.image, &topics);
        let is_affected = |id: &GroupId| {
            let group = self.groups.get(id);
            group.is_some_and(|group| topics.iter().any(|topic| group.is_subscribed_to(topic)))
        };
        let affected: Vec<GroupId> = self
            .groups
            .iter()
            .map(|(id, _)| id)
            .filter(|id| is_affected(id))
            .cloned()
            .collect();
        let mut changes = Changes::new(&mut self.groups);
        if delta.deleted_topics {
            crate::offsets::park_or_restore_offsets(
                &mut changes,
                context.image,
                &delta.topics_removed,
            );
        }
        for (topic_id, topic) in &delta.topics_removed {
            crate::offsets::delete_topic_offsets(&mut changes, context.image, *topic_id, topic);
        }
        for group in affected {
            consumer::refresh_target(&mut changes, context, &group);
        }
        changes.into_decision(())
    }

    fn renew_session(&mut self, context: Context<'_>, group: &GroupId, member: &MemberId) {
        let member_timeout = self
            .groups
            .get(group)
            .and_then(|group| group.consumer.members.get(member)?.session_timeout_ms);
        let timing = self.settings.consumer_timing(context.image, group.as_str());
        let timeout = member_timeout.unwrap_or(timing.session_timeout_ms);
        self.timers.set(
            Timer::Session(group.clone(), member.clone()),
            context.now.plus_ms(timeout.into()),
        );
    }
}
