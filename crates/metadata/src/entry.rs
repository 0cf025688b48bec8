//! [`MetadataEntry`]: the payload of one entry of the metadata log, and its encoding.
//!
//! An encoded entry is one format byte (always 1) followed by a MessagePack map with named fields.
//! Decoding rejects trailing bytes, newer formats, unknown records and entries that exceed the
//! limits.

use std::io::Cursor;

use serde::{Deserialize, Serialize};
use trimaran_types::limits::{METADATA_ENTRY_BYTES_MAX, METADATA_ENTRY_RECORDS_MAX};
use trimaran_types::{MetadataOffset, Timestamp};

use crate::metadata_version::MetadataVersion;
use crate::record::{DecodedRecord, MetadataRecord};

/// The only entry format.
const ENTRY_FORMAT: u8 = 1;

/// The records of one atomic change, with the term and offset at which the controller decided on
/// them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetadataEntry {
    /// The term of the controller that made the decision. Replay rejects the entry if it was
    /// appended in another term.
    pub term: u64,
    /// The offset of the first record. Replay rejects the entry if the image's next offset differs.
    pub base_offset: MetadataOffset,
    /// The time of the decision, by the deciding controller's wall clock.
    pub timestamp: Timestamp,
    /// The records, in replay order.
    pub records: Vec<MetadataRecord>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DecodedEntry {
    term: u64,
    base_offset: MetadataOffset,
    timestamp: Timestamp,
    records: Vec<DecodedRecord>,
}

/// An error in encoding or decoding an entry.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// The input is empty.
    #[error("metadata entry is empty")]
    Empty,
    /// The input was written by a newer release, or is not an entry.
    #[error("metadata entry has format {format}; only format {ENTRY_FORMAT} is supported")]
    UnknownFormat {
        /// The leading byte.
        format: u8,
    },
    /// The entry exceeds [`METADATA_ENTRY_BYTES_MAX`].
    #[error("metadata entry has {bytes} bytes, the limit is {METADATA_ENTRY_BYTES_MAX}")]
    TooLarge {
        /// The size of the entry in bytes.
        bytes: usize,
    },
    /// The entry exceeds [`METADATA_ENTRY_RECORDS_MAX`].
    #[error("metadata entry has {records} records, the limit is {METADATA_ENTRY_RECORDS_MAX}")]
    TooManyRecords {
        /// The number of records in the entry.
        records: usize,
    },
    /// The entry contains a record type that this release does not support.
    #[error("unknown record type '{type_name}' (version {version})")]
    UnknownType {
        /// The type name in the record's envelope, truncated to 64 characters.
        type_name: String,
        /// The version in the envelope.
        version: u16,
    },
    /// The entry contains a record version that this release does not support.
    #[error(
        "version {version} of record type '{type_name}' is unknown, the newest known is {version_max}"
    )]
    UnknownVersion {
        /// The record type.
        type_name: &'static str,
        /// The version in the envelope.
        version: u16,
        /// The newest version that this release can read.
        version_max: u16,
    },
    /// The entry sets a `metadata.version` that this release does not support.
    #[error(
        "the cluster is at metadata.version {level}, but this release supports up to {}; install the \
         release that the other nodes run",
        MetadataVersion::LATEST
    )]
    UnknownLevel {
        /// The unsupported level.
        level: u16,
    },
    /// The input is not a valid MessagePack encoding of an entry.
    #[error("metadata entry is malformed")]
    Malformed(#[source] rmp_serde::decode::Error),
    /// The input continues after the end of the entry.
    #[error("metadata entry is followed by {bytes} trailing bytes")]
    TrailingBytes {
        /// The number of trailing bytes.
        bytes: u64,
    },
    /// MessagePack encoding failed.
    #[error("metadata entry cannot be encoded")]
    Unencodable(#[source] rmp_serde::encode::Error),
}

impl MetadataEntry {
    /// Encodes the entry.
    ///
    /// # Errors
    /// Fails if the entry exceeds the limits, so that every entry that is written can also be
    /// decoded.
    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        if self.records.len() > METADATA_ENTRY_RECORDS_MAX {
            return Err(EntryError::TooManyRecords {
                records: self.records.len(),
            });
        }
        let mut bytes = vec![ENTRY_FORMAT];
        rmp_serde::encode::write_named(&mut bytes, self).map_err(EntryError::Unencodable)?;
        if bytes.len() > METADATA_ENTRY_BYTES_MAX {
            return Err(EntryError::TooLarge { bytes: bytes.len() });
        }
        Ok(bytes)
    }

    /// Decodes an entry.
    ///
    /// # Errors
    /// Fails unless `bytes` hold exactly one entry and this release supports all its records.
    pub fn decode(bytes: &[u8]) -> Result<Self, EntryError> {
        if bytes.len() > METADATA_ENTRY_BYTES_MAX {
            return Err(EntryError::TooLarge { bytes: bytes.len() });
        }
        let entry: DecodedEntry = decode_formatted(bytes)?;
        if entry.records.len() > METADATA_ENTRY_RECORDS_MAX {
            return Err(EntryError::TooManyRecords {
                records: entry.records.len(),
            });
        }
        Ok(Self {
            term: entry.term,
            base_offset: entry.base_offset,
            timestamp: entry.timestamp,
            records: require_supported_records(entry.records)?,
        })
    }
}

