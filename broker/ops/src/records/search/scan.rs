//! [`scan`]: finds the matching records in the batches of one read.

use std::collections::VecDeque;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::search::{DecodedField, SearchField, SearchHeader, SearchRecord};
use trimaran_records::{DecompressLimits, RecordBatch, RecordView, decompress, split};
use trimaran_types::limits::RECORD_HEADERS_MAX;
use trimaran_types::schemas::{SchemaId, SchemaType};
use trimaran_types::{PartitionIndex, Timestamp};

use super::query::Query;
use crate::aborted_batches::AbortedBatches;
use crate::records::PartitionRecords;
use crate::schemas::{Field, FieldData, RecordSchemas};

/// A scan starts no further batch after this many uncompressed bytes, so that highly compressed
/// batches cannot make a request exceed its budgets by much.
const CHUNK_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum length of a header's name in a response with truncated fields.
const HEADER_NAME_BYTES_MAX: usize = 1024;
/// An upper bound on the JSON of a record, without its fields and headers.
const RECORD_OVERHEAD_BYTES: usize = 224;
/// An upper bound on the JSON of a header, without its name and value.
const HEADER_OVERHEAD_BYTES: usize = 64;
/// An upper bound on the JSON of a decoded field, without its content.
const DECODED_OVERHEAD_BYTES: usize = 96;

/// The next read of one partition.
#[derive(Debug, Clone)]
pub(super) struct Window {
    /// The position of the partition among those of the request.
    pub(super) cursor: usize,
    pub(super) partition: PartitionIndex,
    /// The offsets that the request has not scanned yet.
    pub(super) unscanned: Range<i64>,
    /// The offset at which to read.
    pub(super) from: i64,
    pub(super) bytes_max: usize,
}

/// A matching record.
#[derive(Debug)]
pub(super) struct Match {
    pub(super) record: SearchRecord,
    /// The number of visible records that precede it in its chunk, in the order of the search.
    pub(super) ordinal: u64,
    /// The approximate size of its JSON.
    pub(super) bytes: usize,
}

/// The result of scanning one read.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    /// The new start of the unscanned offsets, or their new end in a backward search.
    pub(super) boundary: i64,
    /// The matches, in the order of the search.
    pub(super) matches: Vec<Match>,
    /// The sum of the sizes of the matches.
    pub(super) match_bytes: usize,
    /// The number of visible records that were scanned.
    pub(super) records: u64,
    /// The timestamp of the last of these records, in the order of the search.
    pub(super) last_timestamp: Option<Timestamp>,
    /// The uncompressed size of the batches that were scanned.
    pub(super) scanned_bytes: usize,
    /// The stored size of the batches that were read and overlap the unscanned offsets.
    pub(super) stored_bytes: usize,
    /// The offset up to which the read is complete.
    pub(super) read_end: i64,
    /// Why the partition cannot be scanned beyond `boundary`.
    pub(super) error: Option<String>,
}

/// Scans the result of reading `window`. With `schemas`, it decodes keys and values.
///
/// A log can only be read forward. A backward search therefore makes no progress with a read that
/// stops before the end of the unscanned offsets, and must retry with a smaller window.
pub(super) fn scan(
    query: &Query,
    window: &Window,
    records: &PartitionRecords,
    schemas: Option<&mut RecordSchemas>,
) -> Chunk {
    let Range { start, end } = window.unscanned;
    let is_backward = query.is_backward();
    let mut chunk = Chunk {
        boundary: if is_backward { end } else { start },
        read_end: window.from,
        ..Chunk::default()
    };
    let mut batches = split_batches(query, window, records, &mut chunk);
    if is_backward && chunk.read_end < end {
        // A smaller window may begin after the damage, where the batches are intact.
        if end - window.from > 1 {
            chunk.error = None;
        }
        return chunk;
    }
    // The first batch may begin before the offset that was read, and is scanned whole.
    let first = batches.first().map(|batch| batch.header().base_offset.0);
    let first = first.map_or(window.from, |first| first.max(records.log_start.0));
    let offsets = first.clamp(start, window.from)..chunk.read_end.min(end);
    if is_backward {
        batches.reverse();
    }
    // An error after the last batch matters only if the scan gets that far.
    let read_error = chunk.error.take();
    let aborted = AbortedBatches::new(&records.aborted);
    let mut scanner = Scanner {
        query,
        schemas,
        partition: window.partition,
        offsets: offsets.clone(),
        chunk,
    };
    for batch in &batches {
        let header = batch.header();
        let (base, next) = (header.base_offset.0, header.next_offset().0);
        let is_visible = !header.attributes.is_control() && !aborted.contains(header);
        if scanner.chunk.scanned_bytes >= CHUNK_BYTES_MAX {
            return scanner.chunk;
        }
        if !is_visible {
            scanner.chunk.scanned_bytes += header.total_bytes();
        } else if let Err(cause) = scanner.scan_batch(batch) {
            let resume = if is_backward { base } else { next };
            scanner.chunk.error = Some(format!(
                "the batch at offset {base} cannot be read: {cause}; continue at offset {resume}"
            ));
            return scanner.chunk;
        } else if scanner.is_full() {
            return scanner.chunk;
        }
        scanner.chunk.boundary = match is_backward {
            true => base.max(offsets.start),
            false => next.min(offsets.end),
        };
    }
    scanner.chunk.boundary = match is_backward {
        true => offsets.start,
        false => offsets.end,
    };
    scanner.chunk.error = read_error;
    scanner.chunk
}

