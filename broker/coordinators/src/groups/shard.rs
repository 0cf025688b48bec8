//! [`Shard`]: the groups and HTTP consumers of one partition, and the records that are waiting to be appended.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use trimaran_coordinator::{Context, Coordinator, Decision, EncodedRecord, GroupId, ShareGroups};
use trimaran_metadata::{ImageDelta, MetadataImage};
use trimaran_records::TransactionEnd;
use trimaran_types::{MonotonicTime, ProducerId, Timestamp};

use super::access::{EnforcedPolicy, ResolvedPattern};
use super::classic::Waiters;
use super::config::GroupsConfig;
use super::http_consumers::incidents::Incidents;
use super::http_consumers::{HttpConsumers, stored};
use super::metrics::GroupCounts;
use super::queues::{Queues, TaskQueue};
use super::transactional::EndCounters;
use crate::runtime::{
    CoordinatedState, CoordinationError, InternalTopicConfig, LogRecord, PendingWrite, ShardContext,
};

/// The configuration and counters that the shards of all partitions share.
#[derive(Debug, Clone)]
pub struct GroupsContext {
    /// The group configuration.
    pub config: GroupsConfig,
    /// This broker's group counters.
    pub counts: GroupCounts,
    pub(super) policy: EnforcedPolicy,
    pub(super) queue_tasks: Arc<TaskQueue>,
}

impl From<GroupsConfig> for GroupsContext {
    fn from(config: GroupsConfig) -> Self {
        Self {
            config,
            counts: GroupCounts::default(),
            policy: EnforcedPolicy::default(),
            queue_tasks: Arc::default(),
        }
    }
}

/// The groups of one partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct Shard {
    pub(super) groups: Coordinator,
    pub(super) consumers: HttpConsumers,
    pub(super) incidents: Incidents,
    pub(super) queues: Queues,
    pub(super) image: Arc<MetadataImage>,
    pub(super) now: MonotonicTime,
    pub(super) wall_time: Timestamp,
    pub(super) pending_writes: Vec<PendingWrite>,
    rebalances: u64,
    pub(super) waiters: Waiters,
    /// Counters of the transactions that have ended in this partition.
    pub(super) end_counters: EndCounters,
    counts: GroupCounts,
    pub(super) policy: EnforcedPolicy,
    pub(super) resolved_patterns: VecDeque<ResolvedPattern>,
}

impl CoordinatedState for Shard {
    type Shared = GroupsContext;

    const STATE_NAME: &'static str = "consumer groups";

    fn topic(shared: &GroupsContext) -> &InternalTopicConfig {
        &shared.config.topic
    }

    fn new(place: ShardContext<'_, Self>) -> Self {
        Self::empty(place.shared, place.image)
    }

    fn replay(&mut self, record: &LogRecord<'_>) {
        if let Some(key) = stored::Key::parse(record.key) {
            self.consumers.replay(key, record);
            return;
        }
        let replayed = match record.writer {
            None if ShareGroups::owns_key(record.key) => {
                self.queues.groups.replay(record.key, record.value)
            }
            None => self.groups.replay(record.key, record.value),
            Some(writer) => self
                .groups
                .replay_in_transaction(writer, record.key, record.value),
        };
        if let Err(skipped) = replayed {
            tracing::warn!(
                %skipped,
                "skipped an unreadable record of __consumer_offsets"
            );
        }
    }

    fn replay_marker(&mut self, producer: ProducerId, end: TransactionEnd) {
        self.groups.end_transaction(producer, end);
    }

    fn start(&mut self) {
        self.decide(|groups, context| groups.start(context));
        self.start_consumers();
        self.with_queues(|queues, context| {
            queues.groups.start(context);
            queues.apply_image(context, context.image);
        });
    }

    fn set_time(&mut self, now: MonotonicTime, wall_time: Timestamp) {
        self.now = now;
        self.wall_time = wall_time;
    }

    fn limit_expiry(&mut self, limit: Timestamp) {
        self.groups.limit_expiry(limit);
    }

    fn apply_image(&mut self, image: &Arc<MetadataImage>) {
        if Arc::ptr_eq(&self.image, image) {
            return;
        }
        let old = std::mem::replace(&mut self.image, Arc::clone(image));
        self.with_queues(|queues, context| queues.apply_image(context, &old));
        if self.groups.groups().next().is_none() {
            self.resolved_patterns.clear();
            return;
        }
        let delta = ImageDelta::between(&old, image);
        let mut partitions = delta.partitions.iter();
        let may_change_visibility = self.enforces_acls()
            && (!old.acls.is_same(&image.acls)
                || partitions.any(|it| it.old.is_none() || it.new.is_none()));
        if may_change_visibility {
            self.resolved_patterns.clear();
        }
        let writes_before = self.pending_writes.len();
        self.decide(|groups, context| groups.topics_changed(context, &delta));
        if self.pending_writes.len() > writes_before {
            self.reconcile_all();
        }
        if may_change_visibility {
            self.refresh_consumer_patterns();
        }
    }

