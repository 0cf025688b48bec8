//! `DescribeTransactions` (65) and `ListTransactions` (66): the transactional ids that this broker
//! coordinates.

use std::collections::BTreeSet;

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::transactions::{Transaction, TransactionFilter, TransactionState};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::transactions::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, DescribedTransaction,
    TopicPartitions,
};
use trimaran_kafka_wire::transactions::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, ListedTransaction,
};
use trimaran_types::{KafkaError, ProducerId};

use super::error_code;
use crate::fields::wire_partition_index;
use crate::{Context, Request};

pub(super) async fn describe_transactions(
    context: &Context,
    request: Request<DescribeTransactionsRequest>,
) -> DescribeTransactionsResponse {
    let (ops, caller) = (&context.ops, &request.context);
    let ids = request.body.transactional_ids.into_iter();
    DescribeTransactionsResponse {
        transaction_states: join_bounded(ids.map(|id| describe(ops, caller, id))).await,
        ..Default::default()
    }
}

async fn describe(ops: &Ops, caller: &RequestContext, id: String) -> DescribedTransaction {
    match ops.transactions.describe_transaction(caller, &id).await {
        Ok(transaction) => DescribedTransaction {
            error_code: ErrorCode::NONE,
            transactional_id: id,
            transaction_state: transaction.state.as_str().to_owned(),
            transaction_timeout_ms: i32::try_from(transaction.timeout_ms).unwrap_or(i32::MAX),
            transaction_start_time_ms: transaction.started_at.map_or(-1, |at| at.0),
            producer_id: transaction.producer.0,
            producer_epoch: transaction.epoch.0,
            topics: partitions_by_topic(&transaction),
        },
        Err(error) => DescribedTransaction {
            error_code: error.code.into(),
            transactional_id: id,
            ..Default::default()
        },
    }
}

fn partitions_by_topic(transaction: &Transaction) -> Vec<TopicPartitions> {
    let partitions: Vec<_> = transaction.partitions.iter().collect();
    let topics = partitions.chunk_by(|previous, next| previous.topic == next.topic);
    let topics = topics.map(|partitions| TopicPartitions {
        topic: partitions[0].topic.as_str().to_owned(),
        partitions: partitions
            .iter()
            .map(|it| wire_partition_index(it.partition))
            .collect(),
    });
    topics.collect()
}

pub(super) async fn list_transactions(
    context: &Context,
    request: Request<ListTransactionsRequest>,
) -> ListTransactionsResponse {
    let body = request.body;
    let mut unknown_state_filters = unknown_states(&body.state_filters);
    let filter = TransactionFilter {
        states: body.state_filters,
        producers: body
            .producer_id_filters
            .into_iter()
            .map(ProducerId)
            .collect(),
        min_duration_ms: u64::try_from(body.duration_filter).ok(),
        id_pattern: body
            .transactional_id_pattern
            .filter(|text| !text.is_empty()),
    };
    let result = context
        .ops
        .transactions
        .list_transactions(&request.context, filter)
        .await;
    if matches!(&result, Err(error) if error.code == KafkaError::InvalidRegularExpression) {
        unknown_state_filters.clear();
    }
    let listings = result.iter().flatten().map(|listing| ListedTransaction {
        transactional_id: listing.id.as_str().to_owned(),
        producer_id: listing.producer.0,
        transaction_state: listing.state.as_str().to_owned(),
    });
    ListTransactionsResponse {
        error_code: error_code(&result),
        unknown_state_filters,
        transaction_states: listings.collect(),
        ..Default::default()
    }
}

/// Returns the names that no state has, sorted and without duplicates.
fn unknown_states(names: &[String]) -> Vec<String> {
    let is_state = |name: &str| TransactionState::ALL.iter().any(|it| it.as_str() == name);
    let unknown: BTreeSet<_> = names.iter().filter(|name| !is_state(name)).collect();
    unknown.into_iter().cloned().collect()
}