/// Returns the batches that begin before the end of the unscanned offsets, and records in `chunk`
/// how far the read reaches.
fn split_batches(
    query: &Query,
    window: &Window,
    records: &PartitionRecords,
    chunk: &mut Chunk,
) -> Vec<RecordBatch> {
    let (from, end) = (window.from, window.unscanned.end);
    let mut batches = Vec::new();
    for batch in split(records.bytes.clone()) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(error) => {
                chunk.error = Some(format!(
                    "the log is damaged at offset {}: {error}; check the disk of its leader",
                    chunk.read_end
                ));
                return batches;
            }
        };
        chunk.read_end = chunk.read_end.max(batch.header().next_offset().0);
        if batch.header().base_offset.0 < end {
            chunk.stored_bytes += batch.header().total_bytes();
            batches.push(batch);
        }
        if chunk.read_end >= end {
            break;
        }
    }
    if chunk.read_end == from {
        let visible_end = match query.isolation {
            Isolation::ReadUncommitted => records.high_watermark,
            Isolation::ReadCommitted => records.last_stable,
        };
        batches.clear();
        if records.bytes.is_empty() && visible_end.0 >= end {
            // Compaction has removed all remaining batches.
            chunk.read_end = end;
        } else if chunk.error.is_none() {
            chunk.error = Some(format!(
                "the leader returned no records at offset {from}, and its log now ends at \
                 {visible_end}; try again in a moment"
            ));
        }
    }
    batches
}

struct Scanner<'a> {
    query: &'a Query,
    schemas: Option<&'a mut RecordSchemas>,
    partition: PartitionIndex,
    /// The offsets of the records to examine.
    offsets: Range<i64>,
    chunk: Chunk,
}

