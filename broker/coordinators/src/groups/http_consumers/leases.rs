//! The members of `/v1/groups`, which hold their records under a lease (ADR 0077).
//!
//! Such a member is an HTTP consumer with manual commits, whose idle timeout is the lease. Each request creates or
//! updates it, and the client keeps only a [`Receipt`].
//!
//! A member without a name belongs to a *worker*: a chain of requests of which each has the previous receipt. While it
//! has no records and no request, it is *vacant*, and the next worker takes it over without a rebalance.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_coordinator::{
    CommittedOffset, Committer, DeliveryId, GroupId, OffsetCommit, OffsetRange, OffsetToCommit,
    OffsetsByPartition, ReadAttempt, ReadKind, Subscription,
};
use trimaran_types::{
    LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition, TopicName, TopicPartition,
};

use super::consumer::{ConsumerSubscription, HttpConsumer};
use super::requests::ConsumerAction;
use super::{ConsumerName, ConsumerSettings, OffsetReset, ReadPlan};
use crate::groups::ClientIdentity;
use crate::groups::inspection::ensure_none_rejected;
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// What a consumer has in addition if it is a member under a lease.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lease {
    /// The worker that uses the member, unless the client has named the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) worker: Option<u64>,
    /// The topic that the member has read, which a new one of the same name does not replace unnoticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topic_id: Option<TopicId>,
    /// The positions before and after the latest read, which spare the next one a query to each leader.
    #[serde(skip)]
    pub(super) checked: BTreeMap<(TopicIdPartition, Offset), Epochs>,
}

impl Lease {
    pub(super) fn without_cache(&self) -> Self {
        Self {
            worker: self.worker,
            topic_id: self.topic_id,
            checked: BTreeMap::new(),
        }
    }
}

/// What shows whether the records before an offset are still those that the group has read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Epochs {
    /// The leader epoch of the preceding record.
    pub record: Option<LeaderEpoch>,
    /// The latest leader whose log is known to have that record.
    pub leader: Option<LeaderEpoch>,
}

/// The content of a receipt. It grants no access, so it needs no signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    pub name: ConsumerName,
    /// The worker, unless the client has named the member.
    pub worker: Option<u64>,
    pub delivery: DeliveryId,
    pub topic_id: TopicId,
    /// Whether the ranges are gaps in the logs instead of records.
    pub is_gap: bool,
    pub ranges: Vec<ReceiptRange>,
}

/// A move of the group's offset in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiptRange {
    pub partition: PartitionIndex,
    pub first: Offset,
    pub end: Offset,
    /// The leader epoch of the record before `end` or, in a gap, of the one before `first`.
    pub record_epoch: Option<LeaderEpoch>,
}

impl Receipt {
    fn ranges_by_id(&self) -> impl Iterator<Item = (TopicIdPartition, &ReceiptRange)> {
        let id = |partition| TopicIdPartition {
            topic_id: self.topic_id,
            partition,
        };
        self.ranges
            .iter()
            .map(move |range| (id(range.partition), range))
    }

    /// Returns whether these are the offsets after its records.
    pub(super) fn ends_at(&self, offsets: &OffsetsByPartition) -> bool {
        self.ranges_by_id()
            .map(|(id, range)| (id, range.end))
            .collect::<OffsetsByPartition>()
            == *offsets
    }

    /// Returns the leader epoch of its last record in a partition.
    pub(super) fn record_epoch(&self, partition: PartitionIndex) -> Option<LeaderEpoch> {
        self.ranges
            .iter()
            .find(|range| range.partition == partition)?
            .record_epoch
    }
}

/// What a member reads next.
#[derive(Debug)]
pub struct LeasePlan {
    pub name: ConsumerName,
    pub read: ReadPlan,
    /// The epochs of the positions in `read`, where any are known.
    pub epochs: BTreeMap<TopicIdPartition, Epochs>,
    /// The topic that the member has read so far.
    pub topic_id: Option<TopicId>,
}

/// Who receives records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recipient {
    /// The member of this name.
    Named(String),
    /// Any member that no other worker uses.
    Worker(u64),
}

