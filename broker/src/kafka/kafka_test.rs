//! Every key in every version, asked and read by `kafka-protocol`, which is made from Kafka's own
//! definitions of the messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, ListOffsetsRequest,
    ListOffsetsResponse, MetadataRequest, ProduceRequest, ProduceResponse, RequestHeader,
    ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use trimaran_data_plane::partition::not_serving;
use trimaran_listener::{Limits, bind};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_types::{BrokerId, KafkaError, Timestamp};

use super::apis::api_of;
use crate::http::test_client::TestBroker;
use crate::routing::fake::{image_with, partition, uuid, with_fenced, with_topic};
use crate::wall_clock;

/// A broker that serves, and a connection to it.
pub(super) struct Client {
    pub(super) broker: Arc<TestBroker>,
    pub(super) stream: TcpStream,
    stop: Arc<tokio_util::sync::DropGuard>,
}

impl Client {
    pub(super) async fn connected() -> Self {
        Self::of(TestBroker::serving()).await
    }

    pub(super) async fn of(broker: TestBroker) -> Self {
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let app = Arc::clone(&broker.app);
        tokio::spawn(super::serve(listener, app, Limits::default(), stop.clone()));
        Self {
            broker: Arc::new(broker),
            stream: TcpStream::connect(address).await.unwrap(),
            stop: Arc::new(stop.drop_guard()),
        }
    }

    /// Another connection to the same broker.
    pub(super) async fn another(&self) -> Self {
        let address = self.stream.peer_addr().unwrap();
        Self {
            broker: Arc::clone(&self.broker),
            stream: TcpStream::connect(address).await.unwrap(),
            stop: Arc::clone(&self.stop),
        }
    }

    pub(super) async fn send<R: Request>(&mut self, version: i16, request: &R) {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(700 + i32::from(version))
            .with_client_id(Some(StrBytes::from_static_str("a test")));
        let mut bytes = BytesMut::new();
        header
            .encode(&mut bytes, R::header_version(version))
            .unwrap();
        request.encode(&mut bytes, version).unwrap();
        let length = u32::try_from(bytes.len()).unwrap().to_be_bytes();
        // In one piece: the system would hold the second one back until the first is acknowledged.
        let frame = [&length, &*bytes].concat();
        self.stream.write_all(&frame).await.unwrap();
    }

    pub(super) async fn frame(&mut self) -> Bytes {
        let length = self.stream.read_u32().await.unwrap();
        let mut bytes = vec![0; length as usize];
        self.stream.read_exact(&mut bytes).await.unwrap();
        bytes.into()
    }

    pub(super) async fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request).await;
        let mut answer = self.frame().await;
        let header_version = R::Response::header_version(version);
        let header = ResponseHeader::decode(&mut answer, header_version).unwrap();
        assert_eq!(header.correlation_id, 700 + i32::from(version));
        let response = R::Response::decode(&mut answer, version).unwrap();
        assert!(answer.is_empty(), "key {} version {version}", R::KEY);
        response
    }
}

pub(super) fn versions<R: Request>() -> std::ops::RangeInclusive<i16> {
    api_of(R::KEY).unwrap().versions.clone()
}

fn name(text: &'static str) -> TopicName {
    StrBytes::from_static_str(text).into()
}

pub(super) fn batch(values: &[&str]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for value in values {
        let key = Some(&b"k"[..]);
        let value = Some(value.as_bytes());
        builder.push(Timestamp(5), key, value, &[]).unwrap();
    }
    builder.build().unwrap()
}

pub(super) fn produce(version: i16, number: i32, records: Bytes, acks: i16) -> ProduceRequest {
    let data = PartitionProduceData::default()
        .with_index(number)
        .with_records(Some(records));
    let topic = TopicProduceData::default().with_partition_data(vec![data]);
    let topic = match version {
        13.. => topic.with_topic_id(uuid(1)),
        _ => topic.with_name(name("t")),
    };
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(5_000)
        .with_topic_data(vec![topic])
}

pub(super) fn fetch(version: i16, offset: i64) -> FetchRequest {
    let from = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_partitions(vec![from]);
    let topic = match version {
        13.. => topic.with_topic_id(uuid(1)),
        _ => topic.with_topic(name("t")),
    };
    FetchRequest::default()
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
}

