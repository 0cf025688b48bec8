//! [`Batches`] groups records into batches as they are read. It never waits to fill a batch.

use tokio::sync::mpsc;

use super::input::{NumberedRecord, RecordCallback, StopReason};
use super::{BadLine, ProduceRecord};
use crate::failure::{Failure, Result};

/// Maximum number of records per request.
const BATCH_RECORDS_MAX: usize = 500;

/// Maximum bytes per request. A larger record is sent alone.
const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Records read ahead of the sender.
const READ_AHEAD_RECORDS: usize = 1_000;

/// Consecutive records of one format.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) records: Vec<ProduceRecord>,
    /// The line on which each record starts, counted from 1.
    pub(super) lines: Vec<u64>,
}

/// Batches of input records. A dedicated thread reads the input, because reading a pipe blocks.
#[derive(Debug)]
pub(super) struct Batches {
    records: mpsc::Receiver<Result<NumberedRecord, BadLine>>,
    /// Holds a token while a record above [`BATCH_BYTES_MAX`] is queued, so that only one is read ahead.
    large_record: std::sync::mpsc::Receiver<()>,
    pending_record: Option<NumberedRecord>,
    pending_error: Option<BadLine>,
}

impl Batches {
    /// Spawns a thread that runs `read`, which passes each parsed record to its callback.
    pub(super) fn start(
        read: impl FnOnce(&mut RecordCallback<'_>) -> Result<(), StopReason> + Send + 'static,
    ) -> Result<Self> {
        let (sender, records) = mpsc::channel(READ_AHEAD_RECORDS);
        let (large_sender, large_record) = std::sync::mpsc::sync_channel(1);
        let read_input = move || {
            let send = |numbered_record| {
                sender
                    .blocking_send(numbered_record)
                    .map_err(|_| StopReason::Cancelled)
            };
            let mut take = |numbered_record: NumberedRecord| {
                if numbered_record.1.size() > BATCH_BYTES_MAX {
                    large_sender.send(()).map_err(|_| StopReason::Cancelled)?;
                }
                send(Ok(numbered_record))
            };
            if let Err(StopReason::Bad(bad)) = read(&mut take) {
                // If the receiver was dropped, the error is no longer needed.
                let _ = send(Err(bad));
            }
        };
        std::thread::Builder::new()
            .name("input".to_owned())
            .spawn(read_input)
            .map_err(|error| Failure::failed(format!("cannot start a thread: {error}")))?;
        Ok(Self {
            records,
            large_record,
            pending_record: None,
            pending_error: None,
        })
    }

    /// Returns the next batch: at least one record, plus any others already read.
    ///
    /// An invalid line ends the input. Its error is returned after the records that precede it.
    pub(super) async fn next(&mut self) -> Option<Result<Batch, BadLine>> {
        if let Some(error) = self.pending_error.take() {
            self.records.close();
            return Some(Err(error));
        }
        let first = match self.pending_record.take() {
            Some(record) => record,
            None => match self.records.recv().await? {
                Ok(record) => record,
                Err(error) => return Some(Err(error)),
            },
        };
        let (line, first) = first;
        let (mut bytes, format) = (first.size(), first.format());
        if bytes > BATCH_BYTES_MAX {
            // Take the token so that the reader can queue another large record. The token is present,
            // because the reader stored it before it queued this record.
            let _ = self.large_record.try_recv();
        }
        let mut batch = Batch {
            records: vec![first],
            lines: vec![line],
        };
        while batch.records.len() < BATCH_RECORDS_MAX {
            match self.records.try_recv() {
                Ok(Ok((line, record)))
                    if bytes + record.size() <= BATCH_BYTES_MAX && record.format() == format =>
                {
                    bytes += record.size();
                    batch.records.push(record);
                    batch.lines.push(line);
                }
                Ok(Ok(numbered_record)) => {
                    self.pending_record = Some(numbered_record);
                    break;
                }
                Ok(Err(error)) => {
                    self.pending_error = Some(error);
                    break;
                }
                Err(_) => break,
            }
        }
        Some(Ok(batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::Datum;

    /// Returns the line numbers in each batch of `records`, and the error that ended the input, if
    /// any.
    async fn collect_batches(
        records: Vec<Datum>,
        end: Result<(), StopReason>,
    ) -> (Vec<Vec<u64>>, Option<BadLine>) {
        let mut batches = Batches::start(move |take| {
            for (value, line) in records.into_iter().zip(1..) {
                take((line, ProduceRecord::new(None, Some(value))))?;
            }
            end
        })
        .unwrap();
        let mut lines = Vec::new();
        while let Some(batch) = batches.next().await {
            match batch {
                Ok(batch) => {
                    assert_eq!(batch.records.len(), batch.lines.len());
                    lines.push(batch.lines);
                }
                Err(error) => return (lines, Some(error)),
            }
        }
        (lines, None)
    }

    fn text(text: &str) -> Datum {
        Datum::Text(text.to_owned())
    }

    #[tokio::test]
    async fn every_record_is_returned_once_in_bounded_batches() {
        let (batches, error) = collect_batches(vec![text("x"); 1_234], Ok(())).await;
        assert_eq!(error, None);
        assert!(batches.iter().all(|lines| lines.len() <= BATCH_RECORDS_MAX));
        assert_eq!(batches.concat(), (1..=1_234).collect::<Vec<u64>>());
    }

    #[tokio::test]
    async fn large_records_make_small_batches() {
        let (batches, error) = collect_batches(vec![text(&"x".repeat(400_000)); 5], Ok(())).await;
        assert_eq!(error, None);
        assert_eq!(batches.concat(), [1, 2, 3, 4, 5]);
        assert!(batches.iter().all(|lines| lines.len() <= 2), "{batches:?}");
    }

    #[tokio::test]
    async fn records_above_the_batch_size_are_sent_alone() {
        let large = || text(&"x".repeat(BATCH_BYTES_MAX + 1));
        let records = vec![large(), large(), text("a"), large(), large()];
        assert_eq!(
            collect_batches(records, Ok(())).await.0,
            [[1], [2], [3], [4], [5]]
        );
    }

    #[tokio::test]
    async fn batches_have_one_format_and_preserve_order() {
        let json = || Datum::json("1", 1).unwrap();
        let (batches, _) =
            collect_batches(vec![text("a"), json(), text("b"), json()], Ok(())).await;
        assert_eq!(batches, [[1], [2], [3], [4]]);
    }

    #[tokio::test]
    async fn a_bad_line_comes_after_the_records_before_it() {
        let bad = BadLine::TooLong { line: 3 };
        let (batches, error) =
            collect_batches(vec![text("a"), text("b")], Err(bad.clone().into())).await;
        assert_eq!((batches.concat(), error), (vec![1, 2], Some(bad)));
    }
}
