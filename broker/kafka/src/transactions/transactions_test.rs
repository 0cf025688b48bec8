//! Tests the transaction APIs in every version, calling them as a client would.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, ConsumerGroupHeartbeatRequest,
    DescribeProducersRequest, DescribeTransactionsRequest, EndTxnRequest, FetchRequest, GroupId,
    InitProducerIdRequest, ListTransactionsRequest, OffsetFetchRequest, ProducerId, TopicName,
    TransactionalId, TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_kafka_wire::ErrorCode;
use trimaran_records::{BatchBuilder, BatchProducer, EndMarker, TimestampType, TransactionEnd};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::{partition, uuid};
use trimaran_types::{KafkaError, ProducerEpoch, Timestamp};

use crate::test_client::{Client, produce, versions};

/// Producer id and epoch.
type Identity = (i64, i16);

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn tx(id: &str) -> TransactionalId {
    TransactionalId(text(id))
}

fn topic_name() -> TopicName {
    TopicName(text("t"))
}

async fn initialize(client: &mut Client, version: i16, id: &str) -> (i16, Identity) {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(tx(id)))
        .with_transaction_timeout_ms(60_000);
    let response = client.call(version, &request).await;
    (
        response.error_code,
        (response.producer_id.0, response.producer_epoch),
    )
}

async fn add_partition(
    client: &mut Client,
    version: i16,
    id: &str,
    identity: Identity,
    number: i32,
) -> i16 {
    let topic = AddPartitionsToTxnTopic::default()
        .with_name(topic_name())
        .with_partitions(vec![number]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(tx(id))
        .with_v3_and_below_producer_id(ProducerId(identity.0))
        .with_v3_and_below_producer_epoch(identity.1)
        .with_v3_and_below_topics(vec![topic]);
    let response = client.call(version, &request).await;
    response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
}

async fn end_transaction(
    client: &mut Client,
    version: i16,
    id: &str,
    identity: Identity,
    commits: bool,
) -> (i16, Identity) {
    let request = EndTxnRequest::default()
        .with_transactional_id(tx(id))
        .with_producer_id(ProducerId(identity.0))
        .with_producer_epoch(identity.1)
        .with_committed(commits);
    let response = client.call(version, &request).await;
    (
        response.error_code,
        (response.producer_id.0, response.producer_epoch),
    )
}

/// Returns a partition's transaction markers in log order.
fn markers(client: &Client, topic: u128, number: u32) -> Vec<(Identity, TransactionEnd)> {
    let stored = client.broker.partitions.stored(partition(topic, number));
    let marker = |batch: &trimaran_records::RecordBatch| {
        let producer = batch.header().producer?;
        let marker = EndMarker::read(batch)?;
        Some(((producer.id.0, producer.epoch.0), marker.end))
    };
    stored.iter().filter_map(marker).collect()
}

async fn wait_for_markers(client: &Client, count: usize) {
    while markers(client, 1, 0).len() < count {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn a_transaction_begins_and_ends_in_every_version() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let mut ended = 0;
    for version in versions::<EndTxnRequest>() {
        let id = format!("tx-{version}");
        let (error, identity) = initialize(&mut client, version, &id).await;
        assert_eq!((error, identity.1), (0, 0));
        let api_version = version.min(3);
        assert_eq!(
            add_partition(&mut client, api_version, &id, identity, 0).await,
            0
        );
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        assert_eq!(
            add_partition(&mut client, api_version, &id, identity, 9).await,
            unknown
        );
        let (error, next) = end_transaction(&mut client, version, &id, identity, true).await;
        assert_eq!(error, 0);
        ended += 1;
        wait_for_markers(&client, ended).await;
        let bumps_epoch = version >= 5;
        let expected = if bumps_epoch {
            (identity.0, 1)
        } else {
            identity
        };
        if bumps_epoch {
            assert_eq!(next, expected);
        }
        let written = markers(&client, 1, 0);
        assert_eq!(written.last(), Some(&(expected, TransactionEnd::Commit)));
        // Retrying the commit succeeds, but switching to an abort fails.
        assert_eq!(
            end_transaction(&mut client, version, &id, identity, true)
                .await
                .0,
            0
        );
        let invalid = KafkaError::InvalidTxnState.code();
        assert_eq!(
            end_transaction(&mut client, version, &id, identity, false)
                .await
                .0,
            invalid
        );
    }
}

#[tokio::test]
async fn fenced_producer_gets_the_error_for_its_api_version() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (_, zombie) = initialize(&mut client, 4, "tx").await;
    assert_eq!(add_partition(&mut client, 3, "tx", zombie, 0).await, 0);
    // Reinitialising aborts the old producer's open transaction.
    let (error, next) = initialize(&mut client, 4, "tx").await;
    assert_eq!((error, next), (0, (zombie.0, 2)));
    wait_for_markers(&client, 1).await;
    assert_eq!(markers(&client, 1, 0)[0].1, TransactionEnd::Abort);
    let fenced = KafkaError::ProducerFenced.code();
    let epoch = KafkaError::InvalidProducerEpoch.code();
    assert_eq!(add_partition(&mut client, 3, "tx", zombie, 0).await, fenced);
    assert_eq!(add_partition(&mut client, 1, "tx", zombie, 0).await, epoch);
    assert_eq!(
        end_transaction(&mut client, 4, "tx", zombie, true).await.0,
        fenced
    );
    assert_eq!(
        end_transaction(&mut client, 1, "tx", zombie, true).await.0,
        epoch
    );
    let invalid_mapping = KafkaError::InvalidProducerIdMapping.code();
    assert_eq!(
        end_transaction(&mut client, 4, "tx", (77, 0), true).await.0,
        invalid_mapping
    );
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(tx("tx")))
        .with_transaction_timeout_ms(-1);
    let response = client.call(4, &request).await;
    let timeout = KafkaError::InvalidTransactionTimeout.code();
    assert_eq!((response.error_code, response.producer_id.0), (timeout, -1));
}

