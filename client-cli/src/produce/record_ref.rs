//! [`RecordRef`]: a validated record that borrows its text, so that it is copied only into its
//! request.

use serde::Serialize;
use serde_json::value::RawValue;
use trimaran_records::partition_for_key;
use trimaran_rest_body::v2::decode_key;
use trimaran_types::{PartitionIndex, Timestamp};

use super::{DataFormat, Header};

/// The borrowed form of a [`ProduceRecord`](super::ProduceRecord).
#[derive(Debug, Clone, Copy)]
pub(super) struct RecordRef<'a> {
    /// If absent, the key or the broker determines the partition.
    pub(super) partition: Option<PartitionIndex>,
    pub(super) key: Option<&'a RawValue>,
    /// The encoded value, which must be valid JSON.
    pub(super) value: &'a str,
    pub(super) timestamp: Option<Timestamp>,
    pub(super) headers: &'a [Header],
    pub(super) format: DataFormat,
}

impl RecordRef<'_> {
    /// Returns whether a key or an explicit partition determines the record's partition.
    pub(super) fn has_key_or_partition(&self) -> bool {
        self.partition.is_some() || self.key.is_some_and(|key| key.get() != "null")
    }

    /// Returns the partition to which a broker writes a record with a key or partition, or `None`
    /// if the broker would reject its key.
    pub(super) fn target_partition(&self, partitions: u32) -> Option<PartitionIndex> {
        self.partition.or_else(|| {
            let key = decode_key(self.key, self.format.data_kind()).ok()??;
            partition_for_key(&key, partitions)
        })
    }

    /// Reduces the record's partition modulo `partitions`, so that records from one source partition
    /// stay together. Returns `None` if the record has a partition and the count is unknown.
    pub(super) fn with_partition_modulo(mut self, partitions: Option<u32>) -> Option<Self> {
        if let Some(PartitionIndex(partition)) = &mut self.partition {
            *partition %= partitions?.max(1);
        }
        Some(self)
    }

    /// Returns the approximate size of the record in a request, in bytes.
    pub(super) fn size(&self) -> usize {
        const JSON_OVERHEAD_BYTES: usize = 24;
        let key = self.key.map_or(0, |key| key.get().len());
        let headers = self.headers.iter();
        let headers = headers.map(|header| JSON_OVERHEAD_BYTES + header.text_bytes());
        JSON_OVERHEAD_BYTES + key + self.value.len() + headers.sum::<usize>()
    }

    /// Appends the record to `body` in the JSON representation of the REST API.
    pub(super) fn write_json(&self, body: &mut Vec<u8>) {
        body.push(b'{');
        if let Some(partition) = self.partition {
            write_field(body, "\"partition\":", &partition);
            body.push(b',');
        }
        if let Some(key) = self.key {
            body.extend_from_slice(b"\"key\":");
            body.extend_from_slice(key.get().as_bytes());
            body.push(b',');
        }
        body.extend_from_slice(b"\"value\":");
        body.extend_from_slice(self.value.as_bytes());
        if let Some(timestamp) = self.timestamp {
            write_field(body, ",\"timestamp\":", &timestamp);
        }
        if !self.headers.is_empty() {
            write_field(body, ",\"headers\":", &self.headers);
        }
        body.push(b'}');
    }

    #[cfg(test)]
    pub(super) fn to_json(self) -> String {
        let mut body = Vec::new();
        self.write_json(&mut body);
        String::from_utf8(body).unwrap()
    }
}

fn write_field(body: &mut Vec<u8>, prefix: &str, value: &impl Serialize) {
    body.extend_from_slice(prefix.as_bytes());
    serde_json::to_writer(body, value).expect("numbers and strings are always JSON");
}