/// Acknowledges a receipt, joins the group or updates the member, and plans its read.
#[derive(Debug)]
pub struct StartLease {
    pub group: GroupId,
    pub caller: ClientIdentity,
    pub recipient: Recipient,
    pub topic: TopicName,
    pub topic_id: TopicId,
    pub acknowledged: Option<Receipt>,
    pub lease_ms: u32,
    pub delivery: DeliveryId,
}

impl Request<Shard> for StartLease {
    type Response = LeasePlan;

    fn apply(self, shard: &mut Shard) -> Result<LeasePlan, CoordinationError> {
        shard.reject_share_group(&self.group)?;
        if let Some(receipt) = &self.acknowledged {
            shard.acknowledge_receipt(receipt, &self.caller)?;
        }
        let name = shard.select_member(&self);
        shard.join_under_lease(&name, &self)?;
        shard.follow_commits(&name);
        let read = shard.start_read(&name, read_attempt(self.delivery))?;
        let plan = shard.add_epochs(&name, read);
        shard.after_lease_change(&name);
        shard.checkpoint_if_due(&name);
        Ok(plan)
    }
}

const fn read_attempt(id: DeliveryId) -> ReadAttempt {
    ReadAttempt {
        id,
        kind: ReadKind::Token(DeliveryId::START),
    }
}

/// Plans a read again, after the member's partitions or positions have changed.
#[derive(Debug)]
pub struct ContinueLease(pub DeliveryId);

impl ConsumerAction for ContinueLease {
    type Response = LeasePlan;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> Result<LeasePlan, CoordinationError> {
        // With a committed start, the group notices the deletion of records that it has never finished.
        shard.commit_restarts(name);
        let read = shard.plan_read(name, read_attempt(self.0))?;
        Ok(shard.add_epochs(name, read))
    }
}

/// Starts the lease of a response. It returns `false` if the positions have moved, and the response must not be sent.
#[derive(Debug)]
pub struct GrantLease {
    pub delivery: DeliveryId,
    /// The offsets that the read has passed.
    pub ranges: BTreeMap<TopicIdPartition, OffsetRange>,
    pub has_records: bool,
    /// The positions before and after the read.
    pub checked: BTreeMap<(TopicIdPartition, Offset), Epochs>,
    /// Keeps the member from being vacant until this action runs.
    pub changes: watch::Receiver<u64>,
}

impl ConsumerAction for GrantLease {
    type Response = bool;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> Result<bool, CoordinationError> {
        drop(self.changes);
        if let Some(lease) = &mut shard.touch_consumer(name)?.lease {
            lease.checked = self.checked;
        }
        shard.adopt_offsets(name);
        let consumer = shard.touch_consumer(name)?;
        let mut is_granted = true;
        if self.has_records {
            consumer.end_turns(&self.ranges);
            is_granted = consumer
                .progress
                .deliver(read_attempt(self.delivery), self.delivery, self.ranges)?
                .is_some();
        } else if !self.ranges.is_empty() {
            consumer.progress.skip(&self.ranges);
            shard.commit_restarts(name);
        }
        shard.after_lease_change(name);
        Ok(is_granted)
    }
}

/// What a worker does with its receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseChange {
    /// Commits its records.
    Acknowledge,
    /// Starts the lease again, by default with its previous duration.
    Extend { lease_ms: Option<u32> },
    /// Gives its records back.
    Release { leaves: bool },
}

/// Applies a change to the lease of a receipt.
#[derive(Debug)]
pub struct ChangeLease {
    pub caller: ClientIdentity,
    pub receipt: Receipt,
    pub change: LeaseChange,
}

impl Request<Shard> for ChangeLease {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        let Self {
            caller,
            receipt,
            change,
        } = &self;
        shard.reject_share_group(&receipt.name.group)?;
        match *change {
            LeaseChange::Acknowledge => shard.acknowledge_receipt(receipt, caller),
            _ if !shard.admit_caller(&receipt.name, caller) => Err(CoordinationError::NotOwner),
            LeaseChange::Extend { lease_ms } => shard.extend_lease(receipt, lease_ms),
            LeaseChange::Release { leaves } => {
                shard.release_lease(receipt, leaves);
                Ok(())
            }
        }
    }
}