#[tokio::test]
async fn end_txn_on_an_older_connection_must_be_repeated_from_the_second_transaction_on() {
    let mut old = Client::with_broker(TestBroker::coordinating().await).await;
    let mut new = old.connect_again().await;
    let (_, producer) = initialize(&mut old, 4, "tx").await;
    assert_eq!(add_partition(&mut new, 3, "tx", producer, 0).await, 0);
    assert_eq!(
        end_transaction(&mut old, 3, "tx", producer, true).await.0,
        0
    );
    let retriable = KafkaError::ConcurrentTransactions.code();
    for commits in [true, false] {
        assert_eq!(add_partition(&mut new, 3, "tx", producer, 0).await, 0);
        assert_eq!(
            end_transaction(&mut old, 3, "tx", producer, commits)
                .await
                .0,
            retriable
        );
        assert_eq!(
            end_transaction(&mut old, 3, "tx", producer, commits)
                .await
                .0,
            0
        );
    }
    // A connection that the transaction has used needs no retry.
    assert_eq!(add_partition(&mut new, 3, "tx", producer, 0).await, 0);
    assert_eq!(add_partition(&mut old, 3, "tx", producer, 1).await, 0);
    assert_eq!(
        end_transaction(&mut old, 3, "tx", producer, true).await.0,
        0
    );
    // A request whose epoch identifies its transaction needs no retry either.
    assert_eq!(add_partition(&mut new, 3, "tx", producer, 0).await, 0);
    assert_eq!(
        end_transaction(&mut old, 5, "tx", producer, true).await.0,
        0
    );
}

#[tokio::test]
async fn end_txn_on_a_connection_from_before_the_coordinator_loaded_must_be_repeated() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (_, producer) = initialize(&mut client, 4, "tx").await;
    assert_eq!(add_partition(&mut client, 3, "tx", producer, 0).await, 0);
    // The broker loses the leadership and regains it.
    let image = client.broker.images.send_replace(std::sync::Arc::default());
    let coordinators = &client.broker.transactions;
    assert!(coordinators.all_local().is_empty());
    client.broker.images.send_replace(image);

    let retriable = KafkaError::ConcurrentTransactions.code();
    assert_eq!(
        end_transaction(&mut client, 3, "tx", producer, true)
            .await
            .0,
        retriable
    );
    assert_eq!(
        end_transaction(&mut client, 3, "tx", producer, true)
            .await
            .0,
        0
    );
}

async fn committed(client: &mut Client, stable_only: bool) -> (i64, i16) {
    let topic = OffsetFetchRequestTopics::default()
        .with_name(topic_name())
        .with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(Some(vec![topic]));
    let request = OffsetFetchRequest::default()
        .with_groups(vec![group])
        .with_require_stable(stable_only);
    let response = client.call(8, &request).await;
    let actual = &response.groups[0].topics[0].partitions[0];
    (actual.committed_offset, actual.error_code)
}

