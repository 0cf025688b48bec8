//! [`StageProgress`]: adds a consumer's offsets to a transaction, at the coordinator of its group.

use serde::{Deserialize, Serialize};
use trimaran_api::rest::native::TransactionConsumer;
use trimaran_broker_coordinators::groups::http_consumers::StagePoll;
use trimaran_broker_coordinators::groups::http_consumers::leases::Receipt;
use trimaran_broker_coordinators::groups::transactional::TransactionalCommit;
use trimaran_broker_coordinators::groups::{CoordinationError, CoordinatorHandle};
use trimaran_broker_coordinators::transactions::HttpTransaction;
use trimaran_coordinator::{Committer, ProducerIdentity};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use super::HttpTransactionOps;
use crate::consumers::{
    ConsumerName, DeliveryId, GroupId, LocalConsumer, MemberId, decode_receipt,
};
use crate::forwarding::GroupOperation;
use crate::security::{Access, require_on_topics};
use crate::transactions::{ProducerTransaction, TransactionalOffsetCommit};
use crate::{OpError, OpResult, Reason, RequestContext};

/// One poll of a consumer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Poll {
    pub(super) name: ConsumerName,
    token: DeliveryId,
    /// The receipt that has the name and the token, for a member of `/v1/groups`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    receipt: Option<Receipt>,
}

impl Poll {
    pub(super) fn from_receipt(text: &str) -> OpResult<Self> {
        let receipt = decode_receipt(text, None)?;
        if receipt.is_gap {
            let message =
                "this receipt stands for a gap, which only the group's routes acknowledge";
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        }
        Ok(Self {
            name: receipt.name.clone(),
            token: receipt.delivery,
            receipt: Some(receipt),
        })
    }

    pub(super) const fn has_receipt(&self) -> bool {
        self.receipt.is_some()
    }

    pub(super) fn parse(consumer: TransactionConsumer) -> OpResult<Self> {
        fn invalid(field: &str, cause: impl std::fmt::Display) -> OpError {
            OpError::new(
                KafkaError::InvalidRequest,
                format!("invalid `{field}` of the consumer: {cause}"),
            )
        }
        let group = GroupId::new(&consumer.group).map_err(|cause| invalid("group", cause))?;
        MemberId::new(&consumer.instance).map_err(|cause| invalid("instance", cause))?;
        let token = consumer
            .token
            .trim()
            .parse()
            .map_err(|cause| invalid("token", cause))?;
        Ok(Self {
            name: ConsumerName {
                group,
                instance: consumer.instance,
            },
            token,
            receipt: None,
        })
    }
}

/// Writes the offsets after a poll, which take effect when the transaction commits.
#[derive(Debug, Serialize, Deserialize)]
pub struct StageProgress {
    poll: Poll,
    /// The transactional id and its producer, or `None` to check only the caller's access.
    transaction: Option<(String, ProducerId, ProducerEpoch)>,
    has_outputs: bool,
}

impl StageProgress {
    pub(super) const fn access_check(poll: Poll) -> Self {
        Self {
            poll,
            transaction: None,
            has_outputs: false,
        }
    }

    pub(super) fn new(poll: Poll, transaction: &HttpTransaction, has_outputs: bool) -> Self {
        Self {
            poll,
            transaction: Some((
                transaction.id.as_str().to_owned(),
                transaction.producer.producer,
                transaction.producer.epoch,
            )),
            has_outputs,
        }
    }
}

impl GroupOperation for StageProgress {
    const NAME: &'static str = "stage-progress";
    type Subject = HttpTransactionOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.poll.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Read, Resource::group(self.group().as_str()))
    }

    async fn run(
        &self,
        ops: &HttpTransactionOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let Some(receipt) = &self.poll.receipt else {
            return self.stage(ops, context, coordinator).await;
        };
        if receipt.ranges.is_empty() {
            return Ok(());
        }
        self.stage(ops, context, coordinator)
            .await
            .map_err(|error| match error.reason {
                Some(Reason::UnknownConsumer | Reason::ConsumerConflict) => {
                    CoordinationError::LeaseEnded.into()
                }
                _ => error,
            })
    }
}

impl StageProgress {
    async fn stage(
        &self,
        ops: &HttpTransactionOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(&ops.consumers, context, coordinator, &self.poll.name);
        let topics = consumer.require_owner().await?;
        require_on_topics(&ops.authorizer.access(context), Operation::Read, &topics)?;
        let Some((transactional_id, producer, epoch)) = self.transaction.clone() else {
            return Ok(());
        };
        let producer = ProducerIdentity { producer, epoch };
        let verification = TransactionalOffsetCommit {
            transaction: ProducerTransaction {
                transactional_id,
                producer,
            },
            group: self.group().to_string(),
            committer: Committer::Standalone,
            adds_group: false,
        };
        let mut verified_at = None;
        loop {
            let stage = StagePoll {
                producer,
                token: self.poll.token,
                receipt: self.poll.receipt.clone(),
                has_outputs: self.has_outputs,
                verified_at,
            };
            match consumer.send(stage).await? {
                TransactionalCommit::Written(mut rejected) => {
                    return rejected.pop().map_or(Ok(()), |offset| {
                        Err(OpError::new(offset.error, offset.message))
                    });
                }
                TransactionalCommit::NeedsVerification(end_count) => {
                    Box::pin(ops.transactions.verify_group_in_transaction(&verification)).await?;
                    verified_at = Some(end_count);
                }
            }
        }
    }
}
