//! [`Draft`]: a client's record, decoded to the bytes that will be stored.

use std::borrow::Cow;

use trimaran_types::limits::RECORD_HEADERS_MAX;
use trimaran_types::{PartitionIndex, Timestamp};

use crate::RecordError;

/// A record that has not been assigned to a partition or batch. It borrows from the request where
/// possible.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Draft<'a> {
    /// The requested partition. If `None`, the key's hash or the sticky partitioner chooses one.
    pub partition: Option<PartitionIndex>,
    /// The key.
    pub key: Option<Cow<'a, [u8]>>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Cow<'a, [u8]>>,
    /// The headers, in order.
    pub headers: Vec<DraftHeader<'a>>,
    /// The creation time, or `None` to use the current time.
    pub timestamp: Option<Timestamp>,
}

/// A record header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DraftHeader<'a> {
    /// The header name.
    pub name: Cow<'a, str>,
    /// The header value.
    pub value: Option<Vec<u8>>,
}

impl Draft<'_> {
    /// Returns the total size of the key, value and headers.
    pub fn payload_bytes(&self) -> usize {
        let part = |part: &Option<Cow<'_, [u8]>>| part.as_ref().map_or(0, |bytes| bytes.len());
        let headers: usize = self
            .headers
            .iter()
            .map(|header| header.name.len() + header.value.as_ref().map_or(0, Vec::len))
            .sum();
        part(&self.key) + part(&self.value) + headers
    }

    /// Returns a copy that does not borrow from the request.
    pub fn to_static(&self) -> Draft<'static> {
        let copy = |bytes: &[u8]| Cow::Owned(bytes.to_vec());
        let headers = self.headers.iter().map(|header| DraftHeader {
            name: Cow::Owned(header.name.to_string()),
            value: header.value.clone(),
        });
        Draft {
            partition: self.partition,
            key: self.key.as_deref().map(copy),
            value: self.value.as_deref().map(copy),
            headers: headers.collect(),
            timestamp: self.timestamp,
        }
    }

    /// Checks the limits that do not depend on the topic. The size is checked when the record joins a batch.
    ///
    /// # Errors
    /// The record has too many headers.
    pub fn check(&self) -> Result<(), RecordError> {
        if self.headers.len() > RECORD_HEADERS_MAX {
            return Err(RecordError::TooManyHeaders {
                headers: self.headers.len(),
            });
        }
        Ok(())
    }
}

/// How a key or value is encoded in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataKind {
    /// Bytes encoded as base64.
    Binary,
    /// Any JSON value. A value is stored as it was sent, and a key in its canonical form.
    Json,
    /// A JSON string, whose UTF-8 bytes are stored.
    String,
}

impl DataKind {
    /// Returns the name of the encoding in the v3 API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Binary => "BINARY",
            Self::Json => "JSON",
            Self::String => "STRING",
        }
    }
}