#[tokio::test]
async fn offsets_take_effect_when_their_transaction_commits() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (mut identity, mut last) = (initialize(&mut client, 4, "tx").await.1, -1);
    for version in versions::<TxnOffsetCommitRequest>() {
        let adds_group = version >= 5;
        if !adds_group {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(tx("tx"))
                .with_producer_id(ProducerId(identity.0))
                .with_producer_epoch(identity.1)
                .with_group_id(GroupId(text("g")));
            let response = client.call(version, &request).await;
            assert_eq!(response.error_code, 0);
        }
        let offset = TxnOffsetCommitRequestPartition::default()
            .with_committed_offset(i64::from(version))
            .with_committed_metadata(Some(text("note")));
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name())
            .with_topic_id(uuid(1))
            .with_partitions(vec![offset]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(tx("tx"))
            .with_group_id(GroupId(text("g")))
            .with_producer_id(ProducerId(identity.0))
            .with_producer_epoch(identity.1)
            .with_topics(vec![topic]);
        let response = client.call(version, &request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        let unstable = KafkaError::UnstableOffsetCommit.code();
        assert_eq!(committed(&mut client, true).await, (-1, unstable));
        assert_eq!(committed(&mut client, false).await, (last, 0));
        let api_version = if adds_group { 5 } else { 4 };
        let (error, next) = end_transaction(&mut client, api_version, "tx", identity, true).await;
        assert_eq!(error, 0);
        while committed(&mut client, true).await.1 == unstable {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        last = version.into();
        assert_eq!(committed(&mut client, true).await, (last, 0));
        if adds_group {
            identity = next;
        }
    }
    // Offsets outside a transaction would never be committed or aborted.
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(tx("tx"))
        .with_group_id(GroupId(text("g")))
        .with_producer_id(ProducerId(identity.0))
        .with_producer_epoch(identity.1)
        .with_topics(vec![
            TxnOffsetCommitRequestTopic::default()
                .with_name(topic_name())
                .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]),
        ]);
    let response = client.call(4, &request).await;
    let abortable = KafkaError::TransactionAbortable.code();
    assert_eq!(response.topics[0].partitions[0].error_code, abortable);
}

#[tokio::test]
async fn stale_member_epoch_is_reported_to_producers_as_illegal_generation() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let identity = initialize(&mut client, 4, "tx").await.1;
    // The epoch of "a" precedes its assignment, and that of "b" has not been reached.
    for (member, epoch_lag) in [("a", 1), ("b", -1)] {
        let join = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(Some(vec![topic_name()]))
            .with_topic_partitions(Some(Vec::new()));
        let joined = client.call(1, &join).await;
        assert_eq!(joined.error_code, 0);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name())
            .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(tx("tx"))
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_generation_id_or_member_epoch(joined.member_epoch - epoch_lag)
            .with_producer_id(ProducerId(identity.0))
            .with_producer_epoch(identity.1)
            .with_topics(vec![topic]);
        let response = client.call(5, &request).await;
        let illegal = KafkaError::IllegalGeneration.code();
        assert_eq!(
            response.topics[0].partitions[0].error_code, illegal,
            "{member}"
        );
    }
}

#[tokio::test]
async fn the_metrics_page_counts_transactions() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    for (id, commits) in [("a", Some(true)), ("b", Some(false)), ("open", None)] {
        let (_, identity) = initialize(&mut client, 4, id).await;
        assert_eq!(add_partition(&mut client, 3, id, identity, 0).await, 0);
        if let Some(commits) = commits {
            assert_eq!(
                end_transaction(&mut client, 4, id, identity, commits)
                    .await
                    .0,
                0
            );
        }
    }
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(tx("slow")))
        .with_transaction_timeout_ms(1);
    let response = client.call(4, &request).await;
    let slow = (response.producer_id.0, response.producer_epoch);
    assert_eq!(add_partition(&mut client, 3, "slow", slow, 0).await, 0);
    wait_for_markers(&client, 3).await;
    let lines = [
        "trimaran_broker_transactions_open 1",
        "trimaran_broker_transactions_ending 0",
        "trimaran_broker_transactions_committed_total 1",
        "trimaran_broker_transactions_aborted_total 2",
        "trimaran_broker_transactions_timed_out_total 1",
        r#"trimaran_broker_coordinators_loading{topic="__transaction_state"} 0"#,
    ];
    // The metrics are updated shortly after the last marker is written.
    let mut page = String::new();
    for _ in 0..1_000 {
        page = client.broker.metrics_page().await;
        if lines.iter().all(|line| page.lines().any(|it| it == *line)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("{lines:?} in {page}");
}

#[tokio::test]
async fn transactions_are_listed_by_a_pattern_of_their_id() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    initialize(&mut client, 4, "tx").await;
    let invalid_regex = KafkaError::InvalidRegularExpression.code();
    for (pattern, expected) in [
        (None, (0, 1)),
        (Some(""), (0, 1)),
        (Some("t."), (0, 1)),
        // The pattern must match the whole id.
        (Some("t"), (0, 0)),
        (Some("("), (invalid_regex, 0)),
    ] {
        let request =
            ListTransactionsRequest::default().with_transactional_id_pattern(pattern.map(text));
        let response = client.call(2, &request).await;
        let actual = (response.error_code, response.transaction_states.len());
        assert_eq!(actual, expected, "{pattern:?}");
    }
}