#[tokio::test]
async fn a_client_learns_what_is_offered_however_new_it_is() {
    let mut client = Client::connected().await;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("test"))
        .with_client_software_version(StrBytes::from_static_str("1"));
    for version in versions::<ApiVersionsRequest>() {
        let told = client.ask(version, &request).await;
        assert_eq!(told.error_code, 0);
        let range = |key| {
            let api = told.api_keys.iter().find(|api| api.api_key == key).unwrap();
            (api.min_version, api.max_version)
        };
        assert_eq!((range(18), range(0)), ((0, 4), (0, 13)));
    }
    // Version 9 of the request, in a form that nobody knows yet.
    let newer = b"\0\0\0\x0c\0\x12\0\x09\0\0\0\x07\xff\xff\xff\xff";
    client.stream.write_all(newer).await.unwrap();
    let mut answer = client.frame().await;
    assert_eq!(answer.get_i32(), 7);
    assert_eq!(answer.get_i16(), KafkaError::UnsupportedVersion.code());
    assert!(answer.get_i32() > 0);
}

#[tokio::test]
async fn batches_pass_to_the_log_and_back_as_they_are() {
    let mut client = Client::connected().await;
    let (mut offset, batch) = (0, batch(&["a", "b", "c"]));
    for version in versions::<ProduceRequest>() {
        let request = produce(version, 0, batch.bytes().clone(), -1);
        let told = client.ask(version, &request).await;
        let done = &told.responses[0].partition_responses[0];
        assert_eq!((done.error_code, done.base_offset), (0, offset));
        offset += 3;
    }
    let stored = client.broker.partitions.stored(partition(1, 0));
    assert_eq!(stored[0].record_bytes(), batch.record_bytes());
    for version in versions::<FetchRequest>() {
        // In the middle of the second batch, which comes whole.
        let told = client.ask(version, &fetch(version, 4)).await;
        let found = &told.responses[0].partitions[0];
        assert_eq!((found.error_code, found.high_watermark), (0, offset));
        assert_eq!(told.session_id, 0);
        let records = found.records.clone().unwrap();
        assert!(records.starts_with(stored[1].bytes()), "version {version}");
    }
}

#[tokio::test]
async fn an_answer_is_filled_by_as_many_reads_as_it_takes() {
    let mut client = Client::connected().await;
    let one = batch(&["abc"]).into_bytes();
    for _ in 0..7 {
        client.ask(9, &produce(9, 0, one.clone(), -1)).await;
    }
    let log = client.broker.partitions.stored(partition(1, 0));
    let log: Vec<Bytes> = log.into_iter().map(RecordBatch::into_bytes).collect();
    for (batches_max, room, expected) in [(2, 7, 1..7), (1, 4, 1..5), (2, 4, 1..5), (3, 0, 1..2)] {
        let batches = &client.broker.partitions.batches_max;
        batches.store(batches_max, Ordering::Relaxed);
        let bytes_max = i32::try_from(room * one.len() + 5).unwrap();
        let request = fetch(12, 1).with_max_bytes(bytes_max);
        let told = client.ask(12, &request).await;
        let records = told.responses[0].partitions[0].records.clone().unwrap();
        assert!(records == log[expected].concat(), "{batches_max}, {room}");
    }
}

