//! The operations of `/v1/groups` that a worker sends: it receives records under a lease, and ends or extends that.
//!
//! The coordinator decides where the member reads. A [`Follower`] reads from there, so a group gets the same
//! records and the same gaps as a cursor.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};
use trimaran_api::rest::native::FieldFormat;
use trimaran_broker_coordinators::groups::http_consumers::leases::{
    ChangeLease, ContinueLease, Epochs, GrantLease, LeaseChange, LeasePlan, Receipt, ReceiptRange,
    Recipient, StartLease,
};
use trimaran_broker_coordinators::groups::{CoordinationError, CoordinatorHandle};
use trimaran_coordinator::OffsetRange;
use trimaran_metadata::{MetadataVersion, TopicImage};
use trimaran_rest_body::native::Position;
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::access::require_read;
use super::poll::START_RETRY_INTERVAL;
use super::receipt_text::{decode_receipt, encode_receipt};
use super::{ConsumerName, ConsumerOps, DeliveryId, GroupId, LocalConsumer, MemberId};
use crate::forwarding::GroupOperation;
use crate::groups::caller_identity;
use crate::records::follow::{BatchLimits, FollowedBatch, Follower, Gap, View, gap_error_with};
use crate::security::Access;
use crate::{OpError, OpResult, Reason, RequestContext};

/// A worker's request for its next records.
#[derive(Debug)]
pub struct ReceiveInGroup {
    pub group: GroupId,
    /// The receipt whose records are committed first.
    pub acknowledge: Option<String>,
    /// The member's name, if the client chooses it.
    pub member: Option<String>,
    pub options: ReceiveOptions,
}

/// The settings of one request for records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReceiveOptions {
    pub topic: TopicName,
    pub records_max: usize,
    /// A soft limit on the size of the records.
    pub bytes_max: usize,
    pub wait_ms: u32,
    pub lease_ms: u32,
    /// The preferred formats of keys and of values.
    pub key_format: Option<FieldFormat>,
    pub format: Option<FieldFormat>,
}

/// The records that a member holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct LeasedLines {
    /// One JSON object and a line feed for each record.
    pub lines: Bytes,
    pub receipt: String,
    /// The member's partitions that have no reachable leader.
    pub unavailable_partitions: Vec<PartitionIndex>,
}

impl ConsumerOps {
    /// Acknowledges a worker's previous records, and leases its next ones. It joins the group if necessary, and
    /// needs Read on the group and on the topic.
    ///
    /// # Errors
    /// Fails if the lease of the receipt has ended, the topic is unknown, or the group has reached a gap.
    pub fn receive_in_group<'a>(
        &'a self,
        context: &'a RequestContext,
        request: ReceiveInGroup,
    ) -> BoxFuture<'a, OpResult<LeasedLines>> {
        Box::pin(async move {
            let ReceiveInGroup {
                group,
                acknowledge,
                member,
                options,
            } = request;
            self.require_leases(context, &group)?;
            let acknowledged = acknowledge
                .map(|text| decode_receipt(&text, Some(&group)))
                .transpose()?;
            let recipient = match (member, &acknowledged) {
                (Some(name), _) => Recipient::Named(name),
                (
                    None,
                    Some(Receipt {
                        worker: None, name, ..
                    }),
                ) => Recipient::Named(name.instance.clone()),
                (
                    None,
                    Some(Receipt {
                        worker: Some(worker),
                        ..
                    }),
                ) => Recipient::Worker(*worker),
                (None, None) => Recipient::Worker(rand::random()),
            };
            if let Recipient::Named(name) = &recipient {
                MemberId::new(name).map_err(|cause| {
                    OpError::new(
                        KafkaError::InvalidRequest,
                        format!("invalid `member`: {cause}"),
                    )
                })?;
            }
            let mut operation = ReceiveLeased {
                group,
                recipient,
                acknowledged,
                options,
            };
            if !context.connection.has_closed() {
                let waiting =
                    Box::pin(self.forwarder.run_at_coordinator(self, context, &operation));
                if let Some(result) = context.connection.while_open(waiting).await {
                    return result;
                }
            }
            // The client has given up, or has only closed its write half.
            operation.options.wait_ms = 0;
            Box::pin(self.forwarder.run_at_coordinator(self, context, &operation)).await
        })
    }

    /// Acknowledges, extends or releases the records of a receipt. It needs Read on the group and on their topic.
    ///
    /// # Errors
    /// Fails if the receipt is invalid or, except for a release, its lease has ended.
    pub async fn change_lease(
        &self,
        context: &RequestContext,
        group: &GroupId,
        receipt: &str,
        change: LeaseChange,
    ) -> OpResult<()> {
        self.require_leases(context, group)?;
        let operation = ChangeLeased {
            receipt: decode_receipt(receipt, Some(group))?,
            change,
        };
        Box::pin(self.forwarder.run_at_coordinator(self, context, &operation)).await
    }

    fn require_leases(&self, context: &RequestContext, group: &GroupId) -> OpResult<()> {
        require_read(&self.authorizer.access(context), group, [])?;
        self.metadata
            .require_version(MetadataVersion::V12, "reading in a group under /v1")
    }

    /// Checks Read on the topic of a receipt. Returns whether that topic exists.
    fn require_read_of_receipt(
        &self,
        context: &RequestContext,
        receipt: &Receipt,
    ) -> OpResult<bool> {
        let topic = self.metadata.with_image(|image| {
            image
                .topics
                .get(receipt.topic_id)
                .map(|topic| topic.name.clone())
        });
        require_read(
            &self.authorizer.access(context),
            &receipt.name.group,
            &topic,
        )?;
        Ok(topic.is_some())
    }

    /// Converts a coordinator's error, and audits the use of another user's member.
    async fn lease_error(
        &self,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
        names: &[ConsumerName],
        error: CoordinationError,
    ) -> OpError {
        for name in names
            .iter()
            .filter(|_| error == CoordinationError::NotOwner)
        {
            // The result adds nothing to `error`.
            let _ = LocalConsumer::new(self, context, coordinator, name)
                .require_owner()
                .await;
        }
        error.into()
    }
}

