//! Creates, describes and deletes consumers, and changes the partitions that they read.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::Instant;
use trimaran_broker_coordinators::groups::http_consumers::requests::{
    Exists, GetSubscription, JoinConsumer, Update,
};
use trimaran_broker_coordinators::groups::{
    ConsumerSubscription, CoordinatorHandle, RemoveMembers,
};
use trimaran_coordinator::{ClassicLeave, MemberId, Subscription, TopicPattern};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::{KafkaError, TopicName, TopicPartition};

use super::access::require_read;
use super::{ConsumerName, ConsumerOps, ConsumerSettings, GroupId, LocalConsumer};
use crate::forwarding::GroupOperation;
use crate::groups::caller_identity;
use crate::security::{Access, is_topic_visible};
use crate::{OpError, OpResult, Reason, RequestContext};

/// How long a subscription waits for other members to release partitions before it responds
/// without those partitions.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A request to create a consumer without a subscription.
#[derive(Debug, Serialize, Deserialize)]
pub struct CreateConsumer {
    pub group: GroupId,
    /// The consumer's name within the group. By default, the coordinator generates one.
    pub instance: Option<String>,
    pub settings: ConsumerSettings,
}

/// The partitions that a consumer is to read from now on.
#[derive(Debug, Serialize, Deserialize)]
pub enum SubscriptionChange {
    /// Its share of these topics, which need not exist yet.
    Topics(BTreeSet<TopicName>),
    /// Its share of the topics whose names match this regular expression.
    Pattern(String),
    /// These partitions, regardless of the group's other members.
    Partitions(Vec<TopicPartition>),
    /// No partitions. They are reassigned to the other members.
    Unsubscribe,
}

/// What a consumer reads.
#[derive(Debug, Serialize, Deserialize)]
pub struct ConsumerDescription {
    /// The topics that it subscribes to by name.
    pub topics: BTreeSet<TopicName>,
    pub pattern: Option<String>,
    /// Its current partitions, whether assigned manually or by its group.
    pub assignment: Vec<TopicPartition>,
}

impl ConsumerOps {
    /// Returns the idle timeout of a consumer that does not choose one. It reveals nothing to
    /// the caller, and needs no permission.
    pub fn default_consumer_timeout(&self) -> Duration {
        self.group_coordinators.config().instance_timeout
    }

    /// Creates a consumer that belongs to the caller, and returns its name within the group.
    ///
    /// # Errors
    /// Fails if the name is taken or the coordinator has reached its limit of consumers. A format with
    /// schemas needs `metadata.version` 5, and a key format needs 11.
    pub async fn create_consumer(
        &self,
        context: &RequestContext,
        request: CreateConsumer,
    ) -> OpResult<String> {
        let version = self.metadata.with_image(MetadataImage::metadata_version);
        if request.settings.key_format.is_some() && version < MetadataVersion::V11 {
            // A coordinator of an earlier release would ignore the setting.
            let message = format!(
                "key.format needs metadata.version 11, but the cluster is at {version}; upgrade all \
                 nodes, and run `trimaran features upgrade`"
            );
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        }
        if request.settings.format.uses_schemas() {
            // A broker of an earlier release could neither create nor load such a consumer.
            Box::pin(self.schemas.require_registry()).await?;
        }
        self.forwarder
            .run_at_coordinator(self, context, &request)
            .await
    }

