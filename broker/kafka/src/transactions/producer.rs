//! `InitProducerId` (22), `AddPartitionsToTxn` (24) and `EndTxn` (26): the life cycle of a producer.

use trimaran_broker_ops::transactions::{
    EndTransactionRequest, InitProducerRequest, LeaderPartitions, ProducerIdentity,
    TopicPartitions, TopicResults,
};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::transactions::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, RequestTopic, RequestTransaction,
    ResponsePartition, ResponseTopic, ResponseTransaction,
};
use trimaran_kafka_wire::transactions::end_txn::{EndTxnRequest, EndTxnResponse};
use trimaran_kafka_wire::transactions::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};

use super::{
    downgrade_fenced_error, error_code, producer_error_code, producer_identity,
    producer_transaction, transaction_end,
};
use crate::{Context, Request};

/// The id and epoch that stand for no producer.
const NO_PRODUCER: ProducerIdentity = producer_identity(-1, -1);
/// The first version of `AddPartitionsToTxn` that partition leaders send instead of producers.
const ADDED_BY_LEADER_FROM: i16 = 4;
/// The first version of `EndTxn` in which every transaction bumps the producer epoch (KIP-890).
const EPOCH_BUMP_FROM: i16 = 5;

pub(super) async fn init_producer_id(
    context: &Context,
    request: Request<InitProducerIdRequest>,
) -> InitProducerIdResponse {
    let body = request.body;
    let current = producer_identity(body.producer_id, body.producer_epoch);
    let init = InitProducerRequest {
        transactional_id: body.transactional_id,
        transaction_timeout_ms: body.transaction_timeout_ms,
        current_id: Some(current.producer).filter(|id| *id != NO_PRODUCER.producer),
        current_epoch: Some(current.epoch).filter(|epoch| *epoch != NO_PRODUCER.epoch),
    };
    let result = context
        .ops
        .transactions
        .init_producer(&request.context, init)
        .await;
    let error_code = producer_error_code(&result, request.version >= 4);
    let identity = result.unwrap_or(NO_PRODUCER);
    InitProducerIdResponse {
        error_code,
        producer_id: identity.producer.0,
        producer_epoch: identity.epoch.0,
        ..Default::default()
    }
}

pub(super) async fn add_partitions(
    context: &Context,
    request: Request<AddPartitionsToTxnRequest>,
) -> AddPartitionsToTxnResponse {
    let (ops, caller, body) = (&context.ops, &request.context, request.body);
    if request.version >= ADDED_BY_LEADER_FROM {
        return add_for_leader(ops, caller, body.transactions).await;
    }
    let transaction = producer_transaction(
        body.v3_and_below_transactional_id,
        body.v3_and_below_producer_id,
        body.v3_and_below_producer_epoch,
    );
    let topics = to_topics(body.v3_and_below_topics);
    let results = ops
        .transactions
        .add_partitions_to_transaction(caller, &transaction, &topics);
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: to_response_topics(results.await, request.version >= 2),
        ..Default::default()
    }
}

async fn add_for_leader(
    ops: &Ops,
    caller: &RequestContext,
    entries: Vec<RequestTransaction>,
) -> AddPartitionsToTxnResponse {
    let requests: Vec<_> = entries.into_iter().map(to_leader_partitions).collect();
    let results = ops
        .transactions
        .add_partitions_for_leader(caller, &requests)
        .await;
    let error_code = error_code(&results);
    let results = requests.into_iter().zip(results.unwrap_or_default());
    let results = results.map(|(request, topics)| ResponseTransaction {
        transactional_id: request.transaction.transactional_id,
        topic_results: to_response_topics(topics, true),
    });
    AddPartitionsToTxnResponse {
        error_code,
        results_by_transaction: results.collect(),
        ..Default::default()
    }
}

fn to_leader_partitions(entry: RequestTransaction) -> LeaderPartitions {
    let transaction = producer_transaction(
        entry.transactional_id,
        entry.producer_id,
        entry.producer_epoch,
    );
    let mut topics = to_topics(entry.topics);
    if entry.verify_only {
        // Kafka builds this response from the partitions, so a topic without any has no entry.
        topics.retain(|topic| !topic.partitions.is_empty());
    }
    LeaderPartitions {
        transaction,
        topics,
        verifies_only: entry.verify_only,
    }
}

fn to_topics(topics: Vec<RequestTopic>) -> Vec<TopicPartitions> {
    let topics = topics.into_iter().map(|topic| TopicPartitions {
        topic: topic.name,
        partitions: topic.partitions,
    });
    topics.collect()
}

fn to_response_topics(results: Vec<TopicResults>, supports_fenced: bool) -> Vec<ResponseTopic> {
    let downgrade = |error| downgrade_fenced_error(error, supports_fenced);
    let topics = results.into_iter().map(|topic| {
        let partitions = topic
            .partitions
            .iter()
            .map(|(index, result)| ResponsePartition {
                partition_index: *index,
                partition_error_code: result.err().map(downgrade).into(),
            });
        ResponseTopic {
            results_by_partition: partitions.collect(),
            name: topic.topic,
        }
    });
    topics.collect()
}

pub(super) async fn end_transaction(
    context: &Context,
    request: Request<EndTxnRequest>,
) -> EndTxnResponse {
    let body = request.body;
    let end = EndTransactionRequest {
        transaction: producer_transaction(
            body.transactional_id,
            body.producer_id,
            body.producer_epoch,
        ),
        end: transaction_end(body.committed),
        bumps_epoch: request.version >= EPOCH_BUMP_FROM,
    };
    let result = context
        .ops
        .transactions
        .end_transaction(&request.context, end)
        .await;
    let error_code = producer_error_code(&result, request.version >= 2);
    let next = result.unwrap_or(NO_PRODUCER);
    EndTxnResponse {
        error_code,
        producer_id: next.producer.0,
        producer_epoch: next.epoch.0,
        ..Default::default()
    }
}
