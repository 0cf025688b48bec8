//! Tests the record APIs in every version against in-memory partitions.

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DeleteRecordsRequest, FetchRequest, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, ProduceResponse, ResponseHeader,
};
use kafka_protocol::protocol::Decodable;
use tokio::io::AsyncReadExt as _;
use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_test_replicas::{image_with, partition, uuid, with_topic};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

use crate::test_client::{Client, batch, fetch, name, produce, versions};

#[tokio::test]
async fn produced_batches_are_stored_and_fetched_unchanged() {
    let mut client = Client::connected().await;
    let (mut offset, batch) = (0, batch(&["a", "b", "c"]));
    for version in versions::<ProduceRequest>() {
        let request = produce(version, 0, batch.bytes().clone(), -1);
        let response = client.call(version, &request).await;
        let partition_response = &response.responses[0].partition_responses[0];
        assert_eq!(
            (
                partition_response.error_code,
                partition_response.base_offset
            ),
            (0, offset)
        );
        offset += 3;
    }
    let stored = client.broker.partitions.stored(partition(1, 0));
    assert_eq!(stored[0].record_bytes(), batch.record_bytes());
    for version in versions::<FetchRequest>() {
        // Offset 4 is inside the second batch, which is returned whole.
        let response = client.call(version, &fetch(version, 4)).await;
        let partition_data = &response.responses[0].partitions[0];
        assert_eq!(
            (partition_data.error_code, partition_data.high_watermark),
            (0, offset)
        );
        assert_eq!(response.session_id, 0);
        let records = partition_data.records.clone().unwrap();
        assert!(records.starts_with(stored[1].bytes()), "version {version}");
    }
}

#[tokio::test]
async fn fetch_combines_several_reads_up_to_its_size_limit() {
    let single_batch = batch(&[&"a".repeat(2_000)]).into_bytes();
    for (batches_max, batch_limit, expected) in
        [(2, 7, 1..7), (1, 4, 1..5), (2, 4, 1..5), (3, 0, 1..2)]
    {
        let mut client = Client::connected().await;
        // A read ends with its segment.
        let segment_bytes = (batches_max * single_batch.len()).to_string();
        client
            .broker
            .set_image(image_with(
                "t",
                &[Some(1)],
                &[("internal.segment.bytes", &segment_bytes)],
            ))
            .await;
        for _ in 0..7 {
            client
                .call(9, &produce(9, 0, single_batch.clone(), -1))
                .await;
        }
        let log = client.broker.partitions.stored(partition(1, 0));
        let log: Vec<Bytes> = log.into_iter().map(RecordBatch::into_bytes).collect();
        let bytes_max = i32::try_from(batch_limit * single_batch.len() + 5).unwrap();
        let request = fetch(12, 1).with_max_bytes(bytes_max);
        let response = client.call(12, &request).await;
        let records = response.responses[0].partitions[0].records.clone().unwrap();
        assert!(
            records == log[expected].concat(),
            "{batches_max}, {batch_limit}"
        );
    }
}

#[tokio::test]
async fn produce_waits_for_topic_metadata_and_leadership() {
    let mut client = Client::connected().await;
    let images = &client.broker.images;
    let original_image = images.borrow().clone();
    let extended_image = with_topic(&original_image, "new", 7, 1);

    let data = PartitionProduceData::default().with_records(Some(batch(&["a"]).into_bytes()));
    let topic = TopicProduceData::default()
        .with_topic_id(uuid(7))
        .with_partition_data(vec![data]);
    let request = produce(13, 0, Bytes::new(), -1).with_topic_data(vec![topic]);
    client.send(13, &request).await;
    let pause = std::time::Duration::from_millis(20);
    tokio::time::sleep(pause).await;
    client
        .broker
        .images
        .send_replace(Arc::new(extended_image.clone()));
    tokio::time::sleep(pause).await;
    client.broker.partitions.host(&extended_image).await;
    let response = client.call(13, &request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test]
async fn produce_waits_for_a_newly_added_partition() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.send(9, &produce(9, 3, records, -1)).await;
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    let grown = image_with("t", &[Some(1); 4], &[]);
    client.broker.set_image(grown).await;
    let mut response_frame = client.read_frame().await;
    ResponseHeader::decode(&mut response_frame, 1).unwrap();
    let response = ProduceResponse::decode(&mut response_frame, 9).unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test]