    /// Deletes a consumer. Its partitions are reassigned to the other members.
    ///
    /// A super user may also delete the consumer of another principal.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub async fn delete_consumer(
        &self,
        context: &RequestContext,
        name: ConsumerName,
    ) -> OpResult<()> {
        let operation = DeleteConsumer { name };
        self.forwarder
            .run_at_coordinator(self, context, &operation)
            .await
    }

    /// Removes a member of any protocol from its group, so that the others get its partitions without
    /// waiting for its timeout. The records that it has not acknowledged or committed are delivered again.
    ///
    /// It needs Read on the group, as Kafka's `LeaveGroup` does. Only its owner or a super user may remove
    /// an HTTP consumer.
    ///
    /// # Errors
    /// Fails if the group has no such member.
    pub async fn remove_member(
        &self,
        context: &RequestContext,
        name: ConsumerName,
    ) -> OpResult<()> {
        let (group, details) = (name.group.clone(), json!({ "member": name.instance }));
        let operation = RemoveMember { name };
        let result = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await;
        self.authorizer.audit_group_change(
            context,
            "remove_member",
            group.as_str(),
            details,
            &result,
        );
        result
    }

    /// Changes what a consumer reads, and returns once it has its partitions and start offsets.
    ///
    /// It needs Read on each topic that it names. A pattern leaves out the topics that the caller
    /// may not describe.
    ///
    /// # Errors
    /// Fails if the consumer or a named partition does not exist, the pattern is invalid, or the
    /// change would mix topics, a pattern and partitions.
    pub async fn change_consumer_subscription(
        &self,
        context: &RequestContext,
        name: ConsumerName,
        change: SubscriptionChange,
    ) -> OpResult<()> {
        let operation = ChangeSubscription { name, change };
        self.forwarder
            .run_at_coordinator(self, context, &operation)
            .await
    }

    /// Returns a consumer's subscription and partitions.
    ///
    /// The partitions leave out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub async fn describe_consumer(
        &self,
        context: &RequestContext,
        name: ConsumerName,
    ) -> OpResult<ConsumerDescription> {
        let operation = DescribeConsumer { name };
        let mut consumer = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await?;
        let access = self.authorizer.access(context);
        consumer
            .assignment
            .retain(|it| is_topic_visible(&access, &it.topic));
        Ok(consumer)
    }
}

/// Returns a unique name for a consumer. All such names have the same length.
pub fn generate_instance_name() -> String {
    format!("rest-consumer-{}", uuid::Uuid::new_v4())
}

impl GroupOperation for CreateConsumer {
    const NAME: &'static str = "create-consumer";
    const UNKNOWN_OUTCOME: Option<&'static str> =
        Some("the consumer may have been created, and will expire if it is not used");
    type Subject = ConsumerOps;
    type Output = String;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group, [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<String> {
        // Each attempt generates its own name, so that it cannot collide with a consumer that a
        // deposed coordinator created for an earlier attempt.
        let name = ConsumerName {
            group: self.group.clone(),
            instance: self.instance.clone().unwrap_or_else(generate_instance_name),
        };
        let consumer = LocalConsumer::new(ops, context, coordinator, &name);
        let create = Update::Create(self.settings.clone(), caller_identity(context));
        consumer.send(create).await?;
        Ok(name.instance)
    }
}

/// The forwarded form of [`ConsumerOps::delete_consumer`].
#[derive(Debug, Serialize, Deserialize)]
pub struct DeleteConsumer {
    name: ConsumerName,
}

impl GroupOperation for DeleteConsumer {
    const NAME: &'static str = "delete-consumer";
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        let owner = consumer.scope().await?.map(|scope| scope.owner);
        if let Some(owner) = owner.filter(|owner| *owner != context.principal) {
            if ops
                .authorizer
                .security
                .policy
                .is_super_user(&context.principal)
            {
                let result = consumer.send(Update::Evict).await.map_err(OpError::from);
                let details = json!({ "consumer": self.name.instance, "owner": owner });
                ops.authorizer.audit_group_change(
                    context,
                    "delete_consumer",
                    self.name.group.as_str(),
                    details,
                    &result,
                );
                return result;
            }
            consumer.deny_other_user(&owner)?;
        }
        consumer.await_verdict().await?;
        Ok(consumer.send(Update::Delete).await?)
    }
}

/// The forwarded form of [`ConsumerOps::remove_member`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RemoveMember {
    name: ConsumerName,
}

impl GroupOperation for RemoveMember {
    const NAME: &'static str = "remove-member";
    const UNKNOWN_OUTCOME: Option<&'static str> = Some("the member may have been removed");
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        if consumer.send(Exists).await? {
            if !ops
                .authorizer
                .security
                .policy
                .is_super_user(&context.principal)
            {
                consumer.require_owner().await?;
            }
            return Ok(consumer.send(Update::Evict).await?);
        }
        let ConsumerName { group, instance } = &self.name;
        let unknown = || {
            let message = format!("group '{group}' has no member '{instance}'");
            OpError::new(KafkaError::UnknownMemberId, message).with_reason(Reason::UnknownConsumer)
        };
        let leave = ClassicLeave {
            member: MemberId::new(instance).map_err(|_| unknown())?,
            instance: None,
        };
        let removal = RemoveMembers {
            group: group.clone(),
            members: vec![leave],
        };
        let results = coordinator.send(removal).await?;
        results
            .iter()
            .all(Result::is_ok)
            .then_some(())
            .ok_or_else(unknown)
    }
}

