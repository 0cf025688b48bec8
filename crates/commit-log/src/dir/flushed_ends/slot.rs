//! The slot format of the `flushed-ends` file.
//!
//! ```text
//! slot 0   "TRIMFLE1", zeros
//! slot n   topic id 16 bytes, partition u32, offset i64, CRC-32C u32 of the preceding fields
//! ```
//! All fields are big-endian. A slot is 32 bytes, so it never crosses a sector and is written
//! atomically.

use trimaran_types::{Offset, PartitionIndex, TopicId};

pub(super) const SLOT_BYTES: usize = 32;
const KEY_BYTES: usize = 20;
const CRC_AT: usize = 28;
pub(super) const HEADER: [u8; SLOT_BYTES] =
    *b"TRIMFLE1\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

pub(super) type Key = [u8; KEY_BYTES];
pub(super) type Slot = [u8; SLOT_BYTES];

pub(super) fn key(topic_id: TopicId, partition: PartitionIndex) -> Key {
    let mut key = [0; KEY_BYTES];
    key[..16].copy_from_slice(topic_id.as_uuid().as_bytes());
    key[16..].copy_from_slice(&partition.0.to_be_bytes());
    key
}

pub(super) fn encode(key: &Key, end: Offset) -> Slot {
    let mut slot = [0; SLOT_BYTES];
    slot[..KEY_BYTES].copy_from_slice(key);
    slot[KEY_BYTES..CRC_AT].copy_from_slice(&end.0.to_be_bytes());
    let crc = crc32c::crc32c(&slot[..CRC_AT]);
    slot[CRC_AT..].copy_from_slice(&crc.to_be_bytes());
    slot
}

/// Decodes a slot. Returns `None` if it is free or corrupt.
pub(super) fn decode(slot: &Slot) -> Option<(Key, Offset)> {
    let (payload, crc) = slot.split_last_chunk::<4>()?;
    let (key, end) = payload.split_first_chunk::<KEY_BYTES>()?;
    let end = i64::from_be_bytes(end.try_into().ok()?);
    (crc32c::crc32c(payload).to_be_bytes() == *crc && end >= 0).then_some((*key, Offset(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let topic_id: TopicId = "rYY3nnFSTqSSPHTTP0qT-g".parse().expect("an id");
        let key = key(topic_id, PartitionIndex(7));
        let slot = encode(&key, Offset(0x0102));
        assert_eq!(slot[..16], *topic_id.as_uuid().as_bytes());
        assert_eq!(slot[16..28], [0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(slot[28..], crc32c::crc32c(&slot[..28]).to_be_bytes());
        assert_eq!(decode(&slot), Some((key, Offset(0x0102))));
        assert_eq!(decode(&[0; SLOT_BYTES]), None);
        assert_eq!(decode(&encode(&key, Offset(-1))), None);
        for at in 0..SLOT_BYTES {
            let mut bad = slot;
            bad[at] ^= 1;
            assert_eq!(decode(&bad), None, "byte {at}");
        }
    }
}
