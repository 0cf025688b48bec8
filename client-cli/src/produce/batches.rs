//! [`Batches`]: records as they are read, in batches. Gives what is there, and never waits to fill one.

use tokio::sync::mpsc;

use super::input::{Found, Stop, Take};
use super::{BadLine, ProduceRecord};
use crate::failure::{Failure, Result};

/// Records in one request, at most.
const BATCH_RECORDS_MAX: usize = 500;

/// Bytes in one request, at most; a single larger record goes alone.
const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Records read ahead of the sender.
const READ_AHEAD_RECORDS: usize = 1_000;

/// Consecutive records of one format.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) records: Vec<ProduceRecord>,
    /// The line where each begins, from 1.
    pub(super) lines: Vec<u64>,
}

/// The input, read by a thread of its own: reading a pipe blocks.
#[derive(Debug)]
pub(super) struct Batches {
    records: mpsc::Receiver<Result<Found, BadLine>>,
    /// Holds a token while a record above [`BATCH_BYTES_MAX`] is queued, so that only one is read ahead.
    large_record: std::sync::mpsc::Receiver<()>,
    held: Option<Found>,
    failed: Option<BadLine>,
}

impl Batches {
    /// Starts `read`, which hands on each record as it is found.
    pub(super) fn start(
        read: impl FnOnce(&mut Take<'_>) -> Result<(), Stop> + Send + 'static,
    ) -> Result<Self> {
        let (sender, records) = mpsc::channel(READ_AHEAD_RECORDS);
        let (large_sender, large_record) = std::sync::mpsc::sync_channel(1);
        let take_all = move || {
            let send = |found| sender.blocking_send(found).map_err(|_| Stop::Unwanted);
            let mut take = |found: Found| {
                if found.1.size() > BATCH_BYTES_MAX {
                    large_sender.send(()).map_err(|_| Stop::Unwanted)?;
                }
                send(Ok(found))
            };
            if let Err(Stop::Bad(bad)) = read(&mut take) {
                // Whoever does not listen any more has no use for the reason.
                let _ = send(Err(bad));
            }
        };
        std::thread::Builder::new()
            .name("input".to_owned())
            .spawn(take_all)
            .map_err(|error| Failure::failed(format!("cannot start a thread: {error}")))?;
        Ok(Self {
            records,
            large_record,
            held: None,
            failed: None,
        })
    }

    /// The next batch: one record at least, and what else has been read by then.
    ///
    /// A line that is no record ends the input, after the batch of the lines before it.
    pub(super) async fn next(&mut self) -> Option<Result<Batch, BadLine>> {
        if let Some(error) = self.failed.take() {
            self.records.close();
            return Some(Err(error));
        }
        let first = match self.held.take() {
            Some(record) => record,
            None => match self.records.recv().await? {
                Ok(record) => record,
                Err(error) => return Some(Err(error)),
            },
        };
        let (line, first) = first;
        let (mut bytes, format) = (first.size(), first.format());
        if bytes > BATCH_BYTES_MAX {
            // The reader stored the token before it queued the record.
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
                Ok(Ok(found)) => {
                    self.held = Some(found);
                    break;
                }
                Ok(Err(error)) => {
                    self.failed = Some(error);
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

    /// The lines of each batch of `records`, and what ended them.
    async fn all(records: Vec<Datum>, end: Result<(), Stop>) -> (Vec<Vec<u64>>, Option<BadLine>) {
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
    async fn every_record_comes_once_and_in_bounded_batches() {
        let (batches, error) = all(vec![text("x"); 1_234], Ok(())).await;
        assert_eq!(error, None);
        assert!(batches.iter().all(|lines| lines.len() <= BATCH_RECORDS_MAX));
        assert_eq!(batches.concat(), (1..=1_234).collect::<Vec<u64>>());
    }

    #[tokio::test]
    async fn large_records_make_small_batches() {
        let (batches, error) = all(vec![text(&"x".repeat(400_000)); 5], Ok(())).await;
        assert_eq!(error, None);
        assert_eq!(batches.concat(), [1, 2, 3, 4, 5]);
        assert!(batches.iter().all(|lines| lines.len() <= 2), "{batches:?}");
    }

    #[tokio::test]
    async fn records_above_the_batch_size_are_sent_alone() {
        let large = || text(&"x".repeat(BATCH_BYTES_MAX + 1));
        let records = vec![large(), large(), text("a"), large(), large()];
        assert_eq!(all(records, Ok(())).await.0, [[1], [2], [3], [4], [5]]);
    }

    #[tokio::test]
    async fn a_batch_has_one_format_and_the_order_stays() {
        let json = || Datum::json("1", 1).unwrap();
        let (batches, _) = all(vec![text("a"), json(), text("b"), json()], Ok(())).await;
        assert_eq!(batches, [[1], [2], [3], [4]]);
    }

    #[tokio::test]
    async fn a_bad_line_comes_after_the_records_before_it() {
        let bad = BadLine::TooLong { line: 3 };
        let (batches, error) = all(vec![text("a"), text("b")], Err(bad.clone().into())).await;
        assert_eq!((batches.concat(), error), (vec![1, 2], Some(bad)));
    }
}