async fn invalid_produce_and_fetch_return_kafka_error_codes() {
    let mut client = Client::connected().await;
    let valid_batch = batch(&["a"]).into_bytes();
    let mut damaged = valid_batch.to_vec();
    damaged[65] ^= 1;
    let two_batches = [valid_batch.clone(), valid_batch.clone()].concat();
    for (index, acks, records, expected) in [
        (0, -1, damaged.into(), KafkaError::CorruptMessage),
        (0, -1, two_batches.into(), KafkaError::InvalidRecord),
        (0, 7, valid_batch.clone(), KafkaError::InvalidRequiredAcks),
        (
            9,
            -1,
            valid_batch.clone(),
            KafkaError::UnknownTopicOrPartition,
        ),
        (
            -1,
            -1,
            valid_batch.clone(),
            KafkaError::UnknownTopicOrPartition,
        ),
    ] {
        let response = client.call(9, &produce(9, index, records, acks)).await;
        let partition_response = &response.responses[0].partition_responses[0];
        assert_eq!(partition_response.error_code, expected.code());
        assert!(partition_response.error_message.is_some());
    }
    let response = client.call(12, &fetch(12, 99)).await;
    let partition_data = &response.responses[0].partitions[0];
    assert_eq!(
        partition_data.error_code,
        KafkaError::OffsetOutOfRange.code()
    );
}

#[tokio::test]
async fn storage_error_becomes_not_leader_in_old_versions() {
    let mut client = Client::connected().await;
    client
        .broker
        .partitions
        .fail_next_disk_call(rustix::io::Errno::IO);
    client
        .call(9, &produce(9, 0, batch(&["a"]).into_bytes(), -1))
        .await;
    let expected = |supports_storage_error| match supports_storage_error {
        true => KafkaError::KafkaStorageError.code(),
        false => KafkaError::NotLeaderOrFollower.code(),
    };
    // Later versions name topics by their ids.
    for version in 4..=12 {
        let response = client.call(version, &fetch(version, 0)).await;
        let error = response.responses[0].partitions[0].error_code;
        assert_eq!(error, expected(version >= 6), "fetch {version}");
    }
    let records = batch(&["a"]).into_bytes();
    for version in 3..=12 {
        let request = produce(version, 0, records.clone(), -1);
        let response = client.call(version, &request).await;
        let error = response.responses[0].partition_responses[0].error_code;
        assert_eq!(error, expected(version >= 4), "produce {version}");
    }
}

#[tokio::test]
async fn acks_0_sends_no_response_and_disconnects_on_failure() {
    let mut client = Client::connected().await;
    let valid_batch = batch(&["a"]).into_bytes();
    client.send(9, &produce(9, 0, valid_batch.clone(), 0)).await;
    client.call(9, &produce(9, 0, valid_batch.clone(), 1)).await;
    let stored = client.broker.partitions.stored(partition(1, 0));
    assert_eq!(stored.len(), 2);
    client.send(9, &produce(9, 9, valid_batch, 0)).await;
    assert_eq!(client.stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn produce_timeout_applies_only_to_acks_all() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    for (acks, expected) in [(1, 0), (-1, KafkaError::RequestTimedOut.code())] {
        let request = produce(9, 0, records.clone(), acks).with_timeout_ms(0);
        let response = client.call(9, &request).await;
        let partition_response = &response.responses[0].partition_responses[0];
        assert_eq!(partition_response.error_code, expected, "acks {acks}");
    }
}

/// Builds a ListOffsets request for a timestamp in partition 0 of topic `t`.
fn list_offsets(timestamp: i64) -> ListOffsetsRequest {
    let offsets_partition = ListOffsetsPartition::default()
        .with_current_leader_epoch(-1)
        .with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![offsets_partition]);
    ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic])
}

#[tokio::test]
async fn latest_offset_returns_a_retriable_error_if_leadership_is_unconfirmed() {
    let mut client = Client::connected().await;
    client.broker.partitions.set_controllers_unreachable(true);
    for version in versions::<ListOffsetsRequest>() {
        let expected = match version {
            5.. => KafkaError::OffsetNotAvailable,
            _ => KafkaError::LeaderNotAvailable,
        };
        let response = client.call(version, &list_offsets(-1)).await;
        let error = response.topics[0].partitions[0].error_code;
        assert_eq!(error, expected.code(), "version {version}");
    }
}

