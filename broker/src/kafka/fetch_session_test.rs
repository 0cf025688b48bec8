//! Fetch sessions, over partitions in memory.

use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use trimaran_types::KafkaError;

use super::fetch_test::of_two;
use super::kafka_test::{Client, batch, fetch, produce, versions};
use crate::routing::fake::partition;

/// The partitions of an answer, each with whether it has records.
fn named(told: &FetchResponse) -> Vec<(i32, bool)> {
    assert_eq!(told.error_code, 0);
    let found = told.responses.iter().flat_map(|topic| &topic.partitions);
    let has_records = |records: Option<&bytes::Bytes>| records.is_some_and(|it| !it.is_empty());
    let named = found.map(|it| (it.partition_index, has_records(it.records.as_ref())));
    named.collect()
}

/// The fetch of a session that names these partitions, each with its offset.
fn step(version: i16, (id, epoch): (i32, i32), changed: &[(i32, i64)]) -> FetchRequest {
    let mut request = fetch(version, 0).with_session_id(id);
    request.session_epoch = epoch;
    let from = request.topics[0].partitions.remove(0);
    let changed = changed.iter().map(|&(partition, offset)| {
        let from = from.clone().with_partition(partition);
        from.with_fetch_offset(offset)
    });
    request.topics[0].partitions.extend(changed);
    request
}

async fn with_a_record_in_two() -> Client {
    of_two(&batch(&["a"]).into_bytes()).await.0
}

#[tokio::test]
async fn a_session_is_told_and_tells_only_what_is_new() {
    for version in 7..=*versions::<FetchRequest>().end() {
        let mut client = with_a_record_in_two().await;
        let both = step(version, (0, 0), &[(0, 1), (1, 1)]);
        let told = client.ask(version, &both).await;
        assert_eq!(named(&told), [(0, false), (1, false)]);
        let id = told.session_id;
        let told = client.ask(version, &step(version, (id, 1), &[])).await;
        assert_eq!((told.session_id, named(&told)), (id, vec![]));

        let records = batch(&["b"]).into_bytes();
        client.ask(9, &produce(9, 1, records, -1)).await;
        // Until the client says that it has them, the records come again.
        for epoch in [2, 3] {
            let told = client.ask(version, &step(version, (id, epoch), &[])).await;
            assert_eq!(named(&told), [(1, true)]);
        }

        let mut back = step(version, (id, 4), &[(0, 0)]);
        let gone = ForgottenTopic::default().with_partitions(vec![1]);
        back.forgotten_topics_data.push(match version {
            13.. => gone.with_topic_id(back.topics[0].topic_id),
            _ => gone.with_topic(back.topics[0].topic.clone()),
        });
        assert_eq!(named(&client.ask(version, &back).await), [(0, true)]);
    }
}

#[tokio::test]
async fn full_answers_serve_the_partitions_of_a_session_in_turn() {
    let mut client = with_a_record_in_two().await;
    let both = step(12, (0, 0), &[(0, 0), (1, 0)]).with_max_bytes(1);
    let told = client.ask(12, &both).await;
    assert_eq!(named(&told), [(0, true), (1, false)]);
    for (epoch, served) in [(1, 1), (2, 0), (3, 1)] {
        let next = step(12, (told.session_id, epoch), &[]).with_max_bytes(1);
        assert_eq!(named(&client.ask(12, &next).await), [(served, true)]);
    }
}

#[tokio::test]
async fn a_session_hears_of_an_error_while_it_lasts_and_of_its_end() {
    let mut client = with_a_record_in_two().await;
    let id = client
        .ask(12, &step(12, (0, 0), &[(0, 1)]))
        .await
        .session_id;
    let not_leader = KafkaError::NotLeaderOrFollower.code();
    for (epoch, leads, expected) in [
        (1, false, &[not_leader][..]),
        (2, false, &[not_leader]),
        (3, true, &[0]),
        (4, true, &[]),
    ] {
        client.broker.partitions.open(partition(1, 0), leads);
        let told = client.ask(12, &step(12, (id, epoch), &[])).await;
        let found = told.responses.iter().flat_map(|topic| &topic.partitions);
        let errors: Vec<_> = found.map(|it| it.error_code).collect();
        assert_eq!(errors, expected, "epoch {epoch}");
    }
}

#[tokio::test]
async fn a_fetch_that_is_not_the_next_of_its_session_is_refused() {
    let mut client = with_a_record_in_two().await;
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
            .ask(12, &step(12, (0, 0), &[(0, 1)]))
            .await
            .session_id;
        let wrong = step(version, (id ^ other_id, epoch), &[]);
        let told = client.ask(version, &wrong).await;
        assert_eq!((told.error_code, told.session_id), (expected.code(), 0));
    }
    // A client that has lost its connection names the old session while it asks for a new one.
    let id = client
        .ask(12, &step(12, (0, 0), &[(0, 1)]))
        .await
        .session_id;
    let mut again = client.another().await;
    let told = again.ask(12, &step(12, (id, 1), &[])).await;
    assert_eq!(told.error_code, not_found.code());
    let told = again.ask(12, &step(12, (id, 0), &[(0, 0)])).await;
    assert!(told.session_id > 0 && named(&told) == [(0, true)]);
}

#[tokio::test]
async fn without_memory_for_a_session_a_client_fetches_without_one() {
    let mut client = with_a_record_in_two().await;
    let budget = std::sync::Arc::clone(&client.broker.app.fetch_session_budget);
    let id = client
        .ask(12, &step(12, (0, 0), &[(0, 1)]))
        .await
        .session_id;
    let mut others = budget.share();
    assert!(budget.used_bytes() > 0 && others.grow(budget.free_bytes()));
    let told = client.ask(12, &step(12, (id, 1), &[(1, 0)])).await;
    assert_eq!(told.error_code, KafkaError::FetchSessionIdNotFound.code());
    let told = client.ask(12, &step(12, (0, 0), &[(0, 1), (1, 0)])).await;
    assert_eq!(told.session_id, 0);
    assert_eq!(named(&told), [(0, false), (1, true)]);

    drop(others);
    let id = client
        .ask(12, &step(12, (0, 0), &[(0, 1)]))
        .await
        .session_id;
    let told = client.ask(12, &step(12, (id, -1), &[(0, 1)])).await;
    assert_eq!((told.session_id, budget.used_bytes()), (0, 0));
}
