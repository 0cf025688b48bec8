//! Helpers that iterate over the batches of a log and decompress their records.

use std::ops::ControlFlow;

use trimaran_records::{RecordBatch, split};
use trimaran_types::Offset;

use super::{LogReader, ReadError};
use crate::segment::damage::Damage;
use trimaran_records::{DecompressLimits, PlainRecords, decompress};

/// The size of each read. A larger batch is still read completely.
const READ_BYTES: usize = 256 * 1024;

impl LogReader {
    /// Calls `visit` for each verified batch, from the one that contains `from` up to `before`,
    /// until it breaks.
    pub(super) fn for_each_batch<T>(
        &self,
        from: Offset,
        before: Offset,
        mut visit: impl FnMut(RecordBatch) -> Result<ControlFlow<T>, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        let mut from = from;
        while from < before {
            let read_start = from;
            let bytes = self.read(from, before, READ_BYTES)?;
            // The batches were verified by the read, so they all parse.
            for batch in split(bytes).map_while(Result::ok) {
                from = batch.header().next_offset();
                if let ControlFlow::Break(value) = visit(batch)? {
                    return Ok(Some(value));
                }
            }
            if from == read_start {
                break;
            }
        }
        Ok(None)
    }
}

pub(super) fn records_error(batch: &RecordBatch, cause: impl Into<Damage>) -> ReadError {
    ReadError::Records {
        offset: batch.header().base_offset,
        cause: cause.into(),
    }
}

/// The records of a batch, decompressed.
pub(super) fn decompress_records(batch: &RecordBatch) -> Result<PlainRecords, ReadError> {
    decompress(batch, &DecompressLimits::default()).map_err(|error| records_error(batch, error))
}