#[tokio::test]
async fn list_offsets_waits_for_the_leader_of_a_new_partition() {
    let mut client = Client::connected().await;
    let id = partition(1, 0);
    client.broker.partitions.set_leading(id, false).await;
    client.send(3, &list_offsets(-1)).await;
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    client.broker.partitions.set_leading(id, true).await;
    let mut response_frame = client.read_frame().await;
    ResponseHeader::decode(&mut response_frame, 0).unwrap();
    let response = ListOffsetsResponse::decode(&mut response_frame, 3).unwrap();
    let response = &response.topics[0].partitions[0];
    assert_eq!((response.error_code, response.offset), (0, 0));
}

#[tokio::test]
async fn list_offsets_resolves_timestamps_and_special_values() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.call(9, &produce(9, 0, records, -1)).await;
    for version in versions::<ListOffsetsRequest>() {
        for (timestamp, offset, expected_timestamp) in [
            (-1, 2, -1),
            (-2, 0, -1),
            (5, 0, 5),
            (6, -1, -1),
            (-3, 0, 5),
            (-6, -1, -1),
        ] {
            let (error, offset, expected_timestamp) = match (timestamp, version) {
                (-6, ..11) | (-3, ..7) => (KafkaError::UnsupportedVersion.code(), -1, -1),
                _ => (0, offset, expected_timestamp),
            };
            let response = client.call(version, &list_offsets(timestamp)).await;
            let partition_data = &response.topics[0].partitions[0];
            assert_eq!(
                (
                    partition_data.error_code,
                    partition_data.offset,
                    partition_data.timestamp
                ),
                (error, offset, expected_timestamp),
                "version {version}, {timestamp}"
            );
        }
    }
}

#[tokio::test]
async fn tiered_log_without_uploads_awaits_the_upload_of_its_first_offset() {
    for (is_tiered, expected) in [("false", [-1, -1]), ("true", [-1, 0])] {
        let mut client = Client::connected().await;
        let image = image_with("t", &[Some(1)], &[("remote.storage.enable", is_tiered)]);
        client.broker.set_image(image).await;
        // The last tiered offset, and the first that awaits its upload.
        for (timestamp, offset) in [-5, -6].into_iter().zip(expected) {
            client.send(11, &list_offsets(timestamp)).await;
            let mut response_frame = client.read_frame().await;
            ResponseHeader::decode(&mut response_frame, 1).unwrap();
            let response = ListOffsetsResponse::decode(&mut response_frame, 10).unwrap();
            let response = &response.topics[0].partitions[0];
            assert_eq!(
                (response.error_code, response.offset),
                (0, offset),
                "{is_tiered}, {timestamp}"
            );
        }
    }
}

#[tokio::test]
async fn pipelined_produce_requests_keep_their_order() {
    let mut client = Client::connected().await;
    // Large batches are compressed on other threads and small ones inline, so they could overtake
    // each other.
    let compressed = image_with("t", &[Some(1)], &[("compression.type", "gzip")]);
    client.broker.images.send_replace(Arc::new(compressed));
    let large = "a".repeat(100_000);
    for _ in 0..10 {
        for values in [&[&*large, "b"][..], &["c"]] {
            let records = batch(values).into_bytes();
            client.send(9, &produce(9, 0, records, -1)).await;
        }
    }
    // A request of another API waits for all pending produce requests.
    client.send(12, &MetadataRequest::default()).await;
    for offset in (0..10).flat_map(|pair| [3 * pair, 3 * pair + 2]) {
        let mut response_frame = client.read_frame().await;
        ResponseHeader::decode(&mut response_frame, 1).unwrap();
        let response = ProduceResponse::decode(&mut response_frame, 9).unwrap();
        assert_eq!(
            response.responses[0].partition_responses[0].base_offset,
            offset
        );
    }
    client.read_frame().await;
    let stored = client.broker.partitions.stored(partition(1, 0));
    let counts = stored.iter().map(|batch| batch.header().record_count);
    assert_eq!(counts.collect::<Vec<_>>(), [2, 1].repeat(10));
}

