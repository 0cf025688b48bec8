//! [`Request`]: the body of one produce request, which [`RequestWriter`] writes record by record.

use bytes::Bytes;
use trimaran_types::PartitionIndex;
use trimaran_types::limits::REQUEST_RECORDS_MAX;

use super::{DataFormat, RecordRef};

/// Maximum bytes per request, which is also the default limit of common reverse proxies. A larger
/// record is sent alone.
pub(super) const REQUEST_BYTES_MAX: usize = 1024 * 1024;

const BODY_START: &[u8] = b"{\"records\":[";
const BODY_END: &[u8] = b"]}";

/// Records of one format, in the order of the input.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) format: DataFormat,
    /// The partition of all records. If absent, each record or the broker determines it.
    pub(super) partition: Option<PartitionIndex>,
    pub(super) body: Bytes,
    /// The line on which each record starts, counted from 1.
    pub(super) lines: Vec<u64>,
    /// The position in `body` at which each record ends.
    ends: Vec<usize>,
}

/// A [`Request`] that still accepts records.
#[derive(Debug)]
pub(super) struct RequestWriter {
    body: Vec<u8>,
    lines: Vec<u64>,
    ends: Vec<usize>,
}

impl RequestWriter {
    pub(super) fn with_capacity(bytes: usize) -> Self {
        let mut body = Vec::with_capacity(bytes);
        body.extend_from_slice(BODY_START);
        Self {
            body,
            lines: Vec::new(),
            ends: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Returns whether a record of `bytes` fits. Every record fits into an empty request.
    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        // `RecordRef::size` omits the partition and the timestamp.
        const MARGIN_BYTES: usize = 64;
        let fits = self.body.len() + bytes + MARGIN_BYTES <= REQUEST_BYTES_MAX;
        self.is_empty() || fits && self.lines.len() < REQUEST_RECORDS_MAX
    }

    pub(super) fn push(&mut self, line: u64, record: RecordRef<'_>) {
        if !self.is_empty() {
            self.body.push(b',');
        }
        record.write_json(&mut self.body);
        self.lines.push(line);
        self.ends.push(self.body.len());
    }

    pub(super) fn finish(
        mut self,
        format: DataFormat,
        partition: Option<PartitionIndex>,
    ) -> Request {
        self.body.extend_from_slice(BODY_END);
        Request {
            format,
            partition,
            body: self.body.into(),
            lines: self.lines,
            ends: self.ends,
        }
    }
}

impl Request {
    /// Divides the request into consecutive requests of at most `records` records.
    pub(super) fn split(&self, records: usize) -> impl Iterator<Item = Self> {
        let mut start = BODY_START.len();
        let parts = self.lines.chunks(records).zip(self.ends.chunks(records));
        parts.map(move |(lines, ends)| {
            let end = ends.last().copied().unwrap_or(start);
            let shift = start - BODY_START.len();
            let part = RequestWriter {
                body: [BODY_START, &self.body[start..end]].concat(),
                lines: lines.to_vec(),
                ends: ends.iter().map(|end| end - shift).collect(),
            };
            // The next part starts after the comma.
            start = end + 1;
            part.finish(self.format, self.partition)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::{Datum, ProduceRecord};

    #[test]
    fn split_keeps_records_lines_and_partition() {
        let mut writer = RequestWriter::with_capacity(0);
        for (line, value) in [(3, "1"), (4, "[2,2]"), (7, "3"), (8, "\"4\""), (9, "5")] {
            let record = ProduceRecord::new(None, Some(Datum::json(value, line).unwrap()));
            writer.push(line, record.borrowed());
        }
        let request = writer.finish(DataFormat::Json, Some(PartitionIndex(6)));
        let parts: Vec<Request> = request.split(2).collect();
        let bodies: Vec<_> = parts.iter().map(|part| part.body.clone()).collect();
        assert_eq!(
            bodies,
            [
                r#"{"records":[{"value":1},{"value":[2,2]}]}"#,
                r#"{"records":[{"value":3},{"value":"4"}]}"#,
                r#"{"records":[{"value":5}]}"#,
            ]
        );
        assert_eq!(parts[1].lines, [7, 8]);
        assert_eq!(parts[1].partition, Some(PartitionIndex(6)));
        let last = parts[1].split(1).last().unwrap();
        assert_eq!(last.body, r#"{"records":[{"value":"4"}]}"#);
    }
}
