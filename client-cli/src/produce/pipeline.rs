//! [`Pipeline`] sends the batches of the input in order, and overlaps two of them where that is safe.
//!
//! With one batch at a time, the brokers are idle while its last request is replicated. A full batch
//! therefore starts early if it shares no partition with the batch in flight. Batches start whole
//! and in order, so the sent records remain a prefix of the input.

use std::future::pending;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesOrdered;
use tokio::sync::watch;
use trimaran_types::PartitionIndex;

use super::batch::Batch;
use super::batches::{Batches, InputEvent};
use super::summary::Summary;
use super::{BadLine, Outcome, Sender};

/// The batches that have been started and not yet counted. There are at most two.
pub(super) struct Pipeline<'a> {
    sender: &'a Sender<'a>,
    batches: &'a Batches,
    in_flight: FuturesOrdered<LocalBoxFuture<'a, SentBatch>>,
    /// The partitions of the batch that started last, unless the broker chooses any of them.
    last_partitions: Option<Vec<PartitionIndex>>,
    interrupt: watch::Sender<()>,
}

/// The result of [`Pipeline::next`].
#[derive(Debug)]
pub(super) enum PipelineEvent {
    /// The oldest batch in flight has completed, and its outcomes are in the summary.
    BatchCounted,
    /// No batch is in flight, and the input needs [`Batches::set_partition_count`].
    PartitionCountNeeded,
    /// No batch is in flight, and the input is exhausted or has an invalid line.
    End(Result<(), BadLine>),
}

struct SentBatch {
    batch: Batch,
    /// The outcomes of each request, which are incomplete after an interrupt.
    outcomes: Vec<Vec<Outcome>>,
    duration: Duration,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(sender: &'a Sender<'a>, batches: &'a Batches) -> Self {
        Self {
            sender,
            batches,
            in_flight: FuturesOrdered::new(),
            last_partitions: None,
            interrupt: watch::Sender::new(()),
        }
    }

