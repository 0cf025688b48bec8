//! An independent implementation of the flush journal format in `docs/internals/formats.md`. It encodes and
//! decodes groups, and computes the expected recovery result for two files of arbitrary bytes. Only
//! the record batch code is shared with the log.

use std::collections::BTreeMap;
use std::path::PathBuf;

use trimaran_commit_log::parse_partition_dir;
use trimaran_records::BatchHeader;

use crate::FuzzInput;
use crate::directory::logs_dir;

/// The two journal files, relative to the data directory.
pub const HALVES: [&str; 2] = ["logs/flush-journal.0", "logs/flush-journal.1"];

const BLOCK: usize = 4096;
const BLOCK_PAYLOAD_BYTES: usize = BLOCK - 8;
const FIRST_BLOCK_MARKER: &[u8; 8] = b"TRIMJNL1";
const CONTINUATION_MARKER: &[u8; 8] = b"trimjnl1";
const HEADER: usize = 32;
const BLOCKS_MAX: usize = 4096;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Entry {
    Bytes {
        base: i64,
        position: u64,
        bytes: Vec<u8>,
    },
    Forget,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Group {
    sequence: u64,
    low_water: u64,
    entries: Vec<(String, Entry)>,
}

impl Group {
    fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for (name, entry) in &self.entries {
            body.push(if *entry == Entry::Forget { 2 } else { 1 });
            body.push(u8::try_from(name.len()).expect("the name length fits in a byte"));
            body.extend_from_slice(name.as_bytes());
            if let Entry::Bytes {
                base,
                position,
                bytes,
            } = entry
            {
                body.extend_from_slice(&base.to_be_bytes());
                body.extend_from_slice(&position.to_be_bytes());
                body.extend_from_slice(&to_u32(bytes.len()).to_be_bytes());
                body.extend_from_slice(bytes);
            }
        }
        let blocks = (HEADER + body.len()).div_ceil(BLOCK_PAYLOAD_BYTES);
        let mut stream = vec![0; 4];
        stream.extend_from_slice(&to_u32(blocks).to_be_bytes());
        stream.extend_from_slice(&self.sequence.to_be_bytes());
        stream.extend_from_slice(&self.low_water.to_be_bytes());
        stream.extend_from_slice(&to_u32(self.entries.len()).to_be_bytes());
        stream.extend_from_slice(&to_u32(body.len()).to_be_bytes());
        stream.extend_from_slice(&body);
        stream.resize(blocks * BLOCK_PAYLOAD_BYTES, 0);
        let mut group = Vec::new();
        for (number, piece) in stream.chunks(BLOCK_PAYLOAD_BYTES).enumerate() {
            group.extend_from_slice(if number == 0 {
                FIRST_BLOCK_MARKER
            } else {
                CONTINUATION_MARKER
            });
            group.extend_from_slice(piece);
        }
        repair_checksum(&mut group);
        group
    }

    /// Decodes the group at the start of `from`, and returns it with its block count.
    fn decode(from: &[u8]) -> Option<(Self, usize)> {
        let (blocks, stream) = group_payload(from)?;
        let mut reader = Reader(&stream);
        if u32::from_be_bytes(reader.read_array()?) != crc32c::crc32c(&stream[4..]) {
            return None;
        }
        reader.read_array::<4>()?;
        let mut group = Self {
            sequence: u64::from_be_bytes(reader.read_array()?),
            low_water: u64::from_be_bytes(reader.read_array()?),
            entries: Vec::new(),
        };
        let entry_count = u32::from_be_bytes(reader.read_array()?);
        let bytes = u32::from_be_bytes(reader.read_array()?);
        let mut body = Reader(reader.0.get(..bytes as usize)?);
        for _ in 0..entry_count {
            let [kind, name_bytes] = body.read_array()?;
            let name =
                String::from_utf8(body.read_slice(usize::from(name_bytes))?.to_vec()).ok()?;
            parse_partition_dir(&name)?;
            let entry = match kind {
                1 => Entry::Bytes {
                    base: i64::from_be_bytes(body.read_array()?),
                    position: u64::from_be_bytes(body.read_array()?),
                    bytes: {
                        let length = u32::from_be_bytes(body.read_array()?);
                        body.read_slice(length as usize)?.to_vec()
                    },
                },
                2 => Entry::Forget,
                _ => return None,
            };
            group.entries.push((name, entry));
        }
        (body.0.is_empty() && group.low_water <= group.sequence).then_some((group, blocks))
    }
}

