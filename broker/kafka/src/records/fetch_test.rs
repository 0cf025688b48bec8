//! Tests of the content and timing of fetch responses against in-memory partitions.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use trimaran_test_replicas::{image, partition};
use trimaran_types::KafkaError;

use crate::test_client::{Client, batch, fetch, produce};

/// Sets the current leader epoch of the request's first partition.
fn with_leader_epoch(mut request: FetchRequest, epoch: i32) -> FetchRequest {
    request.topics[0].partitions[0].current_leader_epoch = epoch;
    request
}

/// Sends a fetch with a maximum wait of one minute, and fails if the broker waits.
async fn fetch_expecting_no_wait(client: &mut Client, request: FetchRequest) -> FetchResponse {
    let request = request.with_max_wait_ms(60_000);
    let pending = tokio::time::timeout(Duration::from_secs(20), client.call(12, &request));
    pending.await.expect("the fetch should not wait")
}

#[tokio::test]
async fn fetch_does_not_wait_for_more_than_its_size_limits_allow() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    let batch_bytes = i32::try_from(records.len()).unwrap();
    for index in [0, 1] {
        client
            .call(9, &produce(9, index, records.clone(), -1))
            .await;
    }
    let full = fetch(12, 0)
        .with_max_bytes(batch_bytes)
        .with_min_bytes(batch_bytes + 1);
    let response = fetch_expecting_no_wait(&mut client, full).await;
    let fetched = response.responses[0].partitions[0].records.as_ref();
    assert_eq!(fetched.map(|it| it.len()), Some(records.len()));

    // The second partition has records, but its size limit is zero.
    let mut request_with_zero_limit = fetch(12, 0).with_min_bytes(batch_bytes + 1);
    let mut second = request_with_zero_limit.topics[0].partitions[0].clone();
    (second.partition, second.partition_max_bytes) = (1, 0);
    request_with_zero_limit.topics[0].partitions.push(second);
    let response = fetch_expecting_no_wait(&mut client, request_with_zero_limit).await;
    let fetched = response.responses[0].partitions.iter();
    let fetched = fetched.map(|it| it.records.as_ref().map_or(0, |it| it.len()));
    assert_eq!(fetched.collect::<Vec<_>>(), [records.len(), 0]);
}

#[tokio::test]
async fn fetch_below_min_bytes_does_not_reread_on_every_change() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.call(9, &produce(9, 0, records.clone(), -1)).await;
    let partitions = Arc::clone(&client.broker.partitions);
    let keep_changing = async {
        loop {
            partitions
                .append_in_transaction(partition(1, 0), &["b"])
                .await;
            tokio::task::yield_now().await;
        }
    };
    // The open transaction raises the high watermark, but gives this reader no records.
    let request = fetch(12, 0)
        .with_min_bytes(100_000)
        .with_isolation_level(1)
        .with_max_wait_ms(100);
    let response = tokio::select! {
        response = client.call(12, &request) => response,
        never = keep_changing => never,
    };
    let fetched = response.responses[0].partitions[0].records.as_ref();
    assert_eq!(fetched.map(|it| it.len()), Some(records.len()));
    let reads = partitions.read_count();
    assert!(reads < 100, "{reads} reads in a tenth of a second");
}

#[tokio::test]
async fn fetch_limits_its_memory_and_holds_no_records_while_waiting() {
    let mut client = Client::connected().await;
    let large = "a".repeat(700_000);
    let records = batch(&[&large]).into_bytes();
    for _ in 0..5 {
        client.call(9, &produce(9, 0, records.clone(), -1)).await;
    }
    let broker = std::sync::Arc::clone(&client.broker);
    let reads = || broker.partitions.read_count();
    let mut request = fetch(12, 0).with_max_bytes(i32::MAX);
    request.topics[0].partitions[0].partition_max_bytes = i32::MAX;

    let mut other_share = broker.app.memory.responses.share();
    let memory = broker.app.memory.responses.free_bytes();
    assert!(other_share.grow(memory));
    client.send(12, &request).await;
    while reads() == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    other_share.shrink_to(memory / 2);
    assert!(client.read_frame().await.len() > records.len());
    assert!(
        reads() > 1,
        "the fetch held its records while it waited for memory"
    );

    // Two batches fit into the response's share of the free memory, and three do not.
    client.send(12, &request).await;
    let batch_count = client.read_frame().await.len() / records.len();
    assert_eq!(batch_count, 2, "of {} bytes", memory / 2);
}