#[tokio::test]
async fn transactions_can_be_described_listed_and_forcibly_aborted() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (_, identity) = initialize(&mut client, 4, "tx").await;
    add_partition(&mut client, 3, "tx", identity, 0).await;
    add_partition(&mut client, 3, "tx", identity, 1).await;
    let request =
        DescribeTransactionsRequest::default().with_transactional_ids(vec![tx("tx"), tx("none")]);
    let response = client.call(0, &request).await;
    let [ongoing, unknown] = &response.transaction_states[..] else {
        panic!("expected two results: {response:?}");
    };
    assert_eq!(&*ongoing.transaction_state, "Ongoing");
    assert_eq!((ongoing.producer_id.0, ongoing.producer_epoch), identity);
    assert_eq!(ongoing.topics[0].partitions, [0, 1]);
    let not_found = KafkaError::TransactionalIdNotFound.code();
    assert_eq!(unknown.error_code, not_found);

    for version in versions::<ListTransactionsRequest>() {
        for (states, producer, expected_count) in [
            (&[][..], -1, 1),
            (&["Ongoing"][..], identity.0, 1),
            (&["Empty"][..], -1, 0),
            (&["Ongoing", "Odd"][..], 99, 0),
        ] {
            let producers = (producer >= 0).then_some(ProducerId(producer));
            let request = ListTransactionsRequest::default()
                .with_state_filters(states.iter().map(|state| text(state)).collect())
                .with_producer_id_filters(producers.into_iter().collect());
            let response = client.call(version, &request).await;
            assert_eq!(
                response.transaction_states.len(),
                expected_count,
                "{states:?}"
            );
            assert_eq!(
                response.unknown_state_filters.len(),
                usize::from(states.len() > 1)
            );
        }
    }

    let topics = vec![
        TopicRequest::default()
            .with_name(topic_name())
            .with_partition_indexes(vec![0, 9]),
    ];
    let response = client
        .call(0, &DescribeProducersRequest::default().with_topics(topics))
        .await;
    let errors: Vec<i16> = response.topics[0]
        .partitions
        .iter()
        .map(|it| it.error_code)
        .collect();
    assert_eq!(errors, [0, KafkaError::UnknownTopicOrPartition.code()]);

    let topic = WritableTxnMarkerTopic::default()
        .with_name(topic_name())
        .with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default()
        .with_producer_id(ProducerId(identity.0))
        .with_producer_epoch(identity.1)
        .with_topics(vec![topic]);
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    let response = client.call(1, &request).await;
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
    assert_eq!(markers(&client, 1, 0), [(identity, TransactionEnd::Abort)]);
}

fn records(identity: Identity) -> Bytes {
    let producer = BatchProducer {
        id: trimaran_types::ProducerId(identity.0),
        epoch: ProducerEpoch(identity.1),
        base_sequence: 0,
    };
    let mut builder = BatchBuilder::new(TimestampType::CreateTime)
        .producer(producer)
        .transactional();
    builder.push(Timestamp(5), None, Some(b"v"), &[]).unwrap();
    builder.build().unwrap().into_bytes()
}

#[tokio::test]
async fn transactional_records_require_a_transactional_id_and_can_be_fetched() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (_, identity) = initialize(&mut client, 4, "tx").await;
    add_partition(&mut client, 3, "tx", identity, 0).await;
    let request = produce(9, 0, records(identity), -1);
    let response = client.call(9, &request).await;
    let partition_response = &response.responses[0].partition_responses[0];
    let expected = KafkaError::TransactionalIdAuthorizationFailed;
    assert_eq!(partition_response.error_code, expected.code());
    let request = request.with_transactional_id(Some(tx("tx")));
    let response = client.call(9, &request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);

    let from = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(topic_name())
        .with_partitions(vec![from]);
    for (isolation, has_list) in [(0, false), (1, true)] {
        let request = FetchRequest::default()
            .with_isolation_level(isolation)
            .with_max_bytes(1 << 20)
            .with_topics(vec![topic.clone()]);
        let response = client.call(11, &request).await;
        let actual = &response.responses[0].partitions[0];
        // The transaction is still open, so only `read_uncommitted` returns its record.
        assert_eq!((actual.last_stable_offset, actual.high_watermark), (0, 1));
        assert_eq!(actual.aborted_transactions.is_some(), has_list);
        assert_eq!(actual.records.as_ref().unwrap().is_empty(), isolation == 1);
    }
}

