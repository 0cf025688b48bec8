//! Handlers for the APIs of idempotent and transactional producers.
//!
//! The operations already return the codes that producers recover from, so these handlers only
//! replace the codes that a request's version predates.

mod inspection;
mod offsets;
mod partitions;
mod producer;

#[cfg(test)]
mod transactions_test;

use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::transactions::{ProducerIdentity, ProducerTransaction};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::transactions::add_offsets_to_txn::AddOffsetsToTxnRequest;
use trimaran_kafka_wire::transactions::add_partitions_to_txn::AddPartitionsToTxnRequest;
use trimaran_kafka_wire::transactions::describe_producers::DescribeProducersRequest;
use trimaran_kafka_wire::transactions::describe_transactions::DescribeTransactionsRequest;
use trimaran_kafka_wire::transactions::end_txn::EndTxnRequest;
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_kafka_wire::transactions::list_transactions::ListTransactionsRequest;
use trimaran_kafka_wire::transactions::txn_offset_commit::TxnOffsetCommitRequest;
use trimaran_kafka_wire::transactions::write_txn_markers::WriteTxnMarkersRequest;
use trimaran_records::TransactionEnd;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use crate::apis::{Api, api};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(InitProducerIdRequest, producer::init_producer_id),
    api!(AddPartitionsToTxnRequest, producer::add_partitions),
    api!(AddOffsetsToTxnRequest, offsets::add_offsets),
    api!(EndTxnRequest, producer::end_transaction),
    api!(WriteTxnMarkersRequest, partitions::write_markers),
    api!(TxnOffsetCommitRequest, offsets::commit_offsets),
    api!(DescribeProducersRequest, partitions::describe_producers),
    api!(
        DescribeTransactionsRequest,
        inspection::describe_transactions
    ),
    api!(ListTransactionsRequest, inspection::list_transactions),
];

const fn producer_identity(id: i64, epoch: i16) -> ProducerIdentity {
    ProducerIdentity {
        producer: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

const fn producer_transaction(
    transactional_id: String,
    producer_id: i64,
    producer_epoch: i16,
) -> ProducerTransaction {
    ProducerTransaction {
        transactional_id,
        producer: producer_identity(producer_id, producer_epoch),
    }
}

const fn transaction_end(commits: bool) -> TransactionEnd {
    match commits {
        true => TransactionEnd::Commit,
        false => TransactionEnd::Abort,
    }
}

/// Returns the `error_code` field for a result.
fn error_code<T>(result: &OpResult<T>) -> ErrorCode {
    result.as_ref().err().map(|error| error.code).into()
}

/// Returns the `error_code` field for the result of a producer's request.
fn producer_error_code<T>(result: &OpResult<T>, supports_fenced: bool) -> ErrorCode {
    let code = result.as_ref().err().map(|error| error.code);
    code.map(|code| downgrade_fenced_error(code, supports_fenced))
        .into()
}

/// Replaces `PRODUCER_FENCED` with `INVALID_PRODUCER_EPOCH` for API versions that predate it.
const fn downgrade_fenced_error(error: KafkaError, supports_fenced: bool) -> KafkaError {
    match error {
        KafkaError::ProducerFenced if !supports_fenced => KafkaError::InvalidProducerEpoch,
        error => error,
    }
}