#[tokio::test]
async fn batches_do_not_overtake_a_first_batch_for_a_topic_that_was_still_unknown() {
    async fn send(client: &mut Client, base_sequence: i32) -> i16 {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
            id: ProducerId(7),
            epoch: ProducerEpoch(0),
            base_sequence,
        });
        builder.push(Timestamp(5), None, None, &[]).unwrap();
        let request = produce(9, 0, builder.build().unwrap().into_bytes(), -1);
        client.call(9, &request).await.responses[0].partition_responses[0].error_code
    }

    let mut client = Client::connected().await;
    let without_topic = Arc::new(image_with("other", &[Some(1)], &[]));
    let with_topic = client.broker.images.send_replace(without_topic);
    let unknown = KafkaError::UnknownTopicOrPartition.code();
    assert_eq!(send(&mut client, 0).await, unknown);
    client.broker.images.send_replace(with_topic);
    for sequence in [1, 2] {
        let retriable = KafkaError::NotEnoughReplicas.code();
        assert_eq!(send(&mut client, sequence).await, retriable);
    }
    assert!(client.broker.partitions.stored(partition(1, 0)).is_empty());
    for sequence in [0, 1, 2] {
        assert_eq!(send(&mut client, sequence).await, 0);
    }
}

#[tokio::test]
async fn delete_records_accepts_an_offset_or_the_high_watermark() {
    for version in versions::<DeleteRecordsRequest>() {
        let mut client = Client::connected().await;
        let records = batch(&["a", "b", "c"]).into_bytes();
        client.call(9, &produce(9, 0, records, -1)).await;
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        for (offsets, low_watermark) in [([1, 2], 2), ([1, -1], 3)] {
            let partitions = [(0, offsets[0]), (0, offsets[1]), (9, 0)].map(|(index, offset)| {
                let partition = DeleteRecordsPartition::default();
                partition.with_partition_index(index).with_offset(offset)
            });
            let topic = DeleteRecordsTopic::default()
                .with_name(name("t"))
                .with_partitions(partitions.to_vec());
            let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
            let response = client.call(version, &request).await;
            let results = response.topics[0].partitions.iter();
            let results: Vec<_> = results
                .map(|it| (it.low_watermark, it.error_code))
                .collect();
            assert_eq!(results, [(low_watermark, 0), (-1, unknown)]);
        }
    }
}

#[tokio::test]
async fn offset_for_leader_epoch_returns_the_epoch_end_offset() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.call(9, &produce(9, 0, records, -1)).await;
    for version in versions::<OffsetForLeaderEpochRequest>() {
        let newer = KafkaError::UnknownLeaderEpoch.code();
        for (current_epoch, epoch, expected) in [
            (-1, 0, (0, 0, 2)),
            (0, 0, (0, 0, 2)),
            (0, 7, (0, -1, -1)),
            (5, 0, (newer, -1, -1)),
        ] {
            let partition = OffsetForLeaderPartition::default()
                .with_current_leader_epoch(current_epoch)
                .with_leader_epoch(epoch);
            let topic = OffsetForLeaderTopic::default()
                .with_topic(name("t"))
                .with_partitions(vec![partition]);
            let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
            let response = client.call(version, &request).await;
            let actual = &response.topics[0].partitions[0];
            let actual = (actual.error_code, actual.leader_epoch, actual.end_offset);
            assert_eq!(
                actual, expected,
                "version {version}, {current_epoch}, {epoch}"
            );
        }
    }
}

#[tokio::test]
async fn list_offsets_accepts_the_pending_upload_selector_from_version_11() {
    use trimaran_kafka_wire::ErrorCode;
    use trimaran_kafka_wire::records::list_offsets as wire;

    let mut client = Client::connected().await;
    let unsupported = ErrorCode::from(KafkaError::UnsupportedVersion);
    for (version, timestamp, expected) in [
        (10, -6, (unsupported, -1)),
        (11, -6, (ErrorCode::NONE, -1)),
        (11, -1, (ErrorCode::NONE, 0)),
    ] {
        let request = wire::ListOffsetsRequest {
            replica_id: -1,
            topics: vec![wire::RequestTopic {
                name: "t".to_owned(),
                partitions: vec![wire::RequestPartition {
                    timestamp,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        };
        let response = client.call_declared(version, &request).await;
        let partition = &response.topics[0].partitions[0];
        assert_eq!((partition.error_code, partition.offset), expected);
    }
}
