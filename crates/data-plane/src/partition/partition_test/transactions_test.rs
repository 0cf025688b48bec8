//! Tests transaction verification, the last stable offset and aborted transactions on a leader.

use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd,
};
use trimaran_replication::leader::Outcome;
use trimaran_types::replica::{AbortedRange, Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::super::{
    AppendOrder, AppendOrigin, PartitionError, PartitionRecords, VerificationGuard,
};
use super::fixture::{Fixture, LOCAL, LONG, batch, fixture};

fn transactional_batch(producer: i64, sequence: i32) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime)
        .producer(BatchProducer {
            id: ProducerId(producer),
            epoch: ProducerEpoch(0),
            base_sequence: sequence,
        })
        .transactional();
    builder.push(Timestamp(1), None, Some(b"v"), &[]).unwrap();
    builder.build().unwrap()
}

impl Fixture {
    async fn write(
        &self,
        origin: AppendOrigin,
        batch: RecordBatch,
    ) -> Result<Option<Offset>, PartitionError> {
        let (order, acks) = (AppendOrder::default(), RequiredAcks::All);
        let appended = self
            .handle
            .append_ordered(order, origin, vec![batch], acks, LONG);
        appended.await.map(|appended| appended.base_offset)
    }

    async fn expect_unverified(
        &self,
        origin: AppendOrigin,
        batch: RecordBatch,
    ) -> VerificationGuard {
        match self.write(origin, batch).await {
            Err(PartitionError::UnverifiedTransaction { guard: mark, .. }) => mark,
            other => panic!("{other:?}"),
        }
    }

    async fn end(&self, producer: i64, end: TransactionEnd, timestamp: i64) {
        let marker = EndMarker {
            end,
            coordinator_epoch: 0,
            timestamp: Timestamp(timestamp),
        };
        let batch = marker.to_batch(ProducerId(producer), ProducerEpoch(0));
        let origin = AppendOrigin::Coordinator(None);
        self.write(origin, batch).await.unwrap();
    }

    async fn committed(&self) -> PartitionRecords {
        let query = ReadQuery {
            offset: self.handle.status().log_start,
            bytes_max: 1 << 20,
            bytes_min: 1,
            wait_ms: 0,
            isolation: Isolation::ReadCommitted,
        };
        self.handle.read(&query).await.unwrap()
    }
}

#[tokio::test]
async fn first_append_of_a_transaction_requires_verification() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let mark = fixture
        .expect_unverified(AppendOrigin::Client, transactional_batch(1, 0))
        .await;
    let checked = AppendOrigin::VerifiedClient(mark);
    let first = fixture
        .write(checked, transactional_batch(1, 0))
        .await
        .unwrap();
    assert_eq!(first, Some(Offset(0)));
    // Later appends in the same transaction need no verification.
    let second = fixture
        .write(AppendOrigin::Client, transactional_batch(1, 1))
        .await
        .unwrap();
    assert_eq!(second, Some(Offset(1)));
    fixture.end(1, TransactionEnd::Commit, 10).await;

    // The transaction ends between verification and the append.
    let before = fixture
        .expect_unverified(AppendOrigin::Client, transactional_batch(1, 2))
        .await;
    fixture.end(1, TransactionEnd::Abort, 20).await;
    let checked = AppendOrigin::VerifiedClient(before);
    let now = fixture
        .expect_unverified(checked, transactional_batch(1, 2))
        .await;
    assert_ne!(now, before);
    let checked = AppendOrigin::VerifiedClient(now);
    assert!(
        fixture
            .write(checked, transactional_batch(1, 2))
            .await
            .is_ok()
    );
    let producers = fixture.handle.producers().await.unwrap();
    assert_eq!(producers.len(), 1);
    assert_eq!(producers[0].transaction_start, Some(Offset(4)));
}

#[tokio::test]
async fn the_second_batch_of_a_transaction_cannot_overtake_the_rejected_first_one() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    // Producer 1's batch is rejected as unverified. Producer 2's request times out before that check.
    let mark = fixture
        .expect_unverified(AppendOrigin::Client, transactional_batch(1, 0))
        .await;
    let (batches, timeout) = (vec![transactional_batch(2, 0)], std::time::Duration::ZERO);
    let (order, acks) = (AppendOrder::default(), RequiredAcks::All);
    let expired =
        (fixture.handle).append_ordered(order, AppendOrigin::Client, batches, acks, timeout);
    assert_eq!(
        expired.await.unwrap_err().kafka_error(),
        KafkaError::RequestTimedOut
    );
    let verified = AppendOrigin::VerifiedClient(mark);
    for producer in [1, 2] {
        let second = fixture
            .write(verified, transactional_batch(producer, 1))
            .await;
        assert_eq!(
            second.unwrap_err().kafka_error(),
            KafkaError::OutOfOrderSequenceNumber
        );
        fixture
            .write(verified, transactional_batch(producer, 0))
            .await
            .unwrap();
        fixture
            .write(AppendOrigin::Client, transactional_batch(producer, 1))
            .await
            .unwrap();
    }
    // Retention may have deleted the earlier batches of a producer, so it can start anywhere.
    fixture
        .write(verified, transactional_batch(3, 57))
        .await
        .unwrap();
}