/// The forwarded form of [`ConsumerOps::change_lease`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ChangeLeased {
    receipt: Receipt,
    change: LeaseChange,
}

impl GroupOperation for ChangeLeased {
    const NAME: &'static str = "change-lease";
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.receipt.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, self.group(), [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        ops.require_read_of_receipt(context, &self.receipt)?;
        let request = ChangeLease {
            caller: caller_identity(context),
            receipt: self.receipt.clone(),
            change: self.change,
        };
        match coordinator.send(request).await {
            Ok(()) => Ok(()),
            Err(error) => Err(ops
                .lease_error(
                    context,
                    coordinator,
                    std::slice::from_ref(&self.receipt.name),
                    error,
                )
                .await),
        }
    }
}

/// The forwarded form of [`ConsumerOps::receive_in_group`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ReceiveLeased {
    group: GroupId,
    recipient: Recipient,
    acknowledged: Option<Receipt>,
    options: ReceiveOptions,
}

impl GroupOperation for ReceiveLeased {
    const NAME: &'static str = "receive-leased";
    type Subject = ConsumerOps;
    type Output = LeasedLines;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group, [&self.options.topic])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<LeasedLines> {
        let name = &self.options.topic;
        let mut topic = ops.topics.resolve_topic(name).await?;
        let mut is_recreated = false;
        if let Some(receipt) = &self.acknowledged
            && !ops.require_read_of_receipt(context, receipt)?
        {
            // The receipt may come from a coordinator with newer metadata.
            ops.topics.catch_up_on_name(name).await?;
            topic = ops.topics.resolve_topic(name).await?;
            is_recreated = !ops.require_read_of_receipt(context, receipt)?;
        }
        let attempt = ReceiveAttempt {
            ops,
            context,
            coordinator,
            request: self,
            topic: topic.topic(),
            delivery: DeliveryId(rand::random()),
            deadline: Instant::now() + Duration::from_millis(self.options.wait_ms.into()),
        };
        match &self.acknowledged {
            Some(receipt) if is_recreated => Err(attempt.gap_error(&receipt.name, Vec::new())),
            _ => Box::pin(attempt.run()).await,
        }
    }
}

/// One attempt at a [`ReceiveLeased`], on the coordinator's broker.
struct ReceiveAttempt<'a> {
    ops: &'a ConsumerOps,
    context: &'a RequestContext,
    coordinator: &'a CoordinatorHandle,
    request: &'a ReceiveLeased,
    topic: &'a TopicImage,
    delivery: DeliveryId,
    deadline: Instant,
}

/// What a member has read, and its positions before and after that.
#[derive(Default)]
struct MemberRead {
    batch: FollowedBatch,
    moves: Vec<(Position, Position)>,
    unavailable_partitions: Vec<PartitionIndex>,
}

