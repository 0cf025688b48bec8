//! [`renumber`]: re-encodes an uncompressed batch whose offset deltas are not 0, 1, 2 and so on.
//!
//! Kafka accepts such batches, so clients may send them. Stored unchanged, they would give consumers duplicate offsets
//! or offsets beyond the end of the batch.

use crate::{BatchError, RecordBatch, put_varint, read_varint, read_varlong, varint_bytes};

/// Returns the uncompressed `batch` with consecutive offset deltas.
///
/// # Errors
/// A record is truncated, or the longer deltas make the batch exceed the size limit.
pub(super) fn renumber(batch: &RecordBatch) -> Result<RecordBatch, BatchError> {
    let source = batch.record_bytes();
    let mut rest: &[u8] = &source;
    let mut records = Vec::with_capacity(rest.len());
    for number in 0..batch.header().record_count {
        let what = "it is truncated";
        copy_record(&mut rest, number.cast_signed(), &mut records)
            .ok_or(BatchError::MalformedRecord { number, what })?;
    }
    RecordBatch::assemble(batch.header(), &records)
}

/// Moves one record from `rest` to `output` and replaces its offset delta.
fn copy_record(rest: &mut &[u8], offset_delta: i32, output: &mut Vec<u8>) -> Option<()> {
    let length = usize::try_from(read_varint(rest).ok()?).ok()?;
    let (body, tail) = rest.split_at_checked(length)?;
    *rest = tail;
    // The attributes and the timestamp delta precede the offset delta.
    let mut suffix = body.get(1..)?;
    read_varlong(&mut suffix).ok()?;
    let prefix = body.get(..body.len() - suffix.len())?;
    read_varint(&mut suffix).ok()?;
    let length = prefix.len() + varint_bytes(offset_delta) + suffix.len();
    put_varint(output, i32::try_from(length).ok()?);
    output.extend_from_slice(prefix);
    put_varint(output, offset_delta);
    output.extend_from_slice(suffix);
    Some(())
}
