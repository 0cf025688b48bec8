//! [`Batches`] groups records into batches as they are read. It never waits to fill a batch.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;
use trimaran_types::PartitionIndex;

use super::batch::{Batch, BatchBuilder};
use super::input::{RecordCallback, StopReason};
use super::{BadLine, RecordRef};
use crate::failure::{Failure, Result};

/// Batches of input records. A dedicated thread reads the input, because reading a pipe blocks. It
/// fills the next batch while the previous one is sent, and reads no further ahead.
#[derive(Debug)]
pub(super) struct Batches(Arc<Shared>);

/// The result of waiting for input.
#[derive(Debug)]
pub(super) enum InputEvent {
    /// These records are ready to be sent.
    Batch(Batch),
    /// A record that was copied from another topic needs [`Batches::set_partition_count`].
    PartitionCountNeeded,
    /// The input is exhausted, or has an invalid line. All records before that have been returned.
    End(Result<(), BadLine>),
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// Wakes the sender when there is an event.
    has_event: Notify,
    /// Wakes the reader when it may be able to continue.
    can_continue: Condvar,
}

#[derive(Debug)]
struct State {
    builder: BatchBuilder,
    /// Whether the reader has a record that does not fit into the open batch.
    is_batch_full: bool,
    /// The partition count to which source partitions are reduced. It does not change once it is
    /// known, so that the records of a source partition stay together.
    partitions: Option<u32>,
    needs_partitions: bool,
    end: Option<Result<(), BadLine>>,
    is_cancelled: bool,
}

impl Batches {
    /// Spawns a thread that runs `read`, which passes each parsed record to its callback.
    /// `partitions` is the topic's partition count, if it is known.
    pub(super) fn start(
        partitions: Option<u32>,
        read: impl FnOnce(&mut RecordCallback<'_>) -> Result<(), StopReason> + Send + 'static,
    ) -> Result<Self> {
        let state = State {
            builder: BatchBuilder::new(partitions, rand::random()),
            is_batch_full: false,
            partitions,
            needs_partitions: false,
            end: None,
            is_cancelled: false,
        };
        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            has_event: Notify::new(),
            can_continue: Condvar::new(),
        });
        let batches = Self(Arc::clone(&shared));
        std::thread::Builder::new()
            .name("input".to_owned())
            .spawn(move || shared.read_input(read))
            .map_err(|error| Failure::failed(format!("cannot start a thread: {error}")))?;
        Ok(batches)
    }

    /// Waits for the next event. A batch has at least one record, plus any others already read.
    pub(super) async fn next(&self) -> InputEvent {
        loop {
            if let Some(event) = self.take_event() {
                return event;
            }
            self.0.has_event.notified().await;
        }
    }

    /// Waits for a batch that cannot grow any more and writes to none of the `busy` partitions. A
    /// batch that can still grow is not returned, because small requests cost more per record.
    pub(super) async fn next_disjoint(&self, busy: &[PartitionIndex]) -> Batch {
        loop {
            if let Some(batch) = self.take_disjoint(busy) {
                return batch;
            }
            self.0.has_event.notified().await;
        }
    }

    /// Adapts the size of later batches to the time that `batch` took to send.
    pub(super) fn record_duration(&self, batch: &Batch, duration: Duration) {
        let limit = &mut self.0.state.lock().builder.next_limit;
        *limit = limit.after_batch(batch.records, batch.bytes, duration);
    }

    /// Makes each later batch a single request if `partition` is beyond the known partition count,
    /// because the partitions of keys can then no longer be predicted.
    pub(super) fn observe_partition(&self, partition: PartitionIndex) {
        let partitions = &mut self.0.state.lock().builder.partitions;
        partitions.take_if(|count| partition.0 >= *count);
    }

    /// Supplies the topic's partition count after [`InputEvent::PartitionCountNeeded`].
    pub(super) fn set_partition_count(&self, partitions: u32) {
        let mut state = self.0.state.lock();
        state.partitions = Some(partitions);
        state.builder.partitions = Some(partitions);
        state.needs_partitions = false;
        self.0.can_continue.notify_one();
    }

    fn take_batch(&self, state: &mut State) -> Option<Batch> {
        let batch = state.builder.take()?;
        state.is_batch_full = false;
        self.0.can_continue.notify_one();
        Some(batch)
    }

    fn take_disjoint(&self, busy: &[PartitionIndex]) -> Option<Batch> {
        let mut state = self.0.state.lock();
        let can_grow = !state.is_batch_full && state.end.is_none();
        if can_grow || !state.builder.is_disjoint_from(busy) {
            return None;
        }
        self.take_batch(&mut state)
    }

    fn take_event(&self) -> Option<InputEvent> {
        let mut state = self.0.state.lock();
        if let Some(batch) = self.take_batch(&mut state) {
            return Some(InputEvent::Batch(batch));
        }
        if state.needs_partitions {
            return Some(InputEvent::PartitionCountNeeded);
        }
        state.end.clone().map(InputEvent::End)
    }
}

impl Drop for Batches {
    fn drop(&mut self) {
        self.0.state.lock().is_cancelled = true;
        self.0.can_continue.notify_one();
    }
}

impl Shared {
    fn read_input(&self, read: impl FnOnce(&mut RecordCallback<'_>) -> Result<(), StopReason>) {
        let mut last_line = 0;
        let on_record: &mut RecordCallback<'_> = &mut |line, record| {
            last_line = line;
            self.push(line, record)
        };
        // After a panic, the sender must neither wait forever nor report success.
        let end = match catch_unwind(AssertUnwindSafe(|| read(on_record))) {
            Ok(Ok(()) | Err(StopReason::Cancelled)) => Ok(()),
            Ok(Err(StopReason::Bad(bad))) => Err(bad),
            Err(_) => Err(BadLine::Unreadable {
                line: last_line + 1,
                cause: "internal error; please report this bug".to_owned(),
            }),
        };
        self.state.lock().end = Some(end);
        self.has_event.notify_one();
    }

