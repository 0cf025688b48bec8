//! Tests of fetch sessions against in-memory partitions.

use std::sync::Arc;

use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_replicas::partition;
use trimaran_types::KafkaError;

use super::fetch_test::client_with_two_partitions;
use crate::test_client::{Client, batch, fetch, produce, versions};

/// Returns the index of each partition in a response, and whether it has records.
fn returned_partitions(response: &FetchResponse) -> Vec<(i32, bool)> {
    assert_eq!(response.error_code, 0);
    let partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    let has_records = |records: Option<&bytes::Bytes>| records.is_some_and(|it| !it.is_empty());
    let summaries = partitions.map(|it| (it.partition_index, has_records(it.records.as_ref())));
    summaries.collect()
}

/// Builds a fetch in a session that adds or updates the given partitions and offsets.
fn session_fetch(version: i16, id: i32, epoch: i32, changed: &[(i32, i64)]) -> FetchRequest {
    let mut request = fetch(version, 0).with_session_id(id);
    request.session_epoch = epoch;
    let template = request.topics[0].partitions.remove(0);
    let changed = changed.iter().map(|&(partition, offset)| {
        let template = template.clone().with_partition(partition);
        template.with_fetch_offset(offset)
    });
    request.topics[0].partitions.extend(changed);
    request
}

async fn client_with_two_filled_partitions() -> Client {
    client_with_two_partitions(&batch(&["a"]).into_bytes())
        .await
        .0
}

#[tokio::test]
async fn incremental_fetch_returns_only_changed_partitions() {
    for version in 7..=*versions::<FetchRequest>().end() {
        let mut client = client_with_two_filled_partitions().await;
        let both = session_fetch(version, 0, 0, &[(0, 1), (1, 1)]);
        let response = client.call(version, &both).await;
        assert_eq!(returned_partitions(&response), [(0, false), (1, false)]);
        let id = response.session_id;
        let response = client
            .call(version, &session_fetch(version, id, 1, &[]))
            .await;
        assert_eq!(
            (response.session_id, returned_partitions(&response)),
            (id, vec![])
        );

        let records = batch(&["b"]).into_bytes();
        client.call(9, &produce(9, 1, records, -1)).await;
        // The records are returned again until the client advances its fetch offset.
        for epoch in [2, 3] {
            let response = client
                .call(version, &session_fetch(version, id, epoch, &[]))
                .await;
            assert_eq!(returned_partitions(&response), [(1, true)]);
        }

        let mut rewind = session_fetch(version, id, 4, &[(0, 0)]);
        let forgotten = ForgottenTopic::default().with_partitions(vec![1]);
        rewind.forgotten_topics_data.push(match version {
            13.. => forgotten.with_topic_id(rewind.topics[0].topic_id),
            _ => forgotten.with_topic(rewind.topics[0].topic.clone()),
        });
        assert_eq!(
            returned_partitions(&client.call(version, &rewind).await),
            [(0, true)]
        );
    }
}

#[tokio::test]
async fn idle_partitions_are_read_only_after_they_or_the_acls_change() {
    let mut client = client_with_two_filled_partitions().await;
    let broker = Arc::clone(&client.broker);
    let counted = std::cell::Cell::new(0);
    let take_reads = || {
        let total = broker.partitions.read_count();
        total - counted.replace(total)
    };
    let both = session_fetch(12, 0, 0, &[(0, 1), (1, 1)]);
    let id = client.call(12, &both).await.session_id;
    assert_eq!(take_reads(), 2);
    client.call(12, &session_fetch(12, id, 1, &[])).await;
    assert_eq!(take_reads(), 0);

    // The append follows a request that makes the broker read partition 0, so the fetch is waiting.
    let mut producer = client.connect_again().await;
    let append = async {
        while take_reads() == 0 {
            tokio::task::yield_now().await;
        }
        let records = batch(&["b"]).into_bytes();
        producer.call(9, &produce(9, 1, records, -1)).await;
    };
    let waiting = session_fetch(12, id, 2, &[(0, 1)]);
    let waiting = waiting.with_min_bytes(1).with_max_wait_ms(60_000);
    let (response, ()) = tokio::join!(client.call(12, &waiting), append);
    assert_eq!(returned_partitions(&response), [(1, true)]);
    assert_eq!(take_reads(), 1);

    client.call(12, &session_fetch(12, id, 3, &[(1, 2)])).await;
    assert_eq!(take_reads(), 1);
    broker.edit_image(|_| {});
    client.call(12, &session_fetch(12, id, 4, &[])).await;
    assert_eq!(take_reads(), 0);
    broker.allow("other", Operation::Describe, Resource::CLUSTER);
    client.call(12, &session_fetch(12, id, 5, &[])).await;
    assert_eq!(take_reads(), 2);
}

#[tokio::test]
async fn idle_session_reports_the_deletion_of_its_topic() {
    let mut client = client_with_two_filled_partitions().await;
    let id = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
        .await
        .session_id;
    client
        .broker
        .edit_image(|image| image.topics = Default::default());
    let response = client.call(12, &session_fetch(12, id, 1, &[])).await;
    let error = response.responses[0].partitions[0].error_code;
    assert_eq!(error, KafkaError::UnknownTopicOrPartition.code());
}