/// Produces `records` to two partitions, and returns the client and a fetch request for both.
pub(super) async fn client_with_two_partitions(records: &Bytes) -> (Client, FetchRequest) {
    let mut client = Client::connected().await;
    for index in [0, 1] {
        let records = records.clone();
        client.call(9, &produce(9, index, records, -1)).await;
    }
    let mut both = fetch(12, 0);
    let mut second = both.topics[0].partitions[0].clone();
    second.partition = 1;
    both.topics[0].partitions.push(second);
    (client, both)
}

#[tokio::test]
async fn almost_full_response_does_not_read_every_other_partition_in_vain() {
    let records = batch(&["a"]).into_bytes();
    let mut client = Client::connected().await;
    client.broker.set_image(image("t", &[Some(1); 20])).await;
    let mut request = fetch(12, 0);
    let template = request.topics[0].partitions.remove(0);
    for index in 0..20 {
        let write = produce(9, index, records.clone(), -1);
        client.call(9, &write).await;
        let partition = template.clone().with_partition(index);
        request.topics[0].partitions.push(partition);
    }
    let request = request.with_max_bytes(i32::try_from(records.len()).unwrap() + 1);
    let response = fetch_expecting_no_wait(&mut client, request).await;
    assert_eq!(response.responses[0].partitions.len(), 20);
    assert_eq!(client.broker.partitions.read_count(), 3);
}

#[tokio::test]
async fn full_response_reports_offsets_without_controllers() {
    let records = batch(&["a"]).into_bytes();
    let (mut client, both) = client_with_two_partitions(&records).await;
    client.broker.partitions.set_controllers_unreachable(true);
    let batch_bytes = i32::try_from(records.len()).unwrap();
    let response = fetch_expecting_no_wait(&mut client, both.with_max_bytes(batch_bytes)).await;
    let second = &response.responses[0].partitions[1];
    assert_eq!((second.error_code, second.high_watermark), (0, 1));
}

#[tokio::test]
async fn read_with_wrong_epoch_releases_its_memory() {
    let records = batch(&["a"]).into_bytes();
    let (mut client, mut both) = client_with_two_partitions(&records).await;
    for partition in &mut both.topics[0].partitions {
        partition.current_leader_epoch = 5;
    }
    let mut other_share = client.broker.app.memory.responses.share();
    let memory = client.broker.app.memory.responses.free_bytes();
    // The memory suffices for only one of the two batches.
    assert!(other_share.grow(memory - records.len()));
    let response = fetch_expecting_no_wait(&mut client, both).await;
    let errors = response.responses[0]
        .partitions
        .iter()
        .map(|it| it.error_code);
    let expected = KafkaError::UnknownLeaderEpoch.code();
    assert_eq!(errors.collect::<Vec<_>>(), [expected; 2]);
}

#[tokio::test]
async fn metrics_count_produced_and_fetched_records() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.call(9, &produce(9, 0, records.clone(), -1)).await;
    // A rejected batch is not counted.
    client.call(9, &produce(9, -1, records.clone(), -1)).await;
    client.call(12, &fetch(12, 0)).await;
    let page = client.broker.metrics_page().await;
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
async fn epoch_error_takes_precedence_over_offset_out_of_range() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]).into_bytes();
    client.call(9, &produce(9, 0, records, -1)).await;
    for (epoch, expected) in [
        (-1, KafkaError::OffsetOutOfRange),
        (0, KafkaError::OffsetOutOfRange),
        (5, KafkaError::UnknownLeaderEpoch),
    ] {
        let response = client
            .call(12, &with_leader_epoch(fetch(12, 99), epoch))
            .await;
        let fetched = &response.responses[0].partitions[0];
        assert_eq!(fetched.error_code, expected.code(), "epoch {epoch}");
    }
}