impl Shard {
    /// Returns the member of a request, which may not exist yet.
    fn select_member(&self, request: &StartLease) -> ConsumerName {
        let name = |instance: String| ConsumerName {
            group: request.group.clone(),
            instance,
        };
        let worker = match &request.recipient {
            Recipient::Named(instance) => return name(instance.clone()),
            Recipient::Worker(worker) => *worker,
        };
        let members = self
            .consumers
            .by_group
            .get(&request.group)
            .into_iter()
            .flatten();
        let own = members.filter(|(_, member)| member.owner.principal == request.caller.principal);
        let is_in_use = |member: &HttpConsumer| {
            member
                .lease
                .as_ref()
                .is_some_and(|lease| lease.worker == Some(worker))
        };
        let subscription = ConsumerSubscription::Topics(subscription_to(&request.topic));
        let usable = own.filter(|(_, member)| {
            is_in_use(member) || (member.is_vacant() && member.subscription == subscription)
        });
        // Preferring the most recently used member lets the surplus ones expire.
        match usable.max_by_key(|(_, member)| (is_in_use(member), member.used_at)) {
            Some((instance, _)) => name(instance.clone()),
            None => name(format!("worker-{:016x}", request.delivery.0)),
        }
    }

    /// Creates the member, or gives it the settings of the request.
    fn join_under_lease(
        &mut self,
        name: &ConsumerName,
        request: &StartLease,
    ) -> Result<(), CoordinationError> {
        let is_new = !self.has_consumer(name);
        if is_new {
            if let Some(count) = self.consumers.count_if_full(name) {
                return Err(CoordinationError::TooManyInstances { count });
            }
            let mut member =
                HttpConsumer::new(settings(request.lease_ms), request.caller.clone(), self.now);
            member.lease = Some(Lease::default());
            self.consumers.insert(name, member);
        }
        if !self.admit_caller(name, &request.caller) {
            return Err(CoordinationError::NotOwner);
        }
        let member = self.touch_consumer(name)?;
        let subscription = subscription_to(&request.topic);
        let changes_topic =
            member.subscription != ConsumerSubscription::Topics(subscription.clone());
        let is_busy = member.progress.has_unfinished_records() || !member.changes.is_closed();
        let Some(lease) = &mut member.lease else {
            return Err(CoordinationError::OtherConsumerApi);
        };
        if changes_topic && is_busy && !is_new {
            return Err(CoordinationError::ReadsOtherTopic);
        }
        let worker = match request.recipient {
            Recipient::Named(_) => None,
            Recipient::Worker(worker) => Some(worker),
        };
        if std::mem::replace(&mut lease.worker, worker) != worker || changes_topic {
            lease.topic_id = Some(request.topic_id);
        }
        if changes_topic && let Err(error) = self.subscribe(name, subscription) {
            if is_new {
                self.consumers.remove(name);
            }
            return Err(error);
        }
        self.set_lease_duration(name, request.lease_ms)
    }

    fn set_lease_duration(
        &mut self,
        name: &ConsumerName,
        lease_ms: u32,
    ) -> Result<(), CoordinationError> {
        let timeout_ms = &mut self.touch_consumer(name)?.settings.instance_timeout_ms;
        if std::mem::replace(timeout_ms, lease_ms.into()) != u64::from(lease_ms) {
            // The session must outlast the new lease.
            self.send_heartbeat(name)?;
            self.checkpoint(name);
        }
        Ok(())
    }

    fn add_epochs(&self, name: &ConsumerName, read: ReadPlan) -> LeasePlan {
        let committed: BTreeMap<_, _> = self.offsets_by_id(&name.group).collect();
        let lease = self
            .consumers
            .get(name)
            .and_then(|member| member.lease.as_ref());
        let epochs = read.positions.iter().filter_map(|position| {
            let offset = position.next_offset?;
            let commit = committed
                .get(&position.id)
                .filter(|commit| commit.next_offset == offset);
            let record = commit.and_then(|commit| record_epoch(commit));
            let checked = lease?.checked.get(&(position.id, offset));
            let checked = checked.filter(|epochs| record.is_none() || epochs.record == record);
            // The leader that wrote a record has it.
            Some((
                position.id,
                checked.copied().unwrap_or(Epochs {
                    record,
                    leader: record,
                }),
            ))
        });
        LeasePlan {
            name: name.clone(),
            epochs: epochs.collect(),
            topic_id: lease.and_then(|lease| lease.topic_id),
            read,
        }
    }