#[tokio::test]
async fn a_batch_waits_for_what_its_client_has_heard_of_before_the_leader() {
    let mut client = Client::connected().await;
    let (images, logs) = (&client.broker.images, &client.broker.partitions);
    let before = images.borrow().clone();
    let with_new = with_topic(&before, "new", 7, 1);
    logs.open(partition(7, 0), false);
    let data = PartitionProduceData::default().with_records(Some(batch(&["a"]).into_bytes()));
    let topic = TopicProduceData::default()
        .with_topic_id(uuid(7))
        .with_partition_data(vec![data]);
    let request = produce(13, 0, Bytes::new(), -1).with_topic_data(vec![topic]);
    client.send(13, &request).await;
    let pause = std::time::Duration::from_millis(20);
    tokio::time::sleep(pause).await;
    client.broker.images.send_replace(Arc::new(with_new));
    tokio::time::sleep(pause).await;
    client.broker.partitions.open(partition(7, 0), true);
    let told = client.ask(13, &request).await;
    assert_eq!(told.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test]
async fn a_batch_waits_for_a_partition_that_was_added_a_moment_ago() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.send(9, &produce(9, 3, records, -1)).await;
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    let grown = image_with("t", &[Some(1); 4], &[]);
    client.broker.images.send_replace(Arc::new(grown));
    let mut answer = client.frame().await;
    ResponseHeader::decode(&mut answer, 1).unwrap();
    let told = ProduceResponse::decode(&mut answer, 9).unwrap();
    assert_eq!(told.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test]
async fn what_a_log_refuses_is_told_by_kafka_s_numbers() {
    let mut client = Client::connected().await;
    let good = batch(&["a"]).into_bytes();
    let mut damaged = good.to_vec();
    damaged[65] ^= 1;
    let twice = [good.clone(), good.clone()].concat();
    for (number, acks, records, expected) in [
        (0, -1, damaged.into(), KafkaError::CorruptMessage),
        (0, -1, twice.into(), KafkaError::InvalidRecord),
        (0, 7, good.clone(), KafkaError::InvalidRequiredAcks),
        (9, -1, good.clone(), KafkaError::UnknownTopicOrPartition),
        (-1, -1, good.clone(), KafkaError::UnknownTopicOrPartition),
    ] {
        let told = client.ask(9, &produce(9, number, records, acks)).await;
        let done = &told.responses[0].partition_responses[0];
        assert_eq!(done.error_code, expected.code());
        assert!(done.error_message.is_some());
    }
    let told = client.ask(12, &fetch(12, 99)).await;
    let found = &told.responses[0].partitions[0];
    assert_eq!(found.error_code, KafkaError::OffsetOutOfRange.code());
}

#[tokio::test]
async fn who_knows_no_failed_disks_looks_for_another_leader() {
    let mut client = Client::connected().await;
    let failed = not_serving("t-0", KafkaError::KafkaStorageError);
    client.broker.partitions.refuse(partition(1, 0), failed);
    let gives_no_records = &client.broker.partitions.gives_no_records;
    gives_no_records.store(true, Ordering::Relaxed);
    let expected = |are_known| match are_known {
        true => KafkaError::KafkaStorageError.code(),
        false => KafkaError::NotLeaderOrFollower.code(),
    };
    // Later versions name topics by their ids.
    for version in 4..=12 {
        let told = client.ask(version, &fetch(version, 0)).await;
        let error = told.responses[0].partitions[0].error_code;
        assert_eq!(error, expected(version >= 6), "fetch {version}");
    }
    let records = batch(&["a"]).into_bytes();
    for version in 3..=12 {
        let request = produce(version, 0, records.clone(), -1);
        let told = client.ask(version, &request).await;
        let error = told.responses[0].partition_responses[0].error_code;
        assert_eq!(error, expected(version >= 4), "produce {version}");
    }
}

#[tokio::test]
async fn who_wants_no_answer_gets_none_and_learns_of_a_failure_by_the_end() {
    let mut client = Client::connected().await;
    let good = batch(&["a"]).into_bytes();
    client.send(9, &produce(9, 0, good.clone(), 0)).await;
    client.ask(9, &produce(9, 0, good.clone(), 1)).await;
    let stored = client.broker.partitions.stored(partition(1, 0));
    assert_eq!(stored.len(), 2);
    client.send(9, &produce(9, 9, good, 0)).await;
    assert_eq!(client.stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn only_who_waits_for_all_replicas_says_how_long() {
    let mut client = Client::connected().await;
    let refuses_late = &client.broker.partitions.refuses_late;
    refuses_late.store(true, Ordering::Relaxed);
    let records = batch(&["a"]).into_bytes();
    for (acks, expected) in [(1, 0), (-1, KafkaError::RequestTimedOut.code())] {
        let request = produce(9, 0, records.clone(), acks).with_timeout_ms(0);
        let told = client.ask(9, &request).await;
        let done = &told.responses[0].partition_responses[0];
        assert_eq!(done.error_code, expected, "acks {acks}");
    }
}

#[tokio::test]
async fn every_version_of_metadata_names_brokers_and_leaders() {
    let mut client = Client::connected().await;
    for version in versions::<MetadataRequest>() {
        let topic = MetadataRequestTopic::default().with_name(Some(name("t")));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let told = client.ask(version, &request).await;
        let first = &told.brokers[0];
        assert_eq!(
            (told.brokers.len(), first.host.as_str(), first.port),
            (3, "127.0.0.1", 201)
        );
        let leaders = told.topics[0].partitions.iter();
        let leaders: Vec<_> = leaders.map(|it| (it.leader_id.0, it.error_code)).collect();
        let none = KafkaError::LeaderNotAvailable.code();
        assert_eq!(leaders, [(1, 0), (1, 0), (-1, none)], "version {version}");
        let all = if version > 0 { None } else { Some(Vec::new()) };
        let told = client
            .ask(version, &MetadataRequest::default().with_topics(all))
            .await;
        assert_eq!(told.topics.len(), 1);
    }
}

#[tokio::test]
async fn a_broker_that_may_be_back_in_a_moment_is_listed_and_leads_nothing() {
    let mut client = Client::connected().await;
    let before = client.broker.images.borrow().clone();
    let now = wall_clock::now().0;
    for (gone_at, listed) in [(now, 3), (now - 3_600_000, 2)] {
        let without = with_fenced(&before, BrokerId(1), Timestamp(gone_at));
        client.broker.images.send_replace(Arc::new(without));
        let all = MetadataRequest::default().with_topics(None);
        let told = client.ask(12, &all).await;
        assert_eq!(told.brokers.len(), listed);
        let first = &told.topics[0].partitions[0];
        assert_eq!(
            (first.leader_id.0, &first.offline_replicas[..]),
            (-1, &[1.into()][..])
        );
    }
}

/// What is at this time in the first partition of `t`.
fn list_offsets(timestamp: i64) -> ListOffsetsRequest {
    let wanted = ListOffsetsPartition::default()
        .with_current_leader_epoch(-1)
        .with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![wanted]);
    ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic])
}

