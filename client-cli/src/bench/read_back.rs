//! Reads back the records that a load has written, as fast as possible.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::Workload;
use crate::failure::{Failure, Result};

/// Reads partitions from their first records, one response at a time.
pub(super) trait Reader {
    /// Where a partition continues. The default is its start.
    type Position: Default;

    /// Returns the number of records in the next response, and advances `position` past them.
    async fn read(&mut self, partition: u16, position: &mut Self::Position) -> Result<u64>;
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
        while let count @ 1.. = reader.read(partition, &mut position).await? {
            records.set(records.get() + count);
        }
    }
    Ok(())
}