    /// Commits the records of a receipt. It also succeeds if the group has already passed them, as after a retry.
    fn acknowledge_receipt(
        &mut self,
        receipt: &Receipt,
        caller: &ClientIdentity,
    ) -> Result<(), CoordinationError> {
        let name = &receipt.name;
        if receipt.is_gap {
            return self.accept_gaps(receipt, caller);
        }
        if receipt.ranges.is_empty() {
            return Ok(());
        }
        let committed: BTreeMap<_, _> = self.offsets_by_id(&name.group).collect();
        let is_passed = |(id, range): (TopicIdPartition, &ReceiptRange)| {
            committed
                .get(&id)
                .is_some_and(|commit| commit.next_offset >= range.end)
        };
        if receipt.ranges_by_id().all(is_passed) {
            return Ok(());
        }
        if !self.admit_caller(name, caller) {
            return Err(CoordinationError::NotOwner);
        }
        let pending = self.partitions_in_transactions(&name.group);
        if receipt.ranges_by_id().any(|(id, _)| pending.contains(&id)) {
            return Err(CoordinationError::PendingOffsets);
        }
        self.require_lease(receipt)?;
        let ends = receipt
            .ranges_by_id()
            .map(|(id, range)| (id, range.end, range.record_epoch));
        self.commit_under_lease(name, &ends.collect::<Vec<_>>())?;
        self.after_lease_change(name);
        self.finish_hand_over_if_due(name);
        self.checkpoint_if_due(name);
        Ok(())
    }

    /// Restarts the lease of a receipt that has records, or fails if it has ended.
    fn require_lease(&mut self, receipt: &Receipt) -> Result<(), CoordinationError> {
        let is_leased = |member: &HttpConsumer| {
            let offsets = member.progress.leased_offsets(receipt.delivery);
            member.lease.is_some() && offsets.is_some_and(|offsets| receipt.ends_at(&offsets))
        };
        // Only a current lease keeps a member alive, and the heartbeat that this may send can still end the lease.
        let is_current = self.consumers.get(&receipt.name).is_some_and(is_leased)
            && is_leased(self.touch_consumer(&receipt.name)?);
        is_current
            .then_some(())
            .ok_or(CoordinationError::LeaseEnded)
    }

    /// Moves the group past the gaps of a receipt, in the partitions where it still stands before them.
    fn accept_gaps(
        &mut self,
        receipt: &Receipt,
        caller: &ClientIdentity,
    ) -> Result<(), CoordinationError> {
        let group = &receipt.name.group;
        if receipt.ranges.is_empty() {
            self.accept_recreation(receipt);
        }
        let committed = self.committed_by_id(group);
        for (id, gap) in receipt.ranges_by_id() {
            let is_before_gap = committed.get(&id).is_none_or(|commit| {
                commit.next_offset == gap.first
                    && record_epoch(commit).is_none_or(|epoch| Some(epoch) == gap.record_epoch)
            });
            if !is_before_gap {
                continue;
            }
            let mut members = self.consumers.by_group.get(group).into_iter().flatten();
            let holder =
                members.find(|(_, member)| member.lease.is_some() && member.progress.holds(id));
            let Some(instance) = holder.map(|(instance, _)| instance.clone()) else {
                self.commit_without_member(group, id, gap.end)?;
                self.incidents
                    .count_skip(group, &(gap.first..gap.end), self.now);
                continue;
            };
            let name = ConsumerName {
                group: group.clone(),
                instance,
            };
            if !self.admit_caller(&name, caller) {
                return Err(CoordinationError::NotOwner);
            }
            self.commit_under_lease(&name, &[(id, gap.end, None)])?;
            self.incidents
                .count_skip(group, &(gap.first..gap.end), self.now);
            if let Some(member) = self.consumers.get_mut(&name) {
                member.progress.seek(id, gap.end);
                member
                    .lease
                    .iter_mut()
                    .for_each(|lease| lease.checked.clear());
            }
            self.after_lease_change(&name);
            self.checkpoint(&name);
        }
        Ok(())
    }

    /// Lets the member of a receipt continue in the new topic that the receipt names.
    fn accept_recreation(&mut self, receipt: &Receipt) {
        if let Some(lease) = self
            .consumers
            .get_mut(&receipt.name)
            .and_then(|member| member.lease.as_mut())
        {
            lease.topic_id = Some(receipt.topic_id);
            self.checkpoint(&receipt.name);
        }
    }

