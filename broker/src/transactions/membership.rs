//! [`take_part`]: a partition's leader makes sure, before it takes the first records of a transaction, that
//! the transaction knows of the partition (KIP-890).

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::client::{CallError, call};
use trimaran_api::replica::TransactionPartition;
use trimaran_api::{ApiError, headers, paths};
use trimaran_coordinator::{ProducerIdentity, Protocol, TransactionalId};
use trimaran_types::{Backoff, BrokerId, KafkaError};

use crate::coordination::{CoordinationError, Coordinator};
use crate::http::Service;

/// How long the last transaction's markers, or a coordinator on its way, are waited for.
const PATIENCE: Duration = Duration::from_secs(5);
/// Markers usually take a few milliseconds, and the producer's next transaction waits for them.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(2, 100);
/// How long this broker may take to hear of a partition that others know.
const NEWS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long another broker may take for its answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the coordinator of the transaction, wherever it is.
///
/// # Errors
/// The partition is not part of it, or nobody can say.
pub(crate) async fn take_part(
    service: &Service,
    question: &TransactionPartition,
) -> Result<(), ApiError> {
    let deadline = Instant::now() + PATIENCE;
    let mut backoff = RETRY_BACKOFF;
    loop {
        let refusal = match ask(service, question).await {
            Ok(()) => return Ok(()),
            Err(refusal) => refusal,
        };
        if refusal.body.kafka_error == Some(KafkaError::ProducerFenced) {
            // A partition cannot tell a takeover from a timeout, so Kafka reports the recoverable error.
            let error = KafkaError::InvalidProducerEpoch;
            return Err(ApiError::kafka(error, refusal.body.message));
        }
        let may_pass = matches!(
            refusal.body.kafka_error,
            Some(KafkaError::ConcurrentTransactions | KafkaError::NotCoordinator)
        );
        if !may_pass || Instant::now() >= deadline {
            return Err(refusal);
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn ask(service: &Service, question: &TransactionPartition) -> Result<(), ApiError> {
    match service
        .transactions()
        .find(&question.transactional_id)
        .await?
    {
        Coordinator::Here(_) => answer(service, question.clone()).await,
        Coordinator::There { broker_id, address } => {
            let asked = send(service, question, broker_id, &address).await;
            asked.map_err(|error| match error {
                CallError::Refused(refusal) => refusal,
                error => ApiError::kafka(KafkaError::NotCoordinator, error.to_string()),
            })
        }
    }
}

async fn send(
    service: &Service,
    question: &TransactionPartition,
    broker_id: BrokerId,
    address: &str,
) -> Result<(), CallError> {
    let request = service
        .controllers()
        .http()
        .post(format!("http://{address}{}", paths::TRANSACTION_PARTITION))
        .header(headers::CLUSTER_ID, service.cluster_id().to_string())
        .header(headers::TARGET_NODE, format!("broker-{broker_id}"))
        .header(headers::FORWARDED, "1")
        .timeout(CALL_TIMEOUT)
        .json(question);
    call(request, address).await
}

/// The answer of this broker, as the transaction's coordinator. A partition that it has not heard of would get no
/// marker, so none is added before.
///
/// # Errors
/// The partition is not part of the transaction, or another broker coordinates it.
pub(crate) async fn answer(
    service: &Service,
    question: TransactionPartition,
) -> Result<(), ApiError> {
    let mut images = service.images();
    let knows = images.wait_for(|image| image.id_of(&question.partition).is_some());
    if !matches!(tokio::time::timeout(NEWS_TIMEOUT, knows).await, Ok(Ok(_))) {
        let message = format!(
            "the transaction's coordinator knows no partition {}; try again",
            question.partition
        );
        let error = KafkaError::UnknownTopicOrPartition;
        return Err(ApiError::kafka(error, message));
    }
    let refused = |error: CoordinationError| ApiError::kafka(error.kafka(), error.to_string());
    let handle = service.transactions().here(&question.transactional_id);
    let handle = handle.ok_or_else(|| refused(CoordinationError::NotCoordinator))?;
    let id = TransactionalId::new(&question.transactional_id)
        .map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.to_string()))?;
    let answered = handle.call(move |shard| {
        let sender = ProducerIdentity {
            producer: question.producer_id,
            epoch: question.producer_epoch,
        };
        match question.adds {
            false => shard.check_partition(&id, sender, &question.partition),
            true => {
                let partitions = BTreeSet::from([question.partition]);
                shard.add_partitions(&id, sender, partitions, Protocol::EPOCH_EACH)
            }
        }
    });
    answered.await.map_err(refused)
}

/// Asks again while the last transaction gets its markers, which takes milliseconds: a client that is told to
/// come again waits for longer.
///
/// # Errors
/// The last refusal.
pub(crate) async fn patiently<T, F>(mut ask: impl FnMut() -> F) -> Result<T, CoordinationError>
where
    F: Future<Output = Result<T, CoordinationError>>,
{
    let deadline = Instant::now() + PATIENCE;
    let mut backoff = RETRY_BACKOFF;
    loop {
        match ask().await {
            Err(error) if error.is_about_ending() && Instant::now() < deadline => {
                tokio::time::sleep(backoff.next_delay()).await;
            }
            answer => return answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trimaran_coordinator::Initialize;
    use trimaran_types::{PartitionIndex, ProducerId, TopicName, TopicPartition};

    use super::*;
    use crate::http::test_client::TestBroker;
    use crate::routing::fake::with_topic;

    #[tokio::test(start_paused = true)]
    async fn a_partition_is_added_once_the_coordinator_has_heard_of_it() {
        let broker = TestBroker::coordinating();
        let service = broker.app.service().unwrap();
        let request = Initialize {
            id: TransactionalId::new("tx").unwrap(),
            timeout_ms: 60_000,
            current: None,
        };
        let handle = service.transactions().here("tx").unwrap();
        let me = handle.call(move |shard| shard.initialize(&request, Some(ProducerId(1))));
        let me = me.await.unwrap();
        let question = TransactionPartition {
            transactional_id: "tx".to_owned(),
            producer_id: me.producer,
            producer_epoch: me.epoch,
            partition: TopicPartition {
                topic: TopicName::new("new").unwrap(),
                partition: PartitionIndex(0),
            },
            adds: true,
        };
        let refused = answer(service, question.clone()).await.unwrap_err();
        let unknown = Some(KafkaError::UnknownTopicOrPartition);
        assert_eq!(refused.body.kafka_error, unknown);
        let image = with_topic(&broker.images.borrow(), "new", 9, 1);
        broker.images.send_replace(Arc::new(image));
        answer(service, question).await.unwrap();
    }
}