impl Scanner<'_> {
    /// Returns whether the matches alone fill a response.
    fn is_full(&self) -> bool {
        self.chunk.matches.len() >= self.query.limit
            || self.chunk.match_bytes >= self.query.response_bytes_max
    }

    /// Adds the matches of a batch. If they fill the chunk, it ends with the last match.
    fn scan_batch(&mut self, batch: &RecordBatch) -> Result<(), String> {
        let plain = decompress(batch, &DecompressLimits::default());
        let plain = plain.map_err(|error| error.to_string())?;
        self.chunk.scanned_bytes += plain.bytes().len();
        let is_backward = self.query.is_backward();
        let capacity = self.query.limit - self.chunk.matches.len();
        let mut found = VecDeque::new();
        let (mut count, mut last_timestamp) = (0_u64, None);
        for record in plain.views() {
            let record = record.map_err(|error| error.to_string())?;
            if !self.offsets.contains(&record.offset.0) {
                continue;
            }
            if count == 0 || !is_backward {
                last_timestamp = Some(record.timestamp);
            }
            count += 1;
            if let Some(schemas) = &self.schemas {
                schemas.check_deadline().map_err(|error| error.message)?;
            }
            if !self.is_match(&record) {
                continue;
            }
            if is_backward {
                found.truncate(capacity - 1);
                found.push_front((count, record));
            } else {
                found.push_back((count, record));
                if found.len() == capacity {
                    break;
                }
            }
        }
        for (number, record) in found {
            let (preceding, boundary) = match is_backward {
                true => (count - number, record.offset),
                false => (number - 1, record.offset.next()),
            };
            self.push(&record, self.chunk.records + preceding);
            if self.is_full() {
                self.chunk.boundary = boundary.0;
                (count, last_timestamp) = (preceding + 1, Some(record.timestamp));
                break;
            }
        }
        self.chunk.records += count;
        self.chunk.last_timestamp = last_timestamp.or(self.chunk.last_timestamp);
        Ok(())
    }

    /// Returns whether a record passes all filters, which see the decoded key and value.
    fn is_match(&mut self, record: &RecordView<'_>) -> bool {
        let query = self.query;
        let passes = |record: &RecordView<'_>| query.filters.iter().all(|it| it.matches(record));
        if self.schemas.is_none() || query.filters.is_empty() {
            return passes(record);
        }
        let key = self.decode(Field::Key, record).map(|it| it.json);
        let value = self.decode(Field::Value, record).map(|it| it.json);
        self.chunk.scanned_bytes += key.iter().chain(&value).map(Vec::len).sum::<usize>();
        passes(&RecordView {
            offset: record.offset,
            timestamp: record.timestamp,
            key: key.as_deref().or(record.key),
            value: value.as_deref().or(record.value),
            headers: record.headers,
        })
    }

    /// Returns `None` unless the request asks for decoding and the field can be decoded.
    fn decode(&mut self, field: Field, record: &RecordView<'_>) -> Option<Decoded> {
        let schemas = self.schemas.as_deref_mut()?;
        let data = field.read(record).filter(FieldData::may_have_schema)?;
        let mut json = Vec::with_capacity(2 * data.bytes.len());
        let (schema_id, schema_type) = schemas
            .decode(
                (self.query.decoded_topic.as_ref()?, field),
                data,
                self.query.is_readable,
                &mut json,
            )
            .ok()?;
        Some(Decoded {
            schema_id,
            schema_type,
            json,
        })
    }

    fn push(&mut self, view: &RecordView<'_>, ordinal: u64) {
        let bytes_max = self.query.field_bytes_max;
        let mut record = encode_record(self.partition, view, bytes_max);
        let fields = [
            (Field::Key, &mut record.key),
            (Field::Value, &mut record.value),
        ];
        for (field, encoded) in fields {
            if let Some(encoded) = encoded {
                encoded.decoded = self.decode(field, view).map(|it| DecodedField {
                    schema_id: it.schema_id,
                    schema_type: it.schema_type,
                    size: it.json.len(),
                    base64: STANDARD.encode(prefix(&it.json, bytes_max.unwrap_or(usize::MAX))),
                });
            }
        }
        let header_bytes = record.headers.iter().map(|header| {
            // JSON needs six bytes for a control character.
            HEADER_OVERHEAD_BYTES + 6 * header.name.len() + field_bytes(header.value.as_ref())
        });
        let bytes = RECORD_OVERHEAD_BYTES
            + field_bytes(record.key.as_ref())
            + field_bytes(record.value.as_ref())
            + header_bytes.sum::<usize>();
        self.chunk.match_bytes += bytes;
        self.chunk.matches.push(Match {
            record,
            ordinal,
            bytes,
        });
    }
}

/// A key or value as JSON, with the schema that decoded it.
struct Decoded {
    schema_id: SchemaId,
    schema_type: SchemaType,
    json: Vec<u8>,
}

/// Returns the approximate size of a field's JSON.
fn field_bytes(field: Option<&SearchField>) -> usize {
    field.map_or(0, |field| {
        let decoded = field.decoded.as_ref();
        field.base64.len() + decoded.map_or(0, |it| DECODED_OVERHEAD_BYTES + it.base64.len())
    })
}

fn encode_record(
    partition: PartitionIndex,
    record: &RecordView<'_>,
    field_bytes_max: Option<usize>,
) -> SearchRecord {
    let (field_bytes_max, name_bytes_max, headers_max) = match field_bytes_max {
        Some(bytes) => (bytes, HEADER_NAME_BYTES_MAX, RECORD_HEADERS_MAX),
        None => (usize::MAX, usize::MAX, usize::MAX),
    };
    let encode_field = |bytes: &[u8]| SearchField {
        size: bytes.len(),
        base64: STANDARD.encode(prefix(bytes, field_bytes_max)),
        decoded: None,
    };
    let mut unread_headers = record.headers;
    let headers = unread_headers.by_ref().take(headers_max);
    let headers = headers.map(|header| SearchHeader {
        name: String::from_utf8_lossy(prefix(header.key, name_bytes_max)).into_owned(),
        value: header.value.map(encode_field),
    });
    let headers = headers.collect();
    let omitted_headers = unread_headers.remaining_count();
    SearchRecord {
        partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.map(encode_field),
        value: record.value.map(encode_field),
        headers,
        omitted_headers: (omitted_headers > 0).then_some(omitted_headers),
    }
}

fn prefix(bytes: &[u8], length_max: usize) -> &[u8] {
    bytes.get(..length_max).unwrap_or(bytes)
}