    fn commit_without_member(
        &mut self,
        group: &GroupId,
        id: TopicIdPartition,
        offset: Offset,
    ) -> Result<(), CoordinationError> {
        let offsets = vec![self.leased_commit(id, offset, None)?];
        let commit = OffsetCommit {
            group: group.clone(),
            committer: Committer::Standalone,
            offsets,
        };
        // The group rejects it if a member of another kind has the partition.
        let rejected = self.try_decide(|groups, context| groups.commit(context, &commit));
        ensure_none_rejected(rejected.map_err(|_| CoordinationError::LeaseEnded)?)
    }

    fn extend_lease(
        &mut self,
        receipt: &Receipt,
        lease_ms: Option<u32>,
    ) -> Result<(), CoordinationError> {
        let name = &receipt.name;
        if !receipt.is_gap && !receipt.ranges.is_empty() {
            self.require_lease(receipt)?;
        } else if self.is_used_by(receipt) {
            self.touch_consumer(name)?;
        } else {
            return Ok(());
        }
        if let Some(lease_ms) = lease_ms {
            self.set_lease_duration(name, lease_ms)?;
        }
        self.after_lease_change(name);
        Ok(())
    }

    /// Returns whether the member of a receipt exists, and no other worker has taken it over.
    fn is_used_by(&self, receipt: &Receipt) -> bool {
        let lease = self
            .consumers
            .get(&receipt.name)
            .and_then(|member| member.lease.as_ref());
        lease.is_some_and(|lease| lease.worker == receipt.worker)
    }

    fn release_lease(&mut self, receipt: &Receipt, leaves: bool) {
        let name = &receipt.name;
        let is_used = self.is_used_by(receipt);
        let Some(member) = self.consumers.get_mut(name).filter(|_| is_used) else {
            return;
        };
        member.progress.release(receipt.delivery);
        // A later process of the same name may have records by now.
        if leaves && !member.progress.has_unfinished_records() {
            return self.remove_consumer(name);
        }
        member.used_at = self.now;
        self.after_lease_change(name);
        self.finish_hand_over_if_due(name);
        self.checkpoint_if_due(name);
    }

    /// Moves a member past the offsets that another client has committed in its partitions, as a Kafka consumer
    /// can shortly after it has lost one. The member could otherwise never acknowledge the records before them.
    pub(super) fn follow_commits(&mut self, name: &ConsumerName) {
        let Some(member) = self
            .consumers
            .get(name)
            .filter(|member| member.lease.is_some())
        else {
            return;
        };
        let passed: Vec<_> = self
            .offsets_by_id(&name.group)
            .map(|(id, commit)| (id, commit.next_offset))
            .filter(|(id, offset)| member.progress.restarts_before(*id, *offset))
            .collect();
        if let Some(member) = self.consumers.get_mut(name).filter(|_| !passed.is_empty()) {
            for (id, offset) in passed {
                member.progress.record_transaction(id, offset);
            }
            member.notify_changed();
        }
    }

    /// Commits the positions that have moved without a delivery. The next plan repeats a commit that fails.
    fn commit_restarts(&mut self, name: &ConsumerName) {
        let Some(member) = self.consumers.get(name) else {
            return;
        };
        let mut moved = member.progress.uncommitted_restarts();
        if moved.is_empty() {
            return;
        }
        // A later commit would take precedence over that of the transaction.
        let pending = self.partitions_in_transactions(&name.group);
        moved.retain(|id, _| !pending.contains(id));
        let record_epoch = |key| member.lease.as_ref()?.checked.get(&key)?.record;
        let offsets: Vec<_> = moved
            .into_iter()
            .map(|(id, offset)| (id, offset, record_epoch((id, offset))))
            .collect();
        if let Err(error) = self.commit_under_lease(name, &offsets) {
            tracing::debug!(%error, ?name, "cannot commit the start of a member");
        }
    }

