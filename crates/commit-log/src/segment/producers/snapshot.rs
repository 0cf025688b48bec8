//! The `.snapshot` file format, which lists every producer with its last batch.
//!
//! The format is Kafka's (`ProducerSnapshot.json`, version 1), big-endian: version i16, CRC-32C u32
//! of the remaining bytes, count i32, then entries of 46 bytes: producer id i64, epoch i16, last
//! sequence i32, last offset i64, offset delta i32, timestamp i64, coordinator epoch i32, first
//! offset of the open transaction i64. Absent values are -1. Entries are sorted by producer id.

use std::collections::VecDeque;

use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::entry::{BatchMetadata, ProducerEntry};
use super::states::ProducerStates;
use super::{PRODUCERS_MAX, Sequence};

const VERSION: i16 = 1;
const CRC_REGION_AT: usize = 6;
const ENTRIES_AT: usize = 10;
const ENTRY_BYTES: usize = 46;

/// The size limit for reading a snapshot. It is twice the size of a full state, to accept files
/// from Kafka, which has no producer limit.
pub(super) const SNAPSHOT_BYTES_MAX: usize = ENTRIES_AT + 2 * PRODUCERS_MAX * ENTRY_BYTES;

/// Encodes a snapshot.
pub(crate) fn format(states: &ProducerStates) -> Vec<u8> {
    let all = states.sorted();
    let mut bytes = Vec::with_capacity(ENTRIES_AT + all.len() * ENTRY_BYTES);
    bytes.extend_from_slice(&VERSION.to_be_bytes());
    bytes.extend_from_slice(&[0; 4]);
    let count = i32::try_from(all.len()).unwrap_or(i32::MAX);
    bytes.extend_from_slice(&count.to_be_bytes());
    for (id, entry) in all {
        let absent = BatchMetadata {
            last: Sequence::NONE,
            last_offset: Offset(-1),
            offset_delta: 0,
            timestamp: Timestamp(-1),
        };
        let last = entry.batches.back().copied().unwrap_or(absent);
        bytes.extend_from_slice(&id.0.to_be_bytes());
        bytes.extend_from_slice(&entry.epoch.0.to_be_bytes());
        bytes.extend_from_slice(&last.last.0.to_be_bytes());
        bytes.extend_from_slice(&last.last_offset.0.to_be_bytes());
        bytes.extend_from_slice(&last.offset_delta.to_be_bytes());
        bytes.extend_from_slice(&entry.last_timestamp.0.to_be_bytes());
        bytes.extend_from_slice(&entry.coordinator_epoch.unwrap_or(-1).to_be_bytes());
        let transaction_first = entry.transaction_start.map_or(-1, |first| first.0);
        bytes.extend_from_slice(&transaction_first.to_be_bytes());
    }
    let crc = crc32c::crc32c(&bytes[CRC_REGION_AT..]);
    bytes[2..CRC_REGION_AT].copy_from_slice(&crc.to_be_bytes());
    bytes
}

/// Decodes a snapshot. Returns `None` if it is corrupt or has another version.
pub(crate) fn parse(bytes: &[u8]) -> Option<ProducerStates> {
    let (version, rest) = bytes.split_first_chunk()?;
    let (crc, region) = rest.split_first_chunk()?;
    if i16::from_be_bytes(*version) != VERSION || u32::from_be_bytes(*crc) != crc32c::crc32c(region)
    {
        return None;
    }
    let (count, entries) = region.split_first_chunk()?;
    let count = usize::try_from(i32::from_be_bytes(*count)).ok()?;
    if count.checked_mul(ENTRY_BYTES)? != entries.len() {
        return None;
    }
    let mut states = ProducerStates::default();
    for raw in entries.as_chunks::<ENTRY_BYTES>().0 {
        let (id, entry) = parse_entry(raw)?;
        states.restore(id, entry);
    }
    Some(states)
}

fn parse_entry(raw: &[u8]) -> Option<(ProducerId, ProducerEntry)> {
    let i64_at = |at: usize| Some(i64::from_be_bytes(*raw.get(at..)?.first_chunk()?));
    let i32_at = |at: usize| Some(i32::from_be_bytes(*raw.get(at..)?.first_chunk()?));
    let id = ProducerId(i64_at(0)?);
    let epoch = ProducerEpoch(i16::from_be_bytes(*raw.get(8..)?.first_chunk()?));
    let offset = |value: i64| (value >= 0).then_some(Offset(value));
    let mut batches = VecDeque::new();
    if let Some(last_offset) = offset(i64_at(14)?) {
        batches = VecDeque::from([BatchMetadata {
            last: Sequence(i32_at(10)?),
            last_offset,
            offset_delta: u32::try_from(i32_at(22)?).ok()?,
            timestamp: Timestamp(i64_at(26)?),
        }]);
    }
    let coordinator_epoch = i32_at(34)?;
    Some((
        id,
        ProducerEntry {
            epoch,
            may_have_older_batches: !batches.is_empty(),
            batches,
            coordinator_epoch: (coordinator_epoch >= 0).then_some(coordinator_epoch),
            last_timestamp: Timestamp(i64_at(26)?),
            transaction_start: offset(i64_at(38)?),
            last_seen: None,
            account: None,
        },
    ))
}
