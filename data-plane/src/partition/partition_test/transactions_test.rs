//! Transactions as a leader's log has them: taken when they were checked, held back from readers until they
//! end, and told of when they were aborted.

use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd,
};
use trimaran_replication::leader::Outcome;
use trimaran_types::replica::{Aborted, Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::super::{Author, PartitionError, ProducerMark, Records, Turn};
use super::fixture::{Fixture, LONG, OWN, batch, fixture};

fn sent(producer: i64, sequence: i32) -> RecordBatch {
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
        author: Author,
        batch: RecordBatch,
    ) -> Result<Option<Offset>, PartitionError> {
        let (turn, acks) = (Turn::default(), RequiredAcks::All);
        let appended = self
            .handle
            .append_in_turn(turn, author, vec![batch], acks, LONG);
        appended.await.map(|appended| appended.base_offset)
    }

    async fn unchecked(&self, author: Author, batch: RecordBatch) -> ProducerMark {
        match self.write(author, batch).await {
            Err(PartitionError::UncheckedTransaction { mark, .. }) => mark,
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
        let author = Author::Coordinator(None);
        self.write(author, batch).await.unwrap();
    }

    async fn committed(&self) -> Records {
        let query = ReadQuery {
            offset: Offset(0),
            bytes_max: 1 << 20,
            bytes_min: 1,
            wait_ms: 0,
            isolation: Isolation::ReadCommitted,
        };
        self.handle.read(&query).await.unwrap()
    }
}

#[tokio::test]
async fn the_first_records_of_a_transaction_are_taken_once_it_was_checked() {
    let fixture = fixture();
    fixture.lead(&[OWN], 0, 1).await;
    let mark = fixture.unchecked(Author::Client, sent(1, 0)).await;
    let checked = Author::CheckedClient(mark);
    let first = fixture.write(checked, sent(1, 0)).await.unwrap();
    assert_eq!(first, Some(Offset(0)));
    // The others are of the same transaction.
    let second = fixture.write(Author::Client, sent(1, 1)).await.unwrap();
    assert_eq!(second, Some(Offset(1)));
    fixture.end(1, TransactionEnd::Commit, 10).await;

    // It ends between the check and the append.
    let before = fixture.unchecked(Author::Client, sent(1, 2)).await;
    fixture.end(1, TransactionEnd::Abort, 20).await;
    let checked = Author::CheckedClient(before);
    let now = fixture.unchecked(checked, sent(1, 2)).await;
    assert_ne!(now, before);
    let checked = Author::CheckedClient(now);
    assert!(fixture.write(checked, sent(1, 2)).await.is_ok());
    let producers = fixture.handle.producers().await.unwrap();
    assert_eq!(producers.len(), 1);
    assert_eq!(producers[0].transaction_first, Some(Offset(4)));
}

#[tokio::test]
async fn the_second_batch_of_a_transaction_cannot_overtake_the_rejected_first_one() {
    let fixture = fixture();
    fixture.lead(&[OWN], 0, 1).await;
    // Producer 1 fails the verification, and the request of producer 2 times out before it.
    let mark = fixture.unchecked(Author::Client, sent(1, 0)).await;
    let (batches, timeout) = (vec![sent(2, 0)], std::time::Duration::ZERO);
    let (turn, acks) = (Turn::default(), RequiredAcks::All);
    let expired = (fixture.handle).append_in_turn(turn, Author::Client, batches, acks, timeout);
    assert_eq!(
        expired.await.unwrap_err().kafka_error(),
        KafkaError::RequestTimedOut
    );
    let verified = Author::CheckedClient(mark);
    for producer in [1, 2] {
        let second = fixture.write(verified, sent(producer, 1)).await;
        assert_eq!(
            second.unwrap_err().kafka_error(),
            KafkaError::OutOfOrderSequenceNumber
        );
        fixture.write(verified, sent(producer, 0)).await.unwrap();
        fixture
            .write(Author::Client, sent(producer, 1))
            .await
            .unwrap();
    }
    // Retention may have deleted the earlier batches of a producer, so it can start anywhere.
    fixture.write(verified, sent(3, 57)).await.unwrap();
}

#[tokio::test]
async fn a_coordinator_writes_only_to_the_log_that_it_knows() {
    let fixture = fixture();
    fixture.lead(&[OWN], 4, 1).await;
    let write = |epoch| {
        let author = Author::Coordinator(Some(LeaderEpoch(epoch)));
        fixture.write(author, batch(&["state"]))
    };
    assert_eq!(write(4).await.unwrap(), Some(Offset(0)));
    fixture.lead(&[OWN], 5, 1).await;
    let refused = write(4).await.unwrap_err();
    assert_eq!(refused.kafka_error(), KafkaError::NotLeaderOrFollower);
    assert_eq!(refused.outcome(), Outcome::NothingWritten);
    assert_eq!(write(5).await.unwrap(), Some(Offset(1)));
}

#[tokio::test]
async fn readers_of_committed_records_wait_for_the_end_and_hear_what_was_aborted() {
    let fixture = fixture();
    fixture.lead(&[OWN], 0, 1).await;
    for producer in [1, 2] {
        let mark = fixture.unchecked(Author::Client, sent(producer, 0)).await;
        let checked = Author::CheckedClient(mark);
        fixture.write(checked, sent(producer, 0)).await.unwrap();
    }
    fixture.append_one("outside").await;
    let found = fixture.committed().await;
    assert!(found.bytes.is_empty());
    assert_eq!(
        (found.last_stable, found.high_watermark),
        (Offset(0), Offset(3))
    );
    let bounds = fixture.handle.offsets().unwrap();
    assert_eq!(bounds.end_for(Isolation::ReadCommitted), Offset(0));
    assert_eq!(fixture.read(0, 0).await.unwrap().len(), 3);

    fixture.end(1, TransactionEnd::Abort, 10).await;
    let found = fixture.committed().await;
    assert_eq!(found.last_stable, Offset(1));
    let aborted = Aborted {
        producer: ProducerId(1),
        first: Offset(0),
        last: Offset(3),
    };
    assert_eq!(found.aborted, [aborted]);
    fixture.end(2, TransactionEnd::Commit, 11).await;
    let found = fixture.committed().await;
    assert_eq!(
        (found.last_stable, found.high_watermark),
        (Offset(5), Offset(5))
    );
    assert_eq!(found.aborted, [aborted]);
}