    /// Sends batches until the next event. The batches in flight remain if the future is dropped.
    pub(super) async fn next(&mut self, summary: &mut Summary) -> PipelineEvent {
        let batches = self.batches;
        loop {
            if self.in_flight.is_empty() {
                match batches.next().await {
                    InputEvent::Batch(batch) => self.start(batch),
                    InputEvent::PartitionCountNeeded => return PipelineEvent::PartitionCountNeeded,
                    InputEvent::End(end) => return PipelineEvent::End(end),
                }
            }
            let has_room = self.in_flight.len() == 1;
            let busy = self.last_partitions.clone().filter(|_| has_room);
            let overlapping = async move {
                match busy {
                    Some(busy) => batches.next_disjoint(&busy).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                // The caller may stop because of a completed batch, so that takes precedence.
                biased;
                Some(sent) = self.in_flight.next() => {
                    sent.count(summary);
                    batches.record_duration(&sent.batch, sent.duration);
                    if let Some(partition) = summary.highest_partition() {
                        batches.observe_partition(partition);
                    }
                    return PipelineEvent::BatchCounted;
                }
                batch = overlapping => self.start(batch),
            }
        }
    }

    /// Waits for the batches in flight and counts their outcomes, without starting another batch.
    pub(super) async fn drain(&mut self, summary: &mut Summary) {
        while let Some(sent) = self.in_flight.next().await {
            sent.count(summary);
        }
    }

    /// Abandons the batches in flight. Their records without a response are counted as unknown.
    pub(super) async fn interrupt(&mut self, summary: &mut Summary) {
        self.interrupt.send_replace(());
        self.drain(summary).await;
    }

    fn start(&mut self, batch: Batch) {
        self.last_partitions = batch.requests.iter().map(|it| it.partition).collect();
        let (sender, mut interrupt) = (self.sender, self.interrupt.subscribe());
        self.in_flight.push_back(Box::pin(async move {
            let started = Instant::now();
            let mut outcomes = vec![Vec::new(); batch.requests.len()];
            tokio::select! {
                biased;
                _ = interrupt.changed() => {}
                () = sender.send_batch(&batch.requests, &mut outcomes) => {}
            }
            SentBatch {
                batch,
                outcomes,
                duration: started.elapsed(),
            }
        }));
    }
}

impl SentBatch {
    /// Adds the outcomes to `summary`. Records without an outcome were interrupted.
    fn count(&self, summary: &mut Summary) {
        let reason = "interrupted before the response arrived".to_owned();
        let interrupted = Outcome::Unknown { reason };
        for (request, outcomes) in self.batch.requests.iter().zip(&self.outcomes) {
            for (index, line) in request.lines.iter().enumerate() {
                summary.count(*line, outcomes.get(index).unwrap_or(&interrupted));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use trimaran_types::{Offset, TopicName};

    use super::*;
    use crate::connection::Connection;
    use crate::produce::batch::BatchBuilder;
    use crate::produce::batch_limit::BatchLimit;
    use crate::produce::{Datum, ProduceRecord};

    /// A full batch has four requests with two of the tests' records each.
    const BATCH_RECORDS: u64 = 8;

    /// Sends an endless input to a server that never responds, and interrupts once the reader has
    /// filled `full_batches`. Returns the number of records that were sent.
    async fn sent_without_responses(partitions: u32, full_batches: u64) -> u64 {
        let (start, started) = std::sync::mpsc::channel();
        let (progress, mut lines_read) = watch::channel(0_u64);
        let batches = Batches::start(Some(partitions), move |on_record| {
            let record = ProduceRecord::new(None, Some(Datum::Text("x".repeat(400_000))));
            started.recv().unwrap();
            (1..u64::MAX).try_for_each(|line| {
                progress.send_replace(line - 1);
                on_record(line, record.borrowed())
            })
        });
        let batches = batches.unwrap();
        let largest = Batch {
            requests: Vec::new(),
            records: BatchLimit::MAX.records,
            bytes: BatchLimit::MAX.bytes,
        };
        batches.record_duration(&largest, Duration::ZERO);
        start.send(()).unwrap();
        let first_batch = lines_read.wait_for(|lines| *lines >= BATCH_RECORDS);
        drop(first_batch.await.unwrap());

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::ZERO);
        let mut summary = Summary::new(topic.clone());
        let mut pipeline = Pipeline::new(&sender, &batches);
        tokio::select! {
            biased;
            event = pipeline.next(&mut summary) => panic!("{event:?}"),
            _ = lines_read.wait_for(|lines| *lines >= full_batches * BATCH_RECORDS) => {}
        }
        pipeline.interrupt(&mut summary).await;
        assert_eq!(summary.acknowledged(), 0);
        summary.sent()
    }

    #[tokio::test]
    async fn two_batches_for_different_partitions_are_in_flight_together() {
        assert_eq!(sent_without_responses(12, 3).await, 2 * BATCH_RECORDS);
    }

    #[tokio::test]
    async fn batch_waits_for_an_earlier_batch_that_shares_a_partition() {
        assert_eq!(sent_without_responses(6, 2).await, BATCH_RECORDS);
    }

    #[test]
    fn in_flight_records_count_as_unknown_on_interrupt() {
        let mut builder = BatchBuilder::new(None, 0);
        for line in [1, 2] {
            assert!(builder.try_push(line, ProduceRecord::new(None, None).borrowed()));
        }
        let acknowledged = Outcome::Acknowledged {
            partition: PartitionIndex(0),
            offset: Offset(7),
        };
        let sent = SentBatch {
            batch: builder.take().unwrap(),
            outcomes: vec![vec![acknowledged]],
            duration: Duration::ZERO,
        };
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        sent.count(&mut summary);
        assert_eq!((summary.sent(), summary.acknowledged()), (2, 1));
        let text = summary.text();
        assert!(text.contains("1 UNKNOWN"), "{text}");
    }
}