    /// Commits again the offsets that a seek or another kind of client has left without protection against expiry
    /// and replaced records. The next read repeats a commit that fails.
    fn adopt_offsets(&mut self, name: &ConsumerName) {
        let Some((member, lease)) = self
            .consumers
            .get(name)
            .and_then(|member| Some((member, member.lease.as_ref()?)))
        else {
            return;
        };
        let mut unprotected: Vec<_> = (self.offsets_by_id(&name.group))
            .filter(|(id, commit)| record_epoch(commit).is_none() && member.progress.holds(*id))
            .filter_map(|(id, commit)| {
                let epoch = lease.checked.get(&(id, commit.next_offset))?.record;
                (epoch.is_some() || !commit.is_native()).then_some((id, commit.next_offset, epoch))
            })
            .collect();
        if unprotected.is_empty() {
            return;
        }
        let pending = self.partitions_in_transactions(&name.group);
        unprotected.retain(|(id, ..)| !pending.contains(id));
        let offsets = unprotected
            .into_iter()
            .filter_map(|(id, offset, epoch)| self.leased_commit(id, offset, epoch).ok());
        if let Err(error) = self.commit_offsets(name, offsets.collect()) {
            tracing::debug!(%error, ?name, "cannot commit the offsets of another client again");
        }
    }

    fn commit_under_lease(
        &mut self,
        name: &ConsumerName,
        ends: &[(TopicIdPartition, Offset, Option<LeaderEpoch>)],
    ) -> Result<(), CoordinationError> {
        let offsets = ends
            .iter()
            .map(|(id, offset, epoch)| self.leased_commit(*id, *offset, *epoch));
        self.commit_offsets(name, offsets.collect::<Result<_, _>>()?)?;
        if let Some(member) = self.consumers.get_mut(name).filter(|_| !ends.is_empty()) {
            for (id, offset, _) in ends {
                member.progress.record_transaction(*id, *offset);
            }
            member.notify_changed();
        }
        Ok(())
    }

    fn leased_commit(
        &self,
        id: TopicIdPartition,
        next_offset: Offset,
        record_epoch: Option<LeaderEpoch>,
    ) -> Result<(TopicPartition, OffsetToCommit), CoordinationError> {
        let partition = self
            .resolve_partition(id)
            .ok_or(CoordinationError::LeaseEnded)?;
        let offset = OffsetToCommit {
            next_offset,
            leader_epoch: record_epoch.map(|epoch| epoch.0),
            metadata: CommittedOffset::LEASE_METADATA.to_owned(),
        };
        Ok((partition, offset))
    }

    /// Forgets a member's ended leases, and schedules its expiry, which may have come closer.
    pub(super) fn after_lease_change(&mut self, name: &ConsumerName) {
        if let Some(member) = self
            .consumers
            .get_mut(name)
            .filter(|member| member.lease.is_some())
        {
            member.progress.forget_ended_leases();
            let expires_at = member.expires_at();
            self.consumers.next_expiry = super::earlier(self.consumers.next_expiry, expires_at);
        }
    }

    /// Removes the vacant members of a group, so that they do not prevent a seek or its deletion.
    pub(in crate::groups) fn remove_vacant_members(&mut self, group: &GroupId) {
        let members = self.consumers.by_group.get(group).into_iter().flatten();
        let vacant: Vec<_> = members
            .filter(|(_, member)| member.is_vacant())
            .map(|(instance, _)| instance.clone())
            .collect();
        for instance in vacant {
            self.remove_consumer(&ConsumerName {
                group: group.clone(),
                instance,
            });
        }
    }
}

/// Returns the leader epoch of the record before an offset. Some Kafka clients commit the current leader's instead.
fn record_epoch(commit: &CommittedOffset) -> Option<LeaderEpoch> {
    commit
        .leader_epoch
        .filter(|_| commit.is_native())
        .map(LeaderEpoch)
}

fn subscription_to(topic: &TopicName) -> Subscription {
    Subscription {
        names: BTreeSet::from([topic.clone()]),
        pattern: None,
    }
}

fn settings(lease_ms: u32) -> ConsumerSettings {
    ConsumerSettings {
        format: EmbeddedFormat::Json,
        key_format: None,
        poll_records_max: None,
        hand_over_timeout_ms: None,
        reset: OffsetReset::Earliest,
        auto_commit: false,
        fetch_min_bytes: None,
        request_timeout_ms: None,
        instance_timeout_ms: lease_ms.into(),
        isolation: Isolation::ReadCommitted,
    }
}