impl MetadataRecord {
    /// Decodes one MessagePack record, and advances `input` past it. It shares its compiled decoder
    /// with entries and snapshots.
    ///
    /// # Errors
    /// Fails if the record is malformed, or if this release does not support it.
    #[inline(never)]
    pub fn decode_next(input: &mut Cursor<&[u8]>) -> Result<Self, rmp_serde::decode::Error> {
        let mut deserializer = rmp_serde::Deserializer::new(input.clone());
        let record = Self::deserialize(&mut deserializer)?;
        input.set_position(deserializer.position());
        Ok(record)
    }
}

/// Checks the format byte and decodes the single MessagePack value that follows it.
pub(crate) fn decode_formatted<T: for<'de> Deserialize<'de>>(
    bytes: &[u8],
) -> Result<T, EntryError> {
    let (format, body) = bytes.split_first().ok_or(EntryError::Empty)?;
    if *format != ENTRY_FORMAT {
        return Err(EntryError::UnknownFormat { format: *format });
    }
    let mut deserializer = rmp_serde::Deserializer::new(Cursor::new(body));
    let value = T::deserialize(&mut deserializer).map_err(EntryError::Malformed)?;
    let trailing_bytes = (body.len() as u64).saturating_sub(deserializer.position());
    if trailing_bytes > 0 {
        return Err(EntryError::TrailingBytes {
            bytes: trailing_bytes,
        });
    }
    Ok(value)
}