    /// Adds `record` to the next batch. Blocks while that is full.
    fn push(&self, line: u64, record: RecordRef<'_>) -> Result<(), StopReason> {
        let mut state = self.state.lock();
        while !state.is_cancelled {
            let was_empty = state.builder.is_empty();
            match record.with_partition_modulo(state.partitions) {
                Some(record) if state.builder.try_push(line, record) => {
                    if was_empty {
                        self.has_event.notify_one();
                    }
                    return Ok(());
                }
                Some(_) => state.is_batch_full = true,
                None => state.needs_partitions = true,
            }
            self.has_event.notify_one();
            self.can_continue.wait(&mut state);
        }
        Err(StopReason::Cancelled)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::produce::batch_limit::{BatchLimit, INITIAL_RECORDS};
    use crate::produce::{Datum, ProduceRecord};

    fn record() -> ProduceRecord {
        ProduceRecord::new(None, Some(Datum::Text("x".to_owned())))
    }

    fn start(records: u64, end: Result<(), StopReason>) -> Batches {
        let batches = Batches::start(Some(3), move |on_record| {
            (1..=records).try_for_each(|line| on_record(line, record().borrowed()))?;
            end
        });
        batches.unwrap()
    }

    /// Returns the line numbers in each batch, and the error that ended the input, if any.
    async fn collect(batches: &Batches) -> (Vec<Vec<u64>>, Result<(), BadLine>) {
        let mut lines = Vec::new();
        loop {
            match batches.next().await {
                InputEvent::Batch(batch) => {
                    lines.push(batch.requests.into_iter().flat_map(|it| it.lines).collect());
                }
                InputEvent::PartitionCountNeeded => panic!("no record has a partition"),
                InputEvent::End(end) => return (lines, end),
            }
        }
    }

    async fn next_body(batches: &Batches) -> bytes::Bytes {
        match batches.next().await {
            InputEvent::Batch(mut batch) => batch.requests.remove(0).body,
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn every_record_is_returned_once_in_bounded_batches() {
        let (batches, end) = collect(&start(1_234, Ok(()))).await;
        assert_eq!(end, Ok(()));
        assert!(batches.iter().all(|lines| lines.len() <= INITIAL_RECORDS));
        assert_eq!(batches.concat(), (1..=1_234).collect::<Vec<u64>>());
    }

    #[tokio::test]
    async fn a_bad_line_comes_after_the_records_before_it() {
        let bad = BadLine::TooLong { line: 3 };
        let (batches, end) = collect(&start(2, Err(bad.clone().into()))).await;
        assert_eq!((batches.concat(), end), (vec![1, 2], Err(bad)));
    }

    #[tokio::test]
    async fn a_panic_of_the_reader_is_an_error() {
        let batches = Batches::start(None, |_| panic!("a bug")).unwrap();
        let (_, end) = collect(&batches).await;
        assert!(matches!(end, Err(BadLine::Unreadable { line: 1, .. })));
    }

    #[tokio::test]
    async fn record_is_returned_while_the_reader_waits_for_more_input() {
        let (input, lines) = mpsc::channel();
        let batches = Batches::start(None, move |on_record| {
            let mut lines = lines.iter();
            lines.try_for_each(|line| on_record(line, record().borrowed()))
        });
        let batches = batches.unwrap();
        for line in 1..=3 {
            input.send(line).unwrap();
            assert_eq!(next_body(&batches).await, r#"{"records":[{"value":"x"}]}"#);
        }
    }

    #[tokio::test]
    async fn copied_record_waits_for_the_partition_count() {
        let copied = record().with_source_partition(Some(PartitionIndex(7)));
        let batches = Batches::start(None, move |on_record| on_record(1, copied.borrowed()));
        let batches = batches.unwrap();
        let event = batches.next().await;
        assert!(matches!(event, InputEvent::PartitionCountNeeded));
        batches.set_partition_count(3);
        let expected = r#"{"records":[{"partition":1,"value":"x"}]}"#;
        assert_eq!(next_body(&batches).await, expected);
    }

    #[tokio::test]
    async fn batch_overlaps_another_only_when_it_cannot_grow() {
        let (input, lines) = mpsc::channel();
        let batches = Batches::start(Some(12), move |on_record| {
            let mut lines = lines.iter();
            lines.try_for_each(|line| on_record(line, record().borrowed()))
        });
        let batches = batches.unwrap();
        batches.0.state.lock().builder.next_limit = BatchLimit::MAX;
        input.send(1).unwrap();
        batches.0.has_event.notified().await;
        assert!(batches.take_disjoint(&[]).is_none());
        (2..=40_001).for_each(|line| input.send(line).unwrap());
        assert_eq!(batches.next_disjoint(&[]).await.records, 40_000);
        drop(input);
        assert_eq!(batches.next_disjoint(&[]).await.records, 1);
    }

    #[test]
    fn added_partition_ends_concurrent_requests() {
        let batches = start(0, Ok(()));
        batches.observe_partition(PartitionIndex(2));
        assert_eq!(batches.0.state.lock().builder.partitions, Some(3));
        batches.observe_partition(PartitionIndex(3));
        assert_eq!(batches.0.state.lock().builder.partitions, None);
    }
}