#[tokio::test]
async fn who_asks_for_the_end_while_nobody_can_say_it_asks_again() {
    let mut client = Client::connected().await;
    let are_silent = &client.broker.partitions.controllers_are_silent;
    are_silent.store(true, Ordering::Relaxed);
    for version in versions::<ListOffsetsRequest>() {
        let expected = match version {
            5.. => KafkaError::OffsetNotAvailable,
            _ => KafkaError::LeaderNotAvailable,
        };
        let told = client.ask(version, &list_offsets(-1)).await;
        let error = told.topics[0].partitions[0].error_code;
        assert_eq!(error, expected.code(), "version {version}");
    }
}

#[tokio::test]
async fn who_asks_for_the_end_of_a_new_partition_waits_for_its_leader() {
    let mut client = Client::connected().await;
    let id = partition(1, 0);
    client.broker.partitions.open(id, false);
    client.send(3, &list_offsets(-1)).await;
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    client.broker.partitions.open(id, true);
    let mut answer = client.frame().await;
    ResponseHeader::decode(&mut answer, 0).unwrap();
    let told = ListOffsetsResponse::decode(&mut answer, 3).unwrap();
    let told = &told.topics[0].partitions[0];
    assert_eq!((told.error_code, told.offset), (0, 0));
}

#[tokio::test]
async fn offsets_are_found_by_time_and_by_what_stands_for_one() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.ask(9, &produce(9, 0, records, -1)).await;
    for version in versions::<ListOffsetsRequest>() {
        for (timestamp, offset, found_at) in [
            (-1, 2, -1),
            (-2, 0, -1),
            (5, 0, 5),
            (6, -1, -1),
            (-3, 0, 5),
            (-6, -1, -1),
        ] {
            let (error, offset, found_at) = match (timestamp, version) {
                (-6, _) | (-3, ..7) => (KafkaError::UnsupportedVersion.code(), -1, -1),
                _ => (0, offset, found_at),
            };
            let told = client.ask(version, &list_offsets(timestamp)).await;
            let found = &told.topics[0].partitions[0];
            assert_eq!(
                (found.error_code, found.offset, found.timestamp),
                (error, offset, found_at),
                "version {version}, {timestamp}"
            );
        }
    }
}

#[tokio::test]
async fn changes_of_topics_are_for_the_controllers_which_are_gone_here() {
    let mut client = Client::connected().await;
    let gone = KafkaError::RequestTimedOut.code();
    for version in versions::<CreateTopicsRequest>() {
        let topic = CreatableTopic::default()
            .with_name(name("new"))
            .with_num_partitions(-1)
            .with_replication_factor(-1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        let told = client.ask(version, &request).await;
        assert_eq!(told.topics[0].error_code, gone, "version {version}");
    }
    for version in versions::<DeleteTopicsRequest>() {
        let request = match version {
            6.. => {
                let topic = DeleteTopicState::default().with_name(Some(name("t")));
                DeleteTopicsRequest::default().with_topics(vec![topic])
            }
            _ => DeleteTopicsRequest::default().with_topic_names(vec![name("t")]),
        };
        let told = client.ask(version, &request).await;
        assert_eq!(told.responses[0].error_code, gone, "version {version}");
    }
}

#[tokio::test]
async fn what_is_sent_ahead_keeps_its_order() {
    let mut client = Client::connected().await;
    // Large batches are compressed by other threads, small ones at once.
    let compressed = image_with("t", &[Some(1)], &[("compression.type", "gzip")]);
    client.broker.images.send_replace(Arc::new(compressed));
    let large = "a".repeat(100_000);
    for _ in 0..10 {
        for values in [&[&*large, "b"][..], &["c"]] {
            let records = batch(values).into_bytes();
            client.send(9, &produce(9, 0, records, -1)).await;
        }
    }
    // Any other request waits for all of them.
    client.send(12, &MetadataRequest::default()).await;
    for offset in (0..10).flat_map(|pair| [3 * pair, 3 * pair + 2]) {
        let mut answer = client.frame().await;
        ResponseHeader::decode(&mut answer, 1).unwrap();
        let told = ProduceResponse::decode(&mut answer, 9).unwrap();
        assert_eq!(told.responses[0].partition_responses[0].base_offset, offset);
    }
    client.frame().await;
    let stored = client.broker.partitions.stored(partition(1, 0));
    let counts = stored.iter().map(|batch| batch.header().record_count);
    assert_eq!(counts.collect::<Vec<_>>(), [2, 1].repeat(10));
}
