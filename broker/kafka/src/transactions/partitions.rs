//! `DescribeProducers` (61) and `WriteTxnMarkers` (27), with which `kafka-transactions` finds and
//! aborts a hanging transaction. Trimaran's coordinators do not use these APIs.

use std::collections::BTreeMap;

use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::transactions::{
    MarkerRequest, SnapshotProducer, TopicPartitions, TopicResults,
};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::transactions::describe_producers::{
    self, DescribeProducersRequest, DescribeProducersResponse, ProducerState,
};
use trimaran_kafka_wire::transactions::write_txn_markers::{
    RequestMarker, ResponseMarker, ResponsePartition, ResponseTopic, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
};

use super::{error_code, producer_identity, transaction_end};
use crate::{Context, Request};

/// The first `transaction.version` in which every transaction bumps the producer epoch (KIP-890).
const EPOCH_BUMP_TRANSACTION_VERSION: i8 = 2;

/// The error codes of one producer's markers, by topic name and partition index.
type MarkerErrors = BTreeMap<String, BTreeMap<i32, ErrorCode>>;

pub(super) async fn describe_producers(
    context: &Context,
    request: Request<DescribeProducersRequest>,
) -> DescribeProducersResponse {
    let topics = request
        .body
        .topics
        .into_iter()
        .map(|topic| TopicPartitions {
            topic: topic.name,
            partitions: topic.partition_indexes,
        });
    let topics: Vec<_> = topics.collect();
    let results = context
        .ops
        .transactions
        .describe_producers(&request.context, &topics)
        .await;
    DescribeProducersResponse {
        topics: results.into_iter().map(to_described_topic).collect(),
        ..Default::default()
    }
}

fn to_described_topic(
    topic: TopicResults<OpResult<Vec<SnapshotProducer>>>,
) -> describe_producers::ResponseTopic {
    let partitions = topic.partitions.into_iter();
    let partitions = partitions.map(|(index, result)| describe_producers::ResponsePartition {
        partition_index: index,
        error_code: error_code(&result),
        active_producers: result.iter().flatten().map(to_producer_state).collect(),
        error_message: result.err().map(|error| error.message),
    });
    describe_producers::ResponseTopic {
        name: topic.topic,
        partitions: partitions.collect(),
    }
}

fn to_producer_state(producer: &SnapshotProducer) -> ProducerState {
    ProducerState {
        producer_id: producer.producer.0,
        producer_epoch: producer.epoch.0.into(),
        last_sequence: producer.last_sequence.0,
        last_timestamp: producer.last_timestamp.0,
        coordinator_epoch: producer.coordinator_epoch.unwrap_or(-1),
        current_txn_start_offset: producer.transaction_start.map_or(-1, |first| first.0),
    }
}

pub(super) async fn write_markers(
    context: &Context,
    request: Request<WriteTxnMarkersRequest>,
) -> WriteTxnMarkersResponse {
    let (ops, caller) = (&context.ops, &request.context);
    let markers: Vec<_> = request.body.markers.into_iter().map(to_marker).collect();
    let results = ops
        .transactions
        .write_transaction_markers(caller, &markers)
        .await;
    // The response has one entry for each producer, however many markers the request has for it.
    let mut errors: BTreeMap<i64, MarkerErrors> = BTreeMap::new();
    for (marker, topics) in markers.iter().zip(results) {
        for topic in topics.into_iter().filter(|it| !it.partitions.is_empty()) {
            let codes = topic
                .partitions
                .iter()
                .map(|(index, result)| (*index, ErrorCode::from(result)));
            let of_producer = errors.entry(marker.producer.producer.0).or_default();
            of_producer.entry(topic.topic).or_default().extend(codes);
        }
    }
    WriteTxnMarkersResponse {
        markers: errors.into_iter().map(to_response_marker).collect(),
    }
}

fn to_marker(marker: RequestMarker) -> MarkerRequest {
    let topics = marker.topics.into_iter().map(|topic| TopicPartitions {
        topic: topic.name,
        partitions: topic.partition_indexes,
    });
    MarkerRequest {
        producer: producer_identity(marker.producer_id, marker.producer_epoch),
        end: transaction_end(marker.transaction_result),
        coordinator_epoch: marker.coordinator_epoch,
        has_bumped_epoch: marker.transaction_version >= EPOCH_BUMP_TRANSACTION_VERSION,
        topics: topics.collect(),
    }
}

fn to_response_marker((producer_id, errors): (i64, MarkerErrors)) -> ResponseMarker {
    let topics = errors.into_iter().map(|(name, partitions)| {
        let partitions =
            partitions
                .into_iter()
                .map(|(partition_index, error_code)| ResponsePartition {
                    partition_index,
                    error_code,
                });
        ResponseTopic {
            name,
            partitions: partitions.collect(),
        }
    });
    ResponseMarker {
        producer_id,
        topics: topics.collect(),
    }
}