/// The forwarded form of [`ConsumerOps::change_consumer_subscription`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ChangeSubscription {
    name: ConsumerName,
    change: SubscriptionChange,
}

impl GroupOperation for ChangeSubscription {
    const NAME: &'static str = "change-consumer-subscription";
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        let group = &self.name.group;
        match &self.change {
            SubscriptionChange::Topics(topics) => require_read(access, group, topics),
            SubscriptionChange::Partitions(partitions) => {
                require_read(access, group, partitions.iter().map(|it| &it.topic))
            }
            SubscriptionChange::Pattern(_) | SubscriptionChange::Unsubscribe => {
                require_read(access, group, [])
            }
        }
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        consumer.require_owner().await?;
        let mut subscription = Subscription::default();
        match &self.change {
            SubscriptionChange::Topics(names) => subscription.names.clone_from(names),
            SubscriptionChange::Pattern(text) => {
                let pattern = TopicPattern::new(text).map_err(|invalid| {
                    OpError::new(KafkaError::InvalidRegularExpression, invalid.to_string())
                })?;
                subscription.pattern = Some(pattern);
            }
            SubscriptionChange::Partitions(partitions) => {
                let ids: OpResult<_> = partitions
                    .iter()
                    .map(|it| ops.metadata.partition_id(it))
                    .collect();
                consumer.send(Update::Assign(ids?)).await?;
                return consumer.initialise_positions().await;
            }
            SubscriptionChange::Unsubscribe => {
                consumer.await_verdict().await?;
                return Ok(consumer.send(Update::Unsubscribe).await?);
            }
        }
        consumer.join_group(subscription).await
    }
}

/// The forwarded form of [`ConsumerOps::describe_consumer`].
#[derive(Debug, Serialize, Deserialize)]
pub struct DescribeConsumer {
    name: ConsumerName,
}

impl GroupOperation for DescribeConsumer {
    const NAME: &'static str = "describe-consumer";
    type Subject = ConsumerOps;
    type Output = ConsumerDescription;

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<ConsumerDescription> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        consumer.require_owner().await?;
        let (subscription, assignment) = consumer.send(GetSubscription).await?;
        let Subscription { names, pattern } = match subscription {
            ConsumerSubscription::Topics(subscription) => subscription,
            ConsumerSubscription::Unsubscribed | ConsumerSubscription::Partitions(_) => {
                Subscription::default()
            }
        };
        Ok(ConsumerDescription {
            topics: names,
            pattern: pattern.map(|pattern| pattern.as_str().to_owned()),
            assignment,
        })
    }
}

impl LocalConsumer<'_> {
    async fn join_group(self, subscription: Subscription) -> OpResult<()> {
        let deadline = Instant::now() + JOIN_TIMEOUT;
        let mut status = self.send(JoinConsumer::Subscribe(subscription)).await?;
        while !status.is_settled {
            let changed = tokio::time::timeout_at(deadline, status.changes.changed()).await;
            if !matches!(changed, Ok(Ok(()))) {
                break;
            }
            status = self.send(JoinConsumer::Status).await?;
        }
        self.initialise_positions().await
    }

    /// Subscribes a consumer without a subscription to `topic`. Returns whether that is now the
    /// only topic that it reads.
    pub(super) async fn subscribe_to_single_topic(self, topic: &TopicName) -> OpResult<bool> {
        let (current, _) = self.send(GetSubscription).await?;
        self.ops.topics.resolve_topic(topic).await?;
        let requested = Subscription {
            names: BTreeSet::from([topic.clone()]),
            pattern: None,
        };
        match current {
            ConsumerSubscription::Unsubscribed => self.join_group(requested).await.map(|()| true),
            ConsumerSubscription::Topics(current) => Ok(current == requested),
            ConsumerSubscription::Partitions(_) => Ok(false),
        }
    }
}