/// Unwraps the decoded records, or returns an error for the first record that this release does not
/// support.
pub(crate) fn require_supported_records(
    decoded: Vec<DecodedRecord>,
) -> Result<Vec<MetadataRecord>, EntryError> {
    decoded
        .into_iter()
        .map(|record| match record {
            DecodedRecord::Known(record) => Ok(record),
            DecodedRecord::UnknownType { type_name, version } => {
                Err(EntryError::UnknownType { type_name, version })
            }
            DecodedRecord::UnknownVersion {
                record_type,
                version,
            } => Err(EntryError::UnknownVersion {
                type_name: record_type.name(),
                version,
                version_max: record_type.version_max(),
            }),
            DecodedRecord::UnknownLevel { level } => Err(EntryError::UnknownLevel { level }),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{FeatureLevel, NoOp};

    fn entry() -> MetadataEntry {
        MetadataEntry {
            term: 3,
            base_offset: MetadataOffset(7),
            timestamp: Timestamp(1_700_000_000_000),
            records: vec![NoOp {}.into()],
        }
    }

    #[test]
    fn entry_round_trips_through_messagepack_and_json() {
        let bytes = entry().encode().unwrap();
        assert_eq!(MetadataEntry::decode(&bytes).unwrap(), entry());
        let json = serde_json::to_string(&entry()).unwrap();
        assert_eq!(
            json,
            r#"{"term":3,"base_offset":7,"timestamp":1700000000000,"records":[{"type":"NoOp","version":0,"data":{}}]}"#
        );
        assert_eq!(
            serde_json::from_str::<MetadataEntry>(&json).unwrap(),
            entry()
        );
    }

    #[test]
    fn entry_encoding_matches_golden_bytes() {
        let golden =
            b"\x01\x84\xa4term\x03\xabbase_offset\x07\xa9timestamp\xcf\0\0\x01\x8b\xcf\xe5\x68\0\
            \xa7records\x91\x83\xa4type\xa4NoOp\xa7version\0\xa4data\x80";
        assert_eq!(entry().encode().unwrap(), golden);
    }

    #[test]
    fn decode_rejects_truncation_trailing_bytes_and_newer_format() {
        let bytes = entry().encode().unwrap();
        for length in 0..bytes.len() {
            assert!(
                MetadataEntry::decode(&bytes[..length]).is_err(),
                "truncated to {length} bytes"
            );
        }
        let mut longer = bytes.clone();
        longer.push(0);
        assert!(matches!(
            MetadataEntry::decode(&longer),
            Err(EntryError::TrailingBytes { bytes: 1 })
        ));
        let mut newer = bytes;
        newer[0] = 2;
        assert!(matches!(
            MetadataEntry::decode(&newer),
            Err(EntryError::UnknownFormat { format: 2 })
        ));
    }

    #[test]
    fn encode_and_decode_enforce_limits() {
        let mut large = entry();
        large.records = vec![NoOp {}.into(); METADATA_ENTRY_RECORDS_MAX + 1];
        assert!(matches!(
            large.encode(),
            Err(EntryError::TooManyRecords { records: 20_001 })
        ));
        let bytes = vec![ENTRY_FORMAT; METADATA_ENTRY_BYTES_MAX + 1];
        assert!(matches!(
            MetadataEntry::decode(&bytes),
            Err(EntryError::TooLarge { .. })
        ));
    }

    #[test]
    fn decode_error_names_unknown_record_type_or_version() {
        let decode_error_after_replacing = |from: &[u8], to: &[u8]| {
            let bytes = entry().encode().unwrap();
            let start = bytes
                .windows(from.len())
                .position(|window| window == from)
                .unwrap();
            let mut changed = bytes[..start].to_vec();
            changed.extend_from_slice(to);
            changed.extend_from_slice(&bytes[start + from.len()..]);
            MetadataEntry::decode(&changed).unwrap_err().to_string()
        };
        assert_eq!(
            decode_error_after_replacing(b"NoOp", b"NoXp"),
            "unknown record type 'NoXp' (version 0)"
        );
        assert_eq!(
            decode_error_after_replacing(b"\xa7version\x00", b"\xa7version\x05"),
            "version 5 of record type 'NoOp' is unknown, the newest known is 0"
        );
    }

    #[test]
    fn decode_rejects_unsupported_metadata_version() {
        let entry_with_level = |level| MetadataEntry {
            records: vec![
                FeatureLevel {
                    level_12_at: None,
                    origin: None,
                    name: MetadataVersion::FEATURE.to_owned(),
                    level,
                }
                .into(),
            ],
            ..entry()
        };
        let newest = entry_with_level(MetadataVersion::LATEST.0);
        let bytes = newest.encode().unwrap();
        assert_eq!(MetadataEntry::decode(&bytes).unwrap(), newest);
        let bytes = entry_with_level(MetadataVersion::LATEST.0 + 1)
            .encode()
            .unwrap();
        let error = MetadataEntry::decode(&bytes).unwrap_err();
        assert!(matches!(error, EntryError::UnknownLevel { .. }), "{error}");
    }
}
