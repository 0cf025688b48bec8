//! Tests that a duplicate from an idempotent producer gets the original's offsets, and is not
//! acknowledged before the original.

use std::time::Duration;

use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{KafkaError, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::super::PartitionError;
use super::fixture::{
    Fixture, LOCAL, PEER, SHORT_TIMEOUT, code_and_outcome, fixture, gated_fixture,
};

const LONG: Duration = Duration::from_secs(20);

fn producer_batch(producer: i64, sequence: i32, count: i32) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
        id: ProducerId(producer),
        epoch: ProducerEpoch(0),
        base_sequence: sequence,
    });
    for number in sequence..sequence + count {
        let value = format!("{producer}:{number}");
        builder
            .push(Timestamp(1), None, Some(value.as_bytes()), &[])
            .unwrap();
    }
    builder.build().unwrap()
}

impl Fixture {
    async fn send(
        &self,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        within: Duration,
    ) -> Result<Option<Offset>, PartitionError> {
        let response = self.handle.append(batches, acks, within).await;
        response.map(|response| response.base_offset)
    }
}

#[tokio::test]
async fn duplicate_waits_until_the_original_is_replicated() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    fixture.peer_fetches(0, 0, 0).await;
    // The first attempt times out while only the leader has the batch.
    let error = fixture
        .send(
            vec![producer_batch(7, 0, 2)],
            RequiredAcks::All,
            SHORT_TIMEOUT,
        )
        .await
        .unwrap_err();
    assert_eq!(code_and_outcome(&error).1, Some("unknown"));
    let error = fixture
        .send(
            vec![producer_batch(7, 0, 2)],
            RequiredAcks::All,
            SHORT_TIMEOUT,
        )
        .await
        .unwrap_err();
    assert_eq!(
        code_and_outcome(&error),
        (Some(KafkaError::RequestTimedOut), Some("unknown"))
    );
    assert_eq!(fixture.handle.status().log_end, Offset(2));

    // New records and the duplicate wait together, and the duplicate completes first.
    let next = fixture.send(vec![producer_batch(8, 0, 1)], RequiredAcks::All, LONG);
    let again = fixture.send(vec![producer_batch(7, 0, 2)], RequiredAcks::All, LONG);
    let follow = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(3))
            .await;
        fixture.peer_fetches(2, 2, 0).await;
        fixture.peer_fetches(3, 3, 0).await;
    };
    let (next, again, ()) = tokio::join!(next, again, follow);
    assert_eq!(next.unwrap(), Some(Offset(2)));
    assert_eq!(again.unwrap(), Some(Offset(0)));
    // Below the high watermark there is nothing to wait for.
    let again = fixture
        .send(vec![producer_batch(7, 0, 2)], RequiredAcks::All, LONG)
        .await;
    assert_eq!(again.unwrap(), Some(Offset(0)));
    assert_eq!(fixture.handle.status().log_end, Offset(3));
    assert_eq!(fixture.read(0, 0).await.unwrap(), ["7:0", "7:1", "8:0"]);
}

#[tokio::test]
async fn duplicate_waits_until_the_original_is_synced() {
    let (fixture, gate) = gated_fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    gate.close();
    let first = fixture
        .send(
            vec![producer_batch(7, 0, 1)],
            RequiredAcks::All,
            SHORT_TIMEOUT,
        )
        .await;
    let again = fixture
        .send(
            vec![producer_batch(7, 0, 1)],
            RequiredAcks::All,
            SHORT_TIMEOUT,
        )
        .await;
    for error in [first.unwrap_err(), again.unwrap_err()] {
        assert_eq!(
            code_and_outcome(&error),
            (Some(KafkaError::RequestTimedOut), Some("unknown"))
        );
    }
    let leader_only = fixture
        .send(vec![producer_batch(7, 0, 1)], RequiredAcks::Leader, LONG)
        .await;
    assert_eq!(leader_only.unwrap(), Some(Offset(0)));
    gate.open();
    let again = fixture
        .send(vec![producer_batch(7, 0, 1)], RequiredAcks::All, LONG)
        .await;
    assert_eq!(again.unwrap(), Some(Offset(0)));
    assert_eq!(fixture.handle.status().log_end, Offset(1));
}

#[tokio::test]
async fn sequence_error_fails_only_its_own_request() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let all = RequiredAcks::All;
    // Sent together, so that they share one write.
    let (a, b, c, d) = tokio::join!(
        fixture.send(vec![producer_batch(1, 0, 1)], all, LONG),
        fixture.send(
            vec![producer_batch(2, 0, 1), producer_batch(1, 5, 1)],
            all,
            LONG
        ),
        fixture.send(
            vec![producer_batch(2, 4, 2), producer_batch(1, 0, 1)],
            all,
            LONG
        ),
        fixture.send(vec![producer_batch(1, 1, 1)], all, LONG),
    );
    assert_eq!(a.unwrap(), Some(Offset(0)));
    let rejected = b.unwrap_err();
    assert_eq!(
        code_and_outcome(&rejected),
        (
            Some(KafkaError::OutOfOrderSequenceNumber),
            Some("nothing-written")
        )
    );
    // Its last batch is a duplicate, so it waits for the earlier one.
    assert_eq!(c.unwrap(), Some(Offset(1)));
    assert_eq!(d.unwrap(), Some(Offset(3)));
    assert_eq!(
        fixture.read(0, 0).await.unwrap(),
        ["1:0", "2:4", "2:5", "1:1"]
    );
}

/// A duplicate needs no space. If the broker reported it as unwritten, the client might resend it
/// under another producer id.
#[tokio::test]
async fn duplicate_is_acknowledged_while_the_disk_is_full() {
    let (fixture, disk) = gated_fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let first = vec![producer_batch(7, 0, 20)];
    let base = fixture
        .send(first.clone(), RequiredAcks::Leader, LONG)
        .await;
    assert_eq!(base.unwrap(), Some(Offset(0)));
    disk.set_full(true);
    tokio::time::pause();
    let error = fixture.append(&["a"], RequiredAcks::Leader).await;
    assert!(matches!(error, Err(PartitionError::NoSpace { .. })));
    let repeated = fixture.send(first, RequiredAcks::Leader, LONG).await;
    assert_eq!(repeated.unwrap(), Some(Offset(0)));
    assert_eq!(disk.failed_writes(), 1);
}