#[tokio::test]
async fn rack_does_not_make_a_leader_without_a_selector_read_idle_partitions() {
    let mut client = client_with_two_filled_partitions().await;
    let both = session_fetch(12, 0, 0, &[(0, 1), (1, 1)]).with_rack_id("a".into());
    let id = client.call(12, &both).await.session_id;
    let reads = client.broker.partitions.read_count();
    // The wait outlasts the interval of the checks for a nearer replica.
    let waiting = session_fetch(12, id, 1, &[]).with_rack_id("a".into());
    client
        .call(12, &waiting.with_min_bytes(1).with_max_wait_ms(200))
        .await;
    client
        .call(12, &session_fetch(12, id, 2, &[]).with_rack_id("a".into()))
        .await;
    assert_eq!(client.broker.partitions.read_count(), reads);
}

#[tokio::test]
async fn change_of_a_forgotten_partition_is_not_reported() {
    let mut client = client_with_two_filled_partitions().await;
    let both = session_fetch(12, 0, 0, &[(0, 1), (1, 1)]);
    let id = client.call(12, &both).await.session_id;
    let mut forget = session_fetch(12, id, 1, &[]);
    let forgotten = ForgottenTopic::default().with_topic(forget.topics[0].topic.clone());
    forget.forgotten_topics_data = vec![forgotten.with_partitions(vec![1])];
    client.call(12, &forget).await;
    let records = batch(&["b"]).into_bytes();
    client.call(9, &produce(9, 1, records, -1)).await;
    let response = client.call(12, &session_fetch(12, id, 2, &[])).await;
    assert_eq!(returned_partitions(&response), []);
    let response = client.call(12, &session_fetch(12, id, 3, &[(1, 1)])).await;
    assert_eq!(returned_partitions(&response), [(1, true)]);
}

#[tokio::test]
async fn full_responses_rotate_through_session_partitions() {
    let mut client = client_with_two_filled_partitions().await;
    let both = session_fetch(12, 0, 0, &[(0, 0), (1, 0)]).with_max_bytes(1);
    let response = client.call(12, &both).await;
    assert_eq!(returned_partitions(&response), [(0, true), (1, false)]);
    for (epoch, served) in [(1, 1), (2, 0), (3, 1)] {
        let next = session_fetch(12, response.session_id, epoch, &[]).with_max_bytes(1);
        assert_eq!(
            returned_partitions(&client.call(12, &next).await),
            [(served, true)]
        );
    }
}

#[tokio::test]
async fn session_repeats_a_partition_error_and_reports_recovery() {
    let mut client = client_with_two_filled_partitions().await;
    let id = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
        .await
        .session_id;
    let not_leader = KafkaError::NotLeaderOrFollower.code();
    for (epoch, leads, expected) in [
        (1, false, &[not_leader][..]),
        (2, false, &[not_leader]),
        (3, true, &[0]),
        (4, true, &[]),
    ] {
        client
            .broker
            .partitions
            .set_leading(partition(1, 0), leads)
            .await;
        let response = client.call(12, &session_fetch(12, id, epoch, &[])).await;
        let partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        let errors: Vec<_> = partitions.map(|it| it.error_code).collect();
        assert_eq!(errors, expected, "epoch {epoch}");
    }
}

#[tokio::test]
async fn fetch_with_wrong_session_id_or_epoch_is_rejected() {
    let mut client = client_with_two_filled_partitions().await;
    let (not_found, invalid_epoch) = (
        KafkaError::FetchSessionIdNotFound,
        KafkaError::InvalidFetchSessionEpoch,
    );
    for (version, other_id, epoch, expected) in [
        (12, 1, 1, not_found),
        (13, 0, 1, KafkaError::FetchSessionTopicIdError),
        (12, 0, 2, invalid_epoch),
    ] {
        let id = client
            .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
            .await
            .session_id;
        let invalid_request = session_fetch(version, id ^ other_id, epoch, &[]);
        let response = client.call(version, &invalid_request).await;
        assert_eq!(
            (response.error_code, response.session_id),
            (expected.code(), 0)
        );
    }
    // After reconnecting, a client sends its old session id when it opens a new session.
    let id = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
        .await
        .session_id;
    let mut reconnected = client.connect_again().await;
    let response = reconnected.call(12, &session_fetch(12, id, 1, &[])).await;
    assert_eq!(response.error_code, not_found.code());
    let response = reconnected
        .call(12, &session_fetch(12, id, 0, &[(0, 0)]))
        .await;
    assert!(response.session_id > 0 && returned_partitions(&response) == [(0, true)]);
}

#[tokio::test]
async fn fetch_is_sessionless_when_session_memory_is_exhausted() {
    let mut client = client_with_two_filled_partitions().await;
    let budget = std::sync::Arc::clone(&client.broker.app.memory.fetch_sessions);
    let id = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
        .await
        .session_id;
    let mut other_share = budget.share();
    assert!(budget.used_bytes() > 0 && other_share.grow(budget.free_bytes()));
    let response = client.call(12, &session_fetch(12, id, 1, &[(1, 0)])).await;
    assert_eq!(
        response.error_code,
        KafkaError::FetchSessionIdNotFound.code()
    );
    let response = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1), (1, 0)]))
        .await;
    assert_eq!(response.session_id, 0);
    assert_eq!(returned_partitions(&response), [(0, false), (1, true)]);

    drop(other_share);
    let id = client
        .call(12, &session_fetch(12, 0, 0, &[(0, 1)]))
        .await
        .session_id;
    let response = client.call(12, &session_fetch(12, id, -1, &[(0, 1)])).await;
    assert_eq!((response.session_id, budget.used_bytes()), (0, 0));
}
