//! `InitProducerId` (22), `AddPartitionsToTxn` (24) and `EndTxn` (26): the life cycle of a producer.

use futures_util::future::join_all;
use trimaran_kafka_wire::transactions::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, RequestTopic, RequestTransaction,
    ResponsePartition, ResponseTopic, ResponseTransaction,
};
use trimaran_kafka_wire::transactions::end_txn::{EndTxnRequest, EndTxnResponse};
use trimaran_kafka_wire::transactions::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use trimaran_types::KafkaError;

use super::{
    downgrade_fenced_error, producer_error_code, producer_identity, producer_transaction,
    transaction_end,
};
use crate::kafka::{Context, Request};
use crate::ops::transactions::{
    AddPartitionsMode, EndTransactionRequest, InitProducerRequest, ProducerIdentity,
    TopicPartitions, TopicResults,
};
use crate::ops::{OpError, Ops, RequestContext};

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
    let has_id = current.producer != NO_PRODUCER.producer;
    let result = if has_id == (current.epoch != NO_PRODUCER.epoch) {
        let init = InitProducerRequest {
            transactional_id: body.transactional_id,
            transaction_timeout_ms: body.transaction_timeout_ms,
            current: has_id.then_some(current),
        };
        context.ops.init_producer(&request.context, init).await
    } else {
        let message = "a request must have both a producer id and an epoch, or neither";
        Err(OpError::new(KafkaError::InvalidRequest, message))
    };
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
        let transactions = body.transactions.into_iter();
        let results = transactions.map(|transaction| add_for_leader(ops, caller, transaction));
        return AddPartitionsToTxnResponse {
            results_by_transaction: join_all(results).await,
            ..Default::default()
        };
    }
    let transaction = producer_transaction(
        body.v3_and_below_transactional_id,
        body.v3_and_below_producer_id,
        body.v3_and_below_producer_epoch,
    );
    let (topics, mode) = (
        to_topics(body.v3_and_below_topics),
        AddPartitionsMode::Producer,
    );
    let results = ops.add_partitions_to_transaction(caller, &transaction, &topics, mode);
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: to_response_topics(results.await, request.version >= 2),
        ..Default::default()
    }
}

async fn add_for_leader(
    ops: &Ops,
    caller: &RequestContext,
    entry: RequestTransaction,
) -> ResponseTransaction {
    let transaction = producer_transaction(
        entry.transactional_id,
        entry.producer_id,
        entry.producer_epoch,
    );
    let mode = match entry.verify_only {
        true => AddPartitionsMode::LeaderVerifies,
        false => AddPartitionsMode::LeaderAdds,
    };
    let mut topics = to_topics(entry.topics);
    if entry.verify_only {
        // Kafka builds this response from the partitions, so a topic without any has no entry.
        topics.retain(|topic| !topic.partitions.is_empty());
    }
    let results = ops.add_partitions_to_transaction(caller, &transaction, &topics, mode);
    ResponseTransaction {
        topic_results: to_response_topics(results.await, true),
        transactional_id: transaction.transactional_id,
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
    let result = context.ops.end_transaction(&request.context, end).await;
    let error_code = producer_error_code(&result, request.version >= 2);
    let next = result.unwrap_or(NO_PRODUCER);
    EndTxnResponse {
        error_code,
        producer_id: next.producer.0,
        producer_epoch: next.epoch.0,
        ..Default::default()
    }
}