    fn tick(&mut self) {
        while self
            .groups
            .next_deadline()
            .is_some_and(|deadline| deadline <= self.now)
        {
            let writes_before = self.pending_writes.len();
            self.decide(|groups, context| groups.tick(context));
            if self.pending_writes.len() > writes_before {
                self.reconcile_all();
            }
        }
        self.expire_consumers();
        self.write_deferred_checkpoints();
        self.finish_queue_round();
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let deadlines = [
            self.groups.next_deadline(),
            self.consumers.next_deadline(),
            self.queues.next_deadline(self.now),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn take_pending_writes(&mut self) -> Vec<PendingWrite> {
        std::mem::take(&mut self.pending_writes)
    }

    fn has_pending_responses(&self) -> bool {
        self.waiters.has_completions() || self.queues.has_pending_responses()
    }

    fn on_round_finished(
        &mut self,
        outcome: &Result<(), CoordinationError>,
        write_duration: Option<Duration>,
    ) {
        if outcome.is_ok() {
            let rebalances = std::mem::take(&mut self.rebalances);
            self.counts.add_rebalances(rebalances);
            if let Some(duration) = write_duration {
                self.counts.observe_commit(duration);
            }
        }
        for (waiter, result) in self.waiters.take_completions() {
            // Sending fails only if the client has disconnected.
            let _ = waiter.send(outcome.clone().and(result));
        }
        self.consumers.restart_idle_timers(self.now);
        self.with_queues(|queues, context| queues.send_responses(context, outcome));
    }
}

impl Shard {
    pub(super) fn empty(shared: &GroupsContext, image: Arc<MetadataImage>) -> Self {
        let GroupsContext {
            config,
            counts,
            policy,
            queue_tasks,
        } = shared;
        Self {
            groups: Coordinator::new(config.groups.clone()),
            consumers: HttpConsumers::default(),
            incidents: Incidents::default(),
            queues: Queues::new(ShareGroups::new(&config.groups), Arc::clone(queue_tasks)),
            image,
            now: MonotonicTime(0),
            wall_time: Timestamp(0),
            pending_writes: Vec::new(),
            rebalances: 0,
            waiters: Waiters::default(),
            end_counters: EndCounters::default(),
            counts: counts.clone(),
            policy: Arc::clone(policy),
            resolved_patterns: VecDeque::new(),
        }
    }

    /// Runs a coordinator operation, queues its records and returns its reply.
    pub(super) fn decide<T>(
        &mut self,
        decide: impl FnOnce(&mut Coordinator, Context<'_>) -> Decision<T>,
    ) -> T {
        let result = self.try_decide(|groups, context| {
            Ok::<_, std::convert::Infallible>(decide(groups, context))
        });
        match result {
            Ok(reply) => reply,
            Err(never) => match never {},
        }
    }

    /// Runs a fallible coordinator operation, queues its records and returns its reply.
    pub(super) fn try_decide<T, E>(
        &mut self,
        decide: impl FnOnce(&mut Coordinator, Context<'_>) -> Result<Decision<T>, E>,
    ) -> Result<T, E> {
        let context = Context {
            now: self.now,
            wall_time: self.wall_time,
            image: &self.image,
        };
        let decision = decide(&mut self.groups, context)?;
        self.write(decision.records);
        self.waiters.add_completions(decision.completions);
        self.rebalances += decision.rebalances;
        Ok(decision.reply)
    }

    /// Returns the context for a coordinator operation at the current time.
    pub(super) const fn context<'a>(&self, image: &'a MetadataImage) -> Context<'a> {
        Context {
            now: self.now,
            wall_time: self.wall_time,
            image,
        }
    }

    pub(super) fn write(&mut self, records: Vec<EncodedRecord>) {
        if !records.is_empty() {
            self.pending_writes.push(PendingWrite::Records(records));
        }
    }

    /// Reconciles the HTTP consumers of every group, because their assignments may have changed.
    fn reconcile_all(&mut self) {
        let groups: Vec<GroupId> = self.consumers.groups().cloned().collect();
        for group in groups {
            self.reconcile_http_consumers(&group);
        }
    }
}
