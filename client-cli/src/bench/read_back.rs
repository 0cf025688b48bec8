//! Reads back the records that a load has written, as fast as possible.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::Workload;
use crate::failure::{Failure, Result};

const EMPTY_RESPONSE_PAUSE: Duration = Duration::from_millis(10);

/// Reads partitions from their first records, one response at a time.
pub(super) trait Reader {
    /// Where a partition continues. The default is its start.
    type Position: Default;

    /// Reads the next response, and advances `position` past its records.
    async fn read(&mut self, partition: u16, position: &mut Self::Position) -> Result<Response>;
}

/// What one read has returned. A quota or a failover can leave it empty before the end of the partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Response {
    pub(super) records: u64,
    pub(super) is_last: bool,
}

/// How many records were read in which time.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadBack {
    pub(super) records: u64,
    pub(super) elapsed: Duration,
}

/// Reads all partitions to their ends, or for `duration_max`. The readers run concurrently and share the partitions.
pub(super) async fn read_back(
    readers: Vec<impl Reader>,
    workload: Workload,
    duration_max: Duration,
) -> Result<ReadBack> {
    let (start, records) = (Instant::now(), Cell::new(0));
    let count = readers.len();
    let reading = (0..).zip(readers).map(|(first, reader)| {
        read_partitions(
            reader,
            (first..workload.partitions).step_by(count),
            &records,
        )
    });
    if let Ok(result) = tokio::time::timeout(duration_max, try_join_all(reading)).await {
        result?;
    }
    if records.get() == 0 {
        return Err(Failure::failed("no record was returned"));
    }
    Ok(ReadBack {
        records: records.get(),
        elapsed: start.elapsed(),
    })
}

async fn read_partitions<R: Reader>(
    mut reader: R,
    partitions: impl Iterator<Item = u16>,
    records: &Cell<u64>,
) -> Result {
    for partition in partitions {
        let mut position = R::Position::default();
        loop {
            let response = reader.read(partition, &mut position).await?;
            records.set(records.get() + response.records);
            if response.is_last {
                break;
            }
            if response.records == 0 {
                tokio::time::sleep(EMPTY_RESPONSE_PAUSE).await;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns these numbers of records for each partition.
    struct Counts([u64; 3]);

    impl Reader for Counts {
        type Position = usize;

        fn read(&mut self, _: u16, next: &mut usize) -> impl Future<Output = Result<Response>> {
            *next += 1;
            std::future::ready(Ok(Response {
                records: self.0[*next - 1],
                is_last: *next == self.0.len(),
            }))
        }
    }

    #[tokio::test]
    async fn empty_response_does_not_end_a_partition() {
        let records = Cell::new(0);
        let read = read_partitions(Counts([5, 0, 7]), 0..2, &records).await;
        assert_eq!((read.is_ok(), records.get()), (true, 24));
    }
}