impl ReceiveAttempt<'_> {
    async fn run(&self) -> OpResult<LeasedLines> {
        let mut plan = self.start(self.request.acknowledged.clone()).await?;
        loop {
            let name = plan.name.clone();
            if plan
                .topic_id
                .is_some_and(|read| read != self.topic.topic_id)
            {
                return Err(self.gap_error(&name, Vec::new()));
            }
            let member = LocalConsumer::new(self.ops, self.context, self.coordinator, &name);
            let next = match self.deliver(member, plan).await {
                Ok(Some(leased)) => return Ok(leased),
                Ok(None) => member
                    .send(ContinueLease(self.delivery))
                    .await
                    .map_err(OpError::from),
                Err(error) => Err(error),
            };
            plan = match next {
                // The member has expired or was removed meanwhile.
                Err(error) if error.reason == Some(Reason::UnknownConsumer) => {
                    self.start(None).await?
                }
                next => next?,
            };
        }
    }

    async fn start(&self, acknowledged: Option<Receipt>) -> OpResult<LeasePlan> {
        let ReceiveLeased {
            group,
            recipient,
            options,
            ..
        } = self.request;
        let mut names = Vec::from_iter(acknowledged.iter().map(|receipt| receipt.name.clone()));
        let request = StartLease {
            group: group.clone(),
            caller: caller_identity(self.context),
            recipient: recipient.clone(),
            topic: options.topic.clone(),
            topic_id: self.topic.topic_id,
            acknowledged,
            lease_ms: options.lease_ms,
            delivery: self.delivery,
        };
        let error = match self.coordinator.send(request).await {
            Ok(plan) => return Ok(plan),
            Err(error) => error,
        };
        if let Recipient::Named(instance) = recipient {
            names.push(ConsumerName {
                group: group.clone(),
                instance: instance.clone(),
            });
        }
        names.dedup();
        Err(self
            .ops
            .lease_error(self.context, self.coordinator, &names, error)
            .await)
    }

    /// Reads and leases records. Returns `None` if the plan is out of date.
    async fn deliver(
        &self,
        member: LocalConsumer<'_>,
        mut plan: LeasePlan,
    ) -> OpResult<Option<LeasedLines>> {
        member.recheck_read(&plan.read.topics)?;
        let Some(read) = self.read(member, &mut plan).await? else {
            return Ok(None);
        };
        member.recheck_read(&plan.read.topics)?;
        let id = |position: &Position| TopicIdPartition {
            topic_id: self.topic.topic_id,
            partition: position.partition,
        };
        let mut ranges = Vec::new();
        let mut grant = GrantLease {
            delivery: self.delivery,
            ranges: BTreeMap::new(),
            has_records: read.batch.count > 0,
            checked: BTreeMap::new(),
            changes: plan.read.changes,
        };
        for (before, after) in &read.moves {
            let (Some(first), Some(end)) = (before.offset, after.offset) else {
                continue;
            };
            for (offset, position) in [(first, before), (end, after)] {
                grant.checked.insert(
                    (id(position), offset),
                    Epochs {
                        record: position.record_epoch,
                        leader: position.leader_epoch,
                    },
                );
            }
            if first < end {
                grant.ranges.insert(id(after), OffsetRange::new(first, end));
                ranges.push(ReceiptRange {
                    partition: after.partition,
                    first,
                    end,
                    record_epoch: after.record_epoch,
                });
            }
        }
        ranges.retain(|_| grant.has_records);
        Ok(member.send(grant).await?.then(|| LeasedLines {
            lines: read.batch.lines.into(),
            receipt: self.receipt(member.name, self.topic.topic_id, ranges, false),
            unavailable_partitions: read.unavailable_partitions,
        }))
    }

    /// Waits for records until the deadline. Returns `None` if the plan changes first.
    async fn read(
        &self,
        member: LocalConsumer<'_>,
        plan: &mut LeasePlan,
    ) -> OpResult<Option<MemberRead>> {
        let lacks_start = plan
            .read
            .positions
            .iter()
            .any(|position| position.next_offset.is_none());
        if lacks_start {
            member.initialise_positions().await?;
            if plan.read.changes.has_changed().unwrap_or(true) {
                return Ok(None);
            }
        }
        let options = &self.request.options;
        let limits = BatchLimits {
            records_max: options.records_max,
            bytes_max: options.bytes_max,
            deadline: self.deadline,
        };
        let mut follower = self.follower(plan);
        let before = follower
            .as_ref()
            .map(|follower| follower.positions().to_vec())
            .unwrap_or_default();
        let next_batch = async {
            let Some(follower) = &mut follower else {
                sleep_until(self.deadline).await;
                return Ok(FollowedBatch::default());
            };
            follower.next_batch(limits).await
        };
        let retry_starts = async {
            loop {
                tokio::time::sleep(START_RETRY_INTERVAL).await;
                member.initialise_positions().await?;
            }
        };
        let result: OpResult<FollowedBatch> = tokio::select! {
            biased;
            result = next_batch => result,
            _ = plan.read.changes.changed() => return self.check_topic(member.name).map(|()| None),
            () = member.wait_for_denial(&plan.read.topics) => return Ok(None),
            failed = retry_starts, if lacks_start => failed,
        };
        self.check_topic(member.name)?;
        let gaps = follower.as_ref().map_or(&[][..], Follower::gaps);
        if !gaps.is_empty() {
            return Err(self.gap_error(member.name, gaps.to_vec()));
        }
        let after = follower.as_ref().map_or(&[][..], Follower::positions);
        let confirmed = |start: Position| {
            follower
                .as_ref()
                .map_or(start, |follower| follower.confirmed_start(start))
        };
        let without_start = plan
            .read
            .positions
            .iter()
            .filter(|position| position.next_offset.is_none());
        let mut unavailable_partitions: Vec<_> = without_start
            .map(|position| position.id.partition)
            .collect();
        unavailable_partitions.extend(follower.iter().flat_map(Follower::unavailable_partitions));
        unavailable_partitions.sort_unstable();
        Ok(Some(MemberRead {
            unavailable_partitions,
            batch: result?,
            moves: before
                .into_iter()
                .map(confirmed)
                .zip(after.iter().copied())
                .collect(),
        }))
    }

    /// Returns a follower of the plan's partitions, unless the member has none to read.
    fn follower(&self, plan: &LeasePlan) -> Option<Follower> {
        let readable = plan.read.positions.iter().filter(|position| {
            position.id.topic_id == self.topic.topic_id && position.next_offset.is_some()
        });
        let positions = readable.map(|position| {
            let epochs = plan.epochs.get(&position.id).copied().unwrap_or_default();
            Position {
                partition: position.id.partition,
                offset: position.next_offset,
                record_epoch: epochs.record,
                leader_epoch: epochs.leader,
            }
        });
        let options = &self.request.options;
        let view = View::unfiltered(options.key_format, options.format);
        self.ops
            .records
            .follow_positions(self.context, self.topic, positions.collect(), view)
    }

    /// Fails if the topic was deleted during the wait.
    fn check_topic(&self, member: &ConsumerName) -> OpResult<()> {
        match self.current_topic_id() {
            Some(id) if id == self.topic.topic_id => Ok(()),
            Some(_) => Err(self.gap_error(member, Vec::new())),
            None => Err(OpError::new(
                KafkaError::UnknownTopicOrPartition,
                format!("topic {} has been deleted", self.topic.name),
            )
            .with_reason(Reason::UnknownTopic)
            .with_retriable(false)),
        }
    }

    fn current_topic_id(&self) -> Option<TopicId> {
        self.ops.metadata.with_image(|image| {
            image
                .topics
                .by_name(&self.topic.name)
                .map(|topic| topic.topic_id)
        })
    }

    /// Reports gaps, or without any a re-created topic, with a receipt that continues after them.
    fn gap_error(&self, member: &ConsumerName, gaps: Vec<Gap>) -> OpError {
        let ranges = gaps.iter().map(|gap| ReceiptRange {
            partition: gap.partition,
            first: gap.offset,
            end: gap.next_offset,
            record_epoch: gap.record_epoch,
        });
        let topic_id = self
            .current_topic_id()
            .filter(|_| gaps.is_empty())
            .unwrap_or(self.topic.topic_id);
        let receipt = self.receipt(member, topic_id, ranges.collect(), true);
        gap_error_with(&self.topic.name, gaps, "acknowledge", ("receipt", receipt))
    }

    fn receipt(
        &self,
        member: &ConsumerName,
        topic_id: TopicId,
        ranges: Vec<ReceiptRange>,
        is_gap: bool,
    ) -> String {
        let (instance, worker) = match &self.request.recipient {
            Recipient::Named(instance) => (instance, None),
            Recipient::Worker(worker) => (&member.instance, Some(*worker)),
        };
        encode_receipt(&Receipt {
            name: ConsumerName {
                group: member.group.clone(),
                instance: instance.clone(),
            },
            worker,
            delivery: self.delivery,
            topic_id,
            is_gap,
            ranges,
        })
    }
}
