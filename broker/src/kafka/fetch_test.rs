//! What a fetch is answered with, and when, over partitions in memory.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use trimaran_types::KafkaError;

use super::kafka_test::{Client, batch, fetch, produce};

/// The same fetch by a client that knows this leader epoch.
fn in_epoch(mut request: FetchRequest, epoch: i32) -> FetchRequest {
    request.topics[0].partitions[0].current_leader_epoch = epoch;
    request
}

/// The answer to a fetch that would wait for a minute.
async fn at_once(client: &mut Client, request: FetchRequest) -> FetchResponse {
    let request = request.with_max_wait_ms(60_000);
    let asked = tokio::time::timeout(Duration::from_secs(20), client.ask(12, &request));
    asked.await.expect("nothing to wait for")
}

#[tokio::test]
async fn nobody_waits_for_more_than_there_is_room_for() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    let room = i32::try_from(records.len()).unwrap();
    for number in [0, 1] {
        client
            .ask(9, &produce(9, number, records.clone(), -1))
            .await;
    }
    let full = fetch(12, 0).with_max_bytes(room).with_min_bytes(room + 1);
    let told = at_once(&mut client, full).await;
    let found = told.responses[0].partitions[0].records.as_ref();
    assert_eq!(found.map(|it| it.len()), Some(records.len()));

    // The second partition wants nothing, and has something.
    let mut none = fetch(12, 0).with_min_bytes(room + 1);
    let mut second = none.topics[0].partitions[0].clone();
    (second.partition, second.partition_max_bytes) = (1, 0);
    none.topics[0].partitions.push(second);
    let told = at_once(&mut client, none).await;
    let found = told.responses[0].partitions.iter();
    let found = found.map(|it| it.records.as_ref().map_or(0, |it| it.len()));
    assert_eq!(found.collect::<Vec<_>>(), [records.len(), 0]);
}

#[tokio::test]
async fn too_few_records_are_not_read_again_for_every_append() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.ask(9, &produce(9, 0, records.clone(), -1)).await;
    // Here it looks as if more came all the time.
    let request = fetch(12, 0).with_min_bytes(100_000).with_max_wait_ms(100);
    let told = client.ask(12, &request).await;
    let found = told.responses[0].partitions[0].records.as_ref();
    assert_eq!(found.map(|it| it.len()), Some(records.len()));
    let reads = client.broker.partitions.reads.load(Ordering::Relaxed);
    assert!(reads < 100, "{reads} reads in a tenth of a second");
}

#[tokio::test]
async fn an_answer_leaves_room_for_others_and_waits_for_its_own_without_records() {
    let mut client = Client::connected().await;
    let large = "a".repeat(700_000);
    let records = batch(&[&large]).into_bytes();
    for _ in 0..5 {
        client.ask(9, &produce(9, 0, records.clone(), -1)).await;
    }
    let broker = std::sync::Arc::clone(&client.broker);
    let reads = || broker.partitions.reads.load(Ordering::Relaxed);
    let mut request = fetch(12, 0).with_max_bytes(i32::MAX);
    request.topics[0].partitions[0].partition_max_bytes = i32::MAX;

    let mut others = broker.app.answer_budget.share();
    let memory = broker.app.answer_budget.free_bytes();
    assert!(others.grow(memory));
    client.send(12, &request).await;
    while reads() == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    others.shrink_to(memory / 2);
    assert!(client.frame().await.len() > records.len());
    assert!(reads() > 1, "it kept what it had read");

    // Two fit into its part of what is free, and three do not.
    client.send(12, &request).await;
    let answered = client.frame().await.len() / records.len();
    assert_eq!(answered, 2, "of {} bytes", memory / 2);
}

/// A client of two partitions that have these records, and its fetch.
pub(super) async fn of_two(records: &Bytes) -> (Client, FetchRequest) {
    let mut client = Client::connected().await;
    for number in [0, 1] {
        let records = records.clone();
        client.ask(9, &produce(9, number, records, -1)).await;
    }
    let mut both = fetch(12, 0);
    let mut second = both.topics[0].partitions[0].clone();
    second.partition = 1;
    both.topics[0].partitions.push(second);
    (client, both)
}

#[tokio::test]
async fn a_full_answer_needs_no_word_of_the_controllers() {
    let records = batch(&["a"]).into_bytes();
    let (mut client, both) = of_two(&records).await;
    let are_silent = &client.broker.partitions.controllers_are_silent;
    are_silent.store(true, Ordering::Relaxed);
    let room = i32::try_from(records.len()).unwrap();
    let told = at_once(&mut client, both.with_max_bytes(room)).await;
    let second = &told.responses[0].partitions[1];
    assert_eq!((second.error_code, second.high_watermark), (0, 1));
}

#[tokio::test]
async fn what_is_read_for_who_knows_another_epoch_keeps_no_room() {
    let records = batch(&["a"]).into_bytes();
    let (mut client, mut both) = of_two(&records).await;
    for from in &mut both.topics[0].partitions {
        from.current_leader_epoch = 5;
    }
    let mut others = client.broker.app.answer_budget.share();
    let memory = client.broker.app.answer_budget.free_bytes();
    // There is room for one of them.
    assert!(others.grow(memory - records.len()));
    let told = at_once(&mut client, both).await;
    let errors = told.responses[0].partitions.iter().map(|it| it.error_code);
    let expected = KafkaError::UnknownLeaderEpoch.code();
    assert_eq!(errors.collect::<Vec<_>>(), [expected; 2]);
}

#[tokio::test]
async fn what_kafka_s_clients_write_and_read_is_counted() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.ask(9, &produce(9, 0, records.clone(), -1)).await;
    // A batch that is refused was not taken.
    client.ask(9, &produce(9, -1, records.clone(), -1)).await;
    client.ask(12, &fetch(12, 0)).await;
    let page = client.broker.get("/metrics").await.text;
    for (name, value) in [
        ("produced_records", 2),
        ("produced_bytes", records.len()),
        ("fetched_records", 2),
        ("fetched_bytes", records.len()),
    ] {
        let line = format!("trimaran_broker_{name}_total {value}\n");
        assert!(page.contains(&line), "no {line} in {page}");
    }
}

#[tokio::test]
async fn who_knows_another_epoch_hears_of_that_before_its_offset_is_judged() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.ask(9, &produce(9, 0, records, -1)).await;
    for (epoch, expected) in [
        (-1, KafkaError::OffsetOutOfRange),
        (0, KafkaError::OffsetOutOfRange),
        (5, KafkaError::UnknownLeaderEpoch),
    ] {
        let told = client.ask(12, &in_epoch(fetch(12, 99), epoch)).await;
        let found = &told.responses[0].partitions[0];
        assert_eq!(found.error_code, expected.code(), "epoch {epoch}");
    }
}