fn to_u32(length: usize) -> u32 {
    u32::try_from(length).expect("the length fits in a u32")
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn read_array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.read_slice(N)?.try_into().ok()
    }

    fn read_slice(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }
}

/// Returns the declared block count of the group at the start of `from`, and its content without
/// the block markers.
fn group_payload(from: &[u8]) -> Option<(usize, Vec<u8>)> {
    let blocks = u32::from_be_bytes(from.get(12..16)?.try_into().ok()?) as usize;
    if !from.starts_with(FIRST_BLOCK_MARKER) || !(1..=BLOCKS_MAX).contains(&blocks) {
        return None;
    }
    let mut stream = Vec::new();
    for (number, block) in from.get(..blocks * BLOCK)?.chunks(BLOCK).enumerate() {
        stream.extend_from_slice(block.strip_prefix(if number == 0 {
            FIRST_BLOCK_MARKER
        } else {
            CONTINUATION_MARKER
        })?);
    }
    Some((blocks, stream))
}

fn repair_checksum(group: &mut [u8]) {
    if let Some((_, stream)) = group_payload(group) {
        let crc = crc32c::crc32c(&stream[4..]);
        group[8..12].copy_from_slice(&crc.to_be_bytes());
    }
}

/// Repairs the checksum of every group that starts at a block boundary.
pub fn repair_checksums(half: &mut [u8]) {
    for at in (0..half.len()).step_by(BLOCK) {
        repair_checksum(&mut half[at..]);
    }
}

/// The expected result of recovering from a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedRecovery {
    /// The expected content of each segment.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// The offset up to which the journal shows that the log was durable. A log that ends earlier
    /// is corrupt.
    pub flushed: Option<i64>,
}

/// The groups of both journal files, and the group sequence and position of each log's last
/// `Forget` entry.
#[derive(Default)]
struct JournalScan {
    groups: BTreeMap<u64, Group>,
    last_forget: BTreeMap<String, (u64, usize)>,
}

impl JournalScan {
    fn read(halves: [Option<&[u8]>; 2]) -> Self {
        let mut scan = Self::default();
        for half in halves.into_iter().flatten() {
            let mut at = 0;
            while at + BLOCK <= half.len() {
                let Some((group, blocks)) = Group::decode(&half[at..]) else {
                    at += BLOCK;
                    continue;
                };
                for (number, (name, entry)) in group.entries.iter().enumerate() {
                    if *entry == Entry::Forget {
                        let last = scan.last_forget.entry(name.clone()).or_default();
                        *last = (*last).max((group.sequence, number));
                    }
                }
                scan.groups.insert(group.sequence, group);
                at += blocks * BLOCK;
            }
        }
        scan
    }

    /// Returns the first sequence to replay. All groups are replayed, except in a journal of an
    /// earlier release, where only the last gap-free run at or above the newest group's low-water
    /// mark is replayed.
    fn first_live_sequence(&self) -> u64 {
        match self.groups.last_key_value() {
            Some((newest, last)) if last.low_water > 0 => {
                let numbers = (last.low_water..=*newest).rev();
                let exists = |number: &u64| self.groups.contains_key(number);
                numbers.take_while(exists).last().unwrap_or(*newest)
            }
            _ => 0,
        }
    }
}

/// Computes the expected result of replaying the journal files onto `segments`. `None` represents a
/// missing file.
pub fn expected_recovery(
    halves: [Option<&[u8]>; 2],
    segments: &BTreeMap<PathBuf, Vec<u8>>,
) -> ExpectedRecovery {
    let scan = JournalScan::read(halves);
    let (mut files, mut flushed) = (segments.clone(), None);
    for (sequence, group) in scan.groups.range(scan.first_live_sequence()..) {
        for (number, (name, entry)) in group.entries.iter().enumerate() {
            let last = scan.last_forget.get(name);
            let is_invalidated = last.is_some_and(|last| (*sequence, number) <= *last);
            let Entry::Bytes {
                base,
                position,
                bytes,
            } = entry
            else {
                continue;
            };
            if is_invalidated {
                continue;
            }
            if name == "t-0" {
                flushed = flushed.max(end_offset(bytes));
            }
            let path = logs_dir().join(name).join(format!("{base:020}.log"));
            let at = usize::try_from(*position).ok();
            // An entry that starts beyond the end of the segment is not replayed.
            if let Some(file) = files.get_mut(&path)
                && let Some(at) = at.filter(|at| *at <= file.len())
            {
                file.resize(file.len().max(at + bytes.len()), 0);
                file[at..at + bytes.len()].copy_from_slice(bytes);
            }
        }
    }
    ExpectedRecovery { files, flushed }
}

