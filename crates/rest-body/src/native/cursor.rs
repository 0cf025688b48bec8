//! [`Cursor`]: a reader's position in a topic, which the client stores.
//!
//! The text is URL-safe base64 of unsigned varints, followed by a CRC-32C that also covers the topic's name:
//!
//! ```text
//! version, incarnation, whether it has all partitions, turn,
//! for each partition: [index, unless it has all], offset + 1, record epoch + 1, leader epoch + 1
//! ```
//!
//! Zero stands for an unknown value. A cursor grants no access, so it needs no signature.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicName};

const VERSION: u64 = 1;

/// A reader's position in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The partition.
    pub partition: PartitionIndex,
    /// The next offset to read. `None` stands for the end of `record_epoch`, or else the start of the log.
    pub offset: Option<Offset>,
    /// The leader epoch of the record before `offset`, which shows whether that record was replaced.
    pub record_epoch: Option<LeaderEpoch>,
    /// The latest leader whose log is known to have that record.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl Position {
    /// Returns a position that no leader has confirmed.
    pub const fn unconfirmed(partition: PartitionIndex, offset: Option<Offset>) -> Self {
        Self {
            partition,
            offset,
            record_epoch: None,
            leader_epoch: None,
        }
    }
}

/// A reader's position in a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    /// A hash of the ids of the cluster and of the topic.
    pub incarnation: u64,
    /// Whether the reader follows all partitions, including those that are added later.
    pub is_whole_topic: bool,
    /// The index in `positions` that is read first, so that small responses starve no partition.
    pub turn: usize,
    /// The positions, sorted by partition. There is at least one.
    pub positions: Vec<Position>,
}

impl Cursor {
    /// Returns the text of a cursor of `topic`.
    pub fn encode(&self, topic: &TopicName) -> String {
        let mut bytes = Vec::with_capacity(24 + 8 * self.positions.len());
        for number in [
            VERSION,
            self.incarnation,
            self.is_whole_topic.into(),
            self.turn as u64,
        ] {
            put_number(&mut bytes, number);
        }
        for position in &self.positions {
            if !self.is_whole_topic {
                put_number(&mut bytes, position.partition.0.into());
            }
            put_optional(&mut bytes, position.offset.map(|offset| offset.0));
            put_optional(
                &mut bytes,
                position.record_epoch.map(|epoch| epoch.0.into()),
            );
            put_optional(
                &mut bytes,
                position.leader_epoch.map(|epoch| epoch.0.into()),
            );
        }
        bytes.extend(checksum(topic, &bytes));
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns `None` unless `text` is a cursor of a topic with this name.
    pub fn decode(text: &str, topic: &TopicName) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (content, stored) = bytes.split_last_chunk()?;
        (*stored == checksum(topic, content))
            .then_some(content)
            .and_then(Self::from_content)
    }

    /// Parses the bytes before the checksum.
    pub fn from_content(mut content: &[u8]) -> Option<Self> {
        let input = &mut content;
        take_number(input).filter(|version| *version == VERSION)?;
        let mut cursor = Self {
            incarnation: take_number(input)?,
            is_whole_topic: take_number(input)? != 0,
            turn: take_number(input)?.try_into().ok()?,
            positions: Vec::new(),
        };
        let mut index_min = 0;
        while !input.is_empty() {
            let index = if cursor.is_whole_topic {
                index_min
            } else {
                take_number(input)?.try_into().ok()?
            };
            if !(index_min..TOPIC_PARTITIONS_MAX).contains(&index) {
                return None;
            }
            index_min = index + 1;
            cursor.positions.push(Position {
                partition: PartitionIndex(index),
                offset: take_optional(input)?.map(Offset),
                record_epoch: take_optional(input)?.map(LeaderEpoch),
                leader_epoch: take_optional(input)?.map(LeaderEpoch),
            });
        }
        (cursor.turn < cursor.positions.len()).then_some(cursor)
    }
}

fn checksum(topic: &TopicName, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(topic.as_str().as_bytes()), content).to_le_bytes()
}

fn put_optional(out: &mut Vec<u8>, number: Option<i64>) {
    let number = number.and_then(|number| u64::try_from(number).ok());
    put_number(out, number.map_or(0, |number| number + 1));
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_optional<T: TryFrom<u64>>(input: &mut &[u8]) -> Option<Option<T>> {
    take_number(input)?
        .checked_sub(1)
        .map(T::try_from)
        .transpose()
        .ok()
}

fn take_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