#[tokio::test]
async fn coordinator_append_with_a_stale_leader_epoch_is_rejected() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 4, 1).await;
    let write = |epoch| {
        let origin = AppendOrigin::Coordinator(Some(LeaderEpoch(epoch)));
        fixture.write(origin, batch(&["state"]))
    };
    assert_eq!(write(4).await.unwrap(), Some(Offset(0)));
    fixture.lead(&[LOCAL], 5, 1).await;
    let error = write(4).await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotLeaderOrFollower);
    assert_eq!(error.outcome(), Outcome::NothingWritten);
    assert_eq!(write(5).await.unwrap(), Some(Offset(1)));
}

#[tokio::test]
async fn read_committed_stops_at_open_transactions_and_lists_aborted() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    for producer in [1, 2] {
        let mark = fixture
            .expect_unverified(AppendOrigin::Client, transactional_batch(producer, 0))
            .await;
        let checked = AppendOrigin::VerifiedClient(mark);
        fixture
            .write(checked, transactional_batch(producer, 0))
            .await
            .unwrap();
    }
    fixture.append_one("outside").await;
    let records = fixture.committed().await;
    assert!(records.bytes.is_empty());
    assert_eq!(
        (records.last_stable, records.high_watermark),
        (Offset(0), Offset(3))
    );
    let bounds = fixture.handle.offsets().unwrap();
    assert_eq!(bounds.end_for(Isolation::ReadCommitted), Offset(0));
    assert_eq!(fixture.read(0, 0).await.unwrap().len(), 3);

    fixture.end(1, TransactionEnd::Abort, 10).await;
    let records = fixture.committed().await;
    assert_eq!(records.last_stable, Offset(1));
    let aborted = AbortedRange {
        producer: ProducerId(1),
        first: Offset(0),
        last: Offset(3),
    };
    assert_eq!(records.aborted, [aborted]);
    fixture.end(2, TransactionEnd::Commit, 11).await;
    let records = fixture.committed().await;
    assert_eq!(
        (records.last_stable, records.high_watermark),
        (Offset(5), Offset(5))
    );
    assert_eq!(records.aborted, [aborted]);
}

#[tokio::test]
async fn last_stable_offset_follows_the_log_start_into_an_open_transaction() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let guard = fixture
        .expect_unverified(AppendOrigin::Client, transactional_batch(1, 0))
        .await;
    for sequence in 0..3 {
        let origin = match sequence {
            0 => AppendOrigin::VerifiedClient(guard),
            _ => AppendOrigin::Client,
        };
        let batch = transactional_batch(1, sequence);
        fixture.write(origin, batch).await.unwrap();
    }
    fixture.append_one("outside").await;
    let deleted = fixture.handle.delete_records(Offset(2), LONG).await;
    assert_eq!(deleted.unwrap(), Offset(2));

    let records = fixture.committed().await;
    assert_eq!(
        (records.log_start, records.last_stable),
        (Offset(2), Offset(2))
    );
    assert!(records.bytes.is_empty(), "the transaction is still open");
    assert_eq!(
        fixture.handle.offsets().unwrap().last_stable,
        Some(Offset(2))
    );

    fixture.end(1, TransactionEnd::Abort, 10).await;
    let records = fixture.committed().await;
    assert_eq!(records.last_stable, Offset(5));
    let aborted = AbortedRange {
        producer: ProducerId(1),
        first: Offset(0),
        last: Offset(4),
    };
    assert_eq!(records.aborted, [aborted]);
}

#[tokio::test]
async fn delayed_bumped_marker_does_not_end_the_next_transaction() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let abort = |epoch| {
        let marker = EndMarker {
            end: TransactionEnd::Abort,
            coordinator_epoch: 0,
            timestamp: Timestamp(1),
        };
        let batch = marker.to_bumped_batch(ProducerId(1), ProducerEpoch(epoch));
        fixture.write(AppendOrigin::Coordinator(None), batch)
    };
    assert_eq!(abort(0).await.unwrap(), Some(Offset(0)));
    assert_eq!(abort(0).await.unwrap(), Some(Offset(1)), "a retry succeeds");
    let first = || transactional_batch(1, 0);
    let guard = fixture
        .expect_unverified(AppendOrigin::Client, first())
        .await;
    let verified = AppendOrigin::VerifiedClient(guard);
    fixture.write(verified, first()).await.unwrap();

    let error = abort(0).await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::InvalidProducerEpoch);
    assert_eq!(fixture.committed().await.last_stable, Offset(2));
    assert_eq!(abort(1).await.unwrap(), Some(Offset(3)));
    assert_eq!(fixture.committed().await.last_stable, Offset(4));
}