/// Returns the offset after the batches at the start of an entry.
fn end_offset(bytes: &[u8]) -> Option<i64> {
    let (mut end, mut at) = (None, 0);
    while let Some(Ok(header)) = bytes.get(at..).map(BatchHeader::parse) {
        end = Some(header.next_offset().0);
        at += header.total_bytes();
    }
    end
}

const NAMES: [&str; 6] = ["t-0", "t-0", "t-0", "t-1", "u-0", ".."];

/// Generates both journal files for segments with the given base offsets and lengths. Groups are
/// usually contiguous with consecutive sequence numbers, but sometimes violate these rules.
pub fn generate_halves(input: &mut FuzzInput<'_>, segments: &[(i64, usize)]) -> [Vec<u8>; 2] {
    let mut halves = [Vec::new(), Vec::new()];
    let (mut half, mut at, mut sequence) = (0, 0, u64::from(input.byte()));
    let mut low_water = sequence + 1;
    for _ in 0..=input.byte() % 8 {
        let rules = input.byte();
        sequence = sequence.saturating_add(1);
        match rules & 0x1f {
            0 => sequence = sequence.saturating_add(1),
            1 => sequence = sequence.saturating_sub(u64::from(input.byte())),
            2 => sequence = u64::MAX - u64::from(input.byte() & 1),
            3..6 => low_water = sequence,
            6 => low_water += u64::from(input.byte() & 7),
            7..11 => (half, at) = (1 - half, 0),
            _ => {}
        }
        let entries = (0..rules >> 5).map(|_| generate_entry(input, segments));
        let group = Group {
            sequence,
            low_water,
            entries: entries.collect(),
        };
        let bytes = group.encode();
        let content = &mut halves[half];
        content.resize(content.len().max(at + bytes.len()), 0);
        content[at..at + bytes.len()].copy_from_slice(&bytes);
        at += bytes.len();
        if sequence == u64::MAX {
            break;
        }
    }
    halves
}

fn generate_entry(input: &mut FuzzInput<'_>, segments: &[(i64, usize)]) -> (String, Entry) {
    let kind = input.byte();
    let name = NAMES[usize::from(kind) % NAMES.len()].to_owned();
    if kind >= 0xe0 {
        return (name, Entry::Forget);
    }
    let selector = input.byte();
    let (base, length) = segments[usize::from(selector) % segments.len()];
    let base = if selector >= 0xf0 { base - 1 } else { base };
    let position = match selector >> 4 & 7 {
        0 => input.next_u16(),
        1 => length + input.next_u16() % 100,
        _ => length,
    };
    let bytes = match input.byte() {
        repeated @ 0x80.. => vec![repeated; input.next_u16() % 9000],
        byte_count => input.bytes(usize::from(byte_count)).to_vec(),
    };
    let position = position as u64;
    (
        name,
        Entry::Bytes {
            base,
            position,
            bytes,
        },
    )
}

/// Corrupts or truncates the journal files, in a block header or at an arbitrary position.
pub fn corrupt_halves(input: &mut FuzzInput<'_>, halves: &mut [Vec<u8>; 2]) {
    for _ in 0..input.byte() % 6 {
        let mode = input.byte();
        let half = &mut halves[usize::from(mode & 1)];
        let any_position = input.next_u16() * 7;
        let header_position = any_position / 7 / 48 * BLOCK + any_position / 7 % 48;
        let at = if mode & 2 == 2 {
            header_position
        } else {
            any_position
        };
        if mode & 0xf0 == 0xf0 {
            half.truncate(at);
        } else if let Some(byte) = half.get_mut(at) {
            *byte ^= input.byte().max(1);
        }
    }
}
