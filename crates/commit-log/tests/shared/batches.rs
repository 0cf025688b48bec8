//! A helper that reads a whole log, shared by this crate's test binaries.

use trimaran_commit_log::LogReader;
use trimaran_records::{RecordBatch, split};

/// Reads every batch from the log start offset to the current log end offset, `read_bytes` at a
/// time. It follows a growing log, because compaction may replace an unread record with a newer one.
pub(crate) fn batches(reader: &LogReader, read_bytes: usize) -> Result<Vec<RecordBatch>, String> {
    let (mut from, mut end) = (reader.log_start(), reader.log_end());
    let mut all = Vec::new();
    while from < end {
        let bytes = reader
            .read(from, end, read_bytes)
            .map_err(|error| format!("read from {from}: {error}"))?;
        let previous_end = std::mem::replace(&mut end, reader.log_end());
        if bytes.is_empty() && end == previous_end {
            return Err(format!(
                "empty read at {from}, although the log ends at {end}"
            ));
        }
        for batch in split(bytes) {
            let batch = batch.map_err(|error| format!("served a bad batch: {error}"))?;
            from = batch.header().next_offset();
            all.push(batch);
        }
    }
    Ok(all)
}