#[tokio::test]
async fn partition_leader_adds_and_verifies_the_partitions_of_several_transactions() {
    let abortable = KafkaError::TransactionAbortable.code();
    let unknown = KafkaError::UnknownTopicOrPartition.code();
    let skipped = KafkaError::OperationNotAttempted.code();
    for version in 4..=*versions::<AddPartitionsToTxnRequest>().end() {
        let mut client = Client::with_broker(TestBroker::coordinating().await).await;
        let a = ("a", initialize(&mut client, 4, "a").await.1);
        let b = ("b", initialize(&mut client, 4, "b").await.1);
        for (verify_only, partitions, expected) in [
            (
                false,
                [vec![0], vec![1, 9]],
                [vec![0], vec![skipped, unknown]],
            ),
            (
                true,
                [vec![0, 1], vec![1]],
                [vec![0, abortable], vec![abortable]],
            ),
        ] {
            let entries = [a, b].into_iter().zip(partitions);
            let entries = entries.map(|((id, identity), partitions)| {
                let topic = AddPartitionsToTxnTopic::default()
                    .with_name(topic_name())
                    .with_partitions(partitions);
                AddPartitionsToTxnTransaction::default()
                    .with_transactional_id(tx(id))
                    .with_producer_id(ProducerId(identity.0))
                    .with_producer_epoch(identity.1)
                    .with_verify_only(verify_only)
                    .with_topics(vec![topic])
            });
            let request = AddPartitionsToTxnRequest::default().with_transactions(entries.collect());
            let response = client.call(version, &request).await;
            let codes = response.results_by_transaction.iter().map(|result| {
                let partitions = result.topic_results[0].results_by_partition.iter();
                partitions.map(|it| it.partition_error_code).collect()
            });
            assert_eq!(codes.collect::<Vec<Vec<i16>>>(), expected);
        }
    }
}

#[tokio::test]
async fn txn_offset_commit_6_has_topic_ids_and_reports_an_unknown_group() {
    use trimaran_kafka_wire::transactions::txn_offset_commit as wire;

    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (_, identity) = initialize(&mut client, 4, "tx").await;
    for (version, topic, generation, expected) in [
        (5, 1, 3, Some(KafkaError::IllegalGeneration)),
        (6, 1, 3, Some(KafkaError::GroupIdNotFound)),
        (6, 99, -1, Some(KafkaError::UnknownTopicId)),
        (6, 1, -1, None),
    ] {
        let request = wire::TxnOffsetCommitRequest {
            transactional_id: "tx".to_owned(),
            group_id: "g".to_owned(),
            producer_id: identity.0,
            producer_epoch: identity.1,
            generation_id_or_member_epoch: generation,
            topics: vec![wire::RequestTopic {
                name: "t".to_owned(),
                topic_id: uuid(topic),
                partitions: vec![wire::RequestPartition::default()],
            }],
            ..Default::default()
        };
        let response = client.call_declared(version, &request).await;
        let actual = &response.topics[0];
        assert_eq!(actual.partitions[0].error_code, ErrorCode::from(expected));
        assert_eq!(actual.topic_id == uuid(topic), version == 6);
    }
    let unstable = KafkaError::UnstableOffsetCommit.code();
    assert_eq!(committed(&mut client, true).await, (-1, unstable));
}

#[tokio::test]
async fn write_txn_markers_2_accepts_a_bumped_epoch_and_its_duplicate() {
    use trimaran_kafka_wire::transactions::write_txn_markers as wire;

    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let marker = wire::RequestMarker {
        producer_id: 7,
        producer_epoch: 3,
        transaction_version: 2,
        topics: vec![wire::RequestTopic {
            name: "t".to_owned(),
            partition_indexes: vec![0],
        }],
        ..Default::default()
    };
    let request = wire::WriteTxnMarkersRequest {
        markers: vec![marker],
    };
    for _ in 0..2 {
        let response = client.call_declared(2, &request).await;
        let actual = &response.markers[0].topics[0].partitions[0];
        assert_eq!(actual.error_code, ErrorCode::NONE);
    }
    assert_eq!(markers(&client, 1, 0), [((7, 3), TransactionEnd::Abort); 2]);
}
