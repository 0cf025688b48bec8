//! Operations on HTTP consumers, which are group members that their coordinator runs for the client.
//!
//! Every operation runs on the broker that coordinates the consumer's group. It needs Read on the
//! group, and only the principal that created the consumer may request it; see `access`.
//!
//! Reading order: `instances` (creation and subscription), `positions` (seeks and commits),
//! `consume` (the start of a read), `poll`, `stream`, `verdicts`. `leases` and `receipt_text` serve `/v1/groups`.

mod access;
mod consume;
mod instances;
mod leases;
mod poll;
mod positions;
mod receipt_text;
mod seek;
mod stream;
mod verdicts;

#[cfg(test)]
mod access_test;

use std::sync::Arc;
use std::time::Duration;

use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_coordinators::groups::http_consumers::requests::{
    ConsumerAction, ConsumerRequest,
};
use trimaran_broker_coordinators::groups::{
    CoordinationError, CoordinatorHandle, GroupCoordinators,
};

use crate::RequestContext;
use crate::forwarding::Forwarder;
use crate::groups::caller_identity;
use crate::memory::MemoryBudgets;
use crate::metadata::BrokerMetadata;
use crate::records::RecordOps;
use crate::schemas::SchemaOps;
use crate::security::Authorizer;
use crate::topics::TopicOps;

pub use consume::{Consume, ConsumeMode, ConsumeOutcome, ConsumeRejection, PollOptions};
pub use instances::{
    ChangeSubscription, CreateConsumer, DeleteConsumer, DescribeConsumer, RemoveMember,
    SubscriptionChange, generate_instance_name,
};
pub use leases::{ChangeLeased, LeasedLines, ReceiveInGroup, ReceiveLeased, ReceiveOptions};
pub use positions::{
    CommitConsumer, FetchConsumerOffsets, OffsetsToCommit, SeekConsumer, SeekTarget,
};
pub(crate) use receipt_text::decode_receipt;
pub use stream::{RecordStream, StreamItem};
pub use trimaran_broker_coordinators::groups::http_consumers::leases::LeaseChange;
pub use trimaran_broker_coordinators::groups::{
    CommittedPosition, ConsumerName, ConsumerSettings, OffsetReset, PositionToCommit, StreamEvent,
};
pub use trimaran_coordinator::{DeliveryId, GroupId, MemberId};
pub use verdicts::JudgeDelivery;

/// The operations on HTTP consumers.
#[derive(Debug, Clone)]
pub struct ConsumerOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) schemas: Arc<SchemaOps>,
    pub(crate) records: Arc<RecordOps>,
    pub(crate) router: Arc<PartitionRouter>,
    pub(crate) group_coordinators: Arc<GroupCoordinators>,
    pub(crate) memory: Arc<MemoryBudgets>,
    pub(crate) request_timeout: Duration,
}

/// A consumer whose group this broker coordinates, and the caller who uses it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalConsumer<'a> {
    ops: &'a ConsumerOps,
    context: &'a RequestContext,
    coordinator: &'a CoordinatorHandle,
    name: &'a ConsumerName,
}

impl<'a> LocalConsumer<'a> {
    pub(crate) const fn new(
        ops: &'a ConsumerOps,
        context: &'a RequestContext,
        coordinator: &'a CoordinatorHandle,
        name: &'a ConsumerName,
    ) -> Self {
        Self {
            ops,
            context,
            coordinator,
            name,
        }
    }

    pub(crate) async fn send<A: ConsumerAction>(
        self,
        action: A,
    ) -> Result<A::Response, CoordinationError> {
        let (name, caller) = (self.name.clone(), caller_identity(self.context));
        self.coordinator
            .send(ConsumerRequest {
                name,
                caller,
                action,
            })
            .await
    }
}
