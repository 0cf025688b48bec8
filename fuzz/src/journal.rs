//! An independent implementation of the flush journal format in `docs/formats.md`. It encodes and
//! decodes groups, and computes the expected recovery result for two files of arbitrary bytes. Only
//! the record batch code is shared with the log.

use std::collections::BTreeMap;
use std::path::PathBuf;

use trimaran_commit_log::parse_partition_dir;
use trimaran_records::BatchHeader;

use crate::Draws;
use crate::directory::logs_dir;

/// The two journal files, relative to the data directory.
pub const HALVES: [&str; 2] = ["logs/flush-journal.0", "logs/flush-journal.1"];

const BLOCK: usize = 4096;
const ZERO_CHUNK: usize = BLOCK - 8;
const FIRST: &[u8; 8] = b"TRIMJNL1";
const CONTINUATION_MARKER: &[u8; 8] = b"trimjnl1";
const HEADER: usize = 32;
const BLOCKS_MAX: usize = 4096;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Note {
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
    notes: Vec<(String, Note)>,
}

impl Group {
    fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for (name, note) in &self.notes {
            body.push(if *note == Note::Forget { 2 } else { 1 });
            body.push(u8::try_from(name.len()).expect("a short name"));
            body.extend_from_slice(name.as_bytes());
            if let Note::Bytes {
                base,
                position,
                bytes,
            } = note
            {
                body.extend_from_slice(&base.to_be_bytes());
                body.extend_from_slice(&position.to_be_bytes());
                body.extend_from_slice(&count(bytes.len()).to_be_bytes());
                body.extend_from_slice(bytes);
            }
        }
        let blocks = (HEADER + body.len()).div_ceil(ZERO_CHUNK);
        let mut stream = vec![0; 4];
        stream.extend_from_slice(&count(blocks).to_be_bytes());
        stream.extend_from_slice(&self.sequence.to_be_bytes());
        stream.extend_from_slice(&self.low_water.to_be_bytes());
        stream.extend_from_slice(&count(self.notes.len()).to_be_bytes());
        stream.extend_from_slice(&count(body.len()).to_be_bytes());
        stream.extend_from_slice(&body);
        stream.resize(blocks * ZERO_CHUNK, 0);
        let mut group = Vec::new();
        for (number, piece) in stream.chunks(ZERO_CHUNK).enumerate() {
            group.extend_from_slice(if number == 0 { FIRST } else { CONTINUATION_MARKER });
            group.extend_from_slice(piece);
        }
        make_checksum_right(&mut group);
        group
    }

    /// Decodes the group at the start of `from`, and returns it with its block count.
    fn decode(from: &[u8]) -> Option<(Self, usize)> {
        let (blocks, stream) = stream_of(from)?;
        let mut draws = Reader(&stream);
        if u32::from_be_bytes(draws.take()?) != crc32c::crc32c(&stream[4..]) {
            return None;
        }
        draws.take::<4>()?;
        let mut group = Self {
            sequence: u64::from_be_bytes(draws.take()?),
            low_water: u64::from_be_bytes(draws.take()?),
            notes: Vec::new(),
        };
        let entries = u32::from_be_bytes(draws.take()?);
        let bytes = u32::from_be_bytes(draws.take()?);
        let mut body = Reader(draws.0.get(..bytes as usize)?);
        for _ in 0..entries {
            let [kind, name_bytes] = body.take()?;
            let name = String::from_utf8(body.some(usize::from(name_bytes))?.to_vec()).ok()?;
            parse_partition_dir(&name)?;
            let note = match kind {
                1 => Note::Bytes {
                    base: i64::from_be_bytes(body.take()?),
                    position: u64::from_be_bytes(body.take()?),
                    bytes: {
                        let length = u32::from_be_bytes(body.take()?);
                        body.some(length as usize)?.to_vec()
                    },
                },
                2 => Note::Forget,
                _ => return None,
            };
            group.notes.push((name, note));
        }
        (body.0.is_empty() && group.low_water <= group.sequence).then_some((group, blocks))
    }
}

fn count(length: usize) -> u32 {
    u32::try_from(length).expect("few bytes")
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.some(N)?.try_into().ok()
    }

    fn some(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }
}

/// Returns the declared block count of the group at the start of `from`, and its content without
/// the block markers.
fn stream_of(from: &[u8]) -> Option<(usize, Vec<u8>)> {
    let blocks = u32::from_be_bytes(from.get(12..16)?.try_into().ok()?) as usize;
    if !from.starts_with(FIRST) || !(1..=BLOCKS_MAX).contains(&blocks) {
        return None;
    }
    let mut stream = Vec::new();
    for (number, block) in from.get(..blocks * BLOCK)?.chunks(BLOCK).enumerate() {
        stream.extend_from_slice(block.strip_prefix(if number == 0 { FIRST } else { CONTINUATION_MARKER })?);
    }
    Some((blocks, stream))
}

fn make_checksum_right(group: &mut [u8]) {
    if let Some((_, stream)) = stream_of(group) {
        let crc = crc32c::crc32c(&stream[4..]);
        group[8..12].copy_from_slice(&crc.to_be_bytes());
    }
}

/// Repairs the checksum of every group that starts at a block boundary.
pub fn make_checksums_right(half: &mut [u8]) {
    for at in (0..half.len()).step_by(BLOCK) {
        make_checksum_right(&mut half[at..]);
    }
}

/// The expected result of recovering from a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expectation {
    /// The expected content of each segment.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// The offset up to which the journal shows that the log was durable. A log that ends earlier
    /// is corrupt.
    pub flushed: Option<i64>,
}

/// The groups of both journal files, and the group sequence and position of each log's last
/// `Forget` entry.
#[derive(Default)]
struct VerifyReport {
    groups: BTreeMap<u64, Group>,
    forgotten: BTreeMap<String, (u64, usize)>,
}

impl VerifyReport {
    fn read(halves: [Option<&[u8]>; 2]) -> Self {
        let mut found = Self::default();
        for half in halves.into_iter().flatten() {
            let mut at = 0;
            while at + BLOCK <= half.len() {
                let Some((group, blocks)) = Group::decode(&half[at..]) else {
                    at += BLOCK;
                    continue;
                };
                for (number, (name, note)) in group.notes.iter().enumerate() {
                    if *note == Note::Forget {
                        let last = found.forgotten.entry(name.clone()).or_default();
                        *last = (*last).max((group.sequence, number));
                    }
                }
                found.groups.insert(group.sequence, group);
                at += blocks * BLOCK;
            }
        }
        found
    }

    /// Returns the first sequence to replay. All groups are replayed, except in a journal of an
    /// earlier release, where only the last gap-free run at or above the newest group's low-water
    /// mark is replayed.
    fn first_counting(&self) -> u64 {
        match self.groups.last_key_value() {
            Some((newest, last)) if last.low_water > 0 => {
                let numbers = (last.low_water..=*newest).rev();
                let is_there = |number: &u64| self.groups.contains_key(number);
                numbers.take_while(is_there).last().unwrap_or(*newest)
            }
            _ => 0,
        }
    }
}

/// Computes the expected result of replaying the journal files onto `segments`. `None` represents a
/// missing file.
pub fn owed(halves: [Option<&[u8]>; 2], segments: &BTreeMap<PathBuf, Vec<u8>>) -> Expectation {
    let found = VerifyReport::read(halves);
    let (mut files, mut flushed) = (segments.clone(), None);
    for (sequence, group) in found.groups.range(found.first_counting()..) {
        for (number, (name, note)) in group.notes.iter().enumerate() {
            let last = found.forgotten.get(name);
            let is_void = last.is_some_and(|last| (*sequence, number) <= *last);
            let Note::Bytes {
                base,
                position,
                bytes,
            } = note
            else {
                continue;
            };
            if is_void {
                continue;
            }
            if name == "t-0" {
                flushed = flushed.max(end_of(bytes));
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
    Expectation { files, flushed }
}

/// Returns the offset after the batches at the start of an entry.
fn end_of(bytes: &[u8]) -> Option<i64> {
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
pub fn drawn(draws: &mut Draws<'_>, segments: &[(i64, usize)]) -> [Vec<u8>; 2] {
    let mut halves = [Vec::new(), Vec::new()];
    let (mut half, mut at, mut sequence) = (0, 0, u64::from(draws.byte()));
    let mut low_water = sequence + 1;
    for _ in 0..=draws.byte() % 8 {
        let rules = draws.byte();
        sequence = sequence.saturating_add(1);
        match rules & 0x1f {
            0 => sequence = sequence.saturating_add(1),
            1 => sequence = sequence.saturating_sub(u64::from(draws.byte())),
            2 => sequence = u64::MAX - u64::from(draws.byte() & 1),
            3..6 => low_water = sequence,
            6 => low_water += u64::from(draws.byte() & 7),
            7..11 => (half, at) = (1 - half, 0),
            _ => {}
        }
        let notes = (0..rules >> 5).map(|_| drawn_note(draws, segments));
        let group = Group {
            sequence,
            low_water,
            notes: notes.collect(),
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

fn drawn_note(draws: &mut Draws<'_>, segments: &[(i64, usize)]) -> (String, Note) {
    let kind = draws.byte();
    let name = NAMES[usize::from(kind) % NAMES.len()].to_owned();
    if kind >= 0xe0 {
        return (name, Note::Forget);
    }
    let place = draws.byte();
    let (base, length) = segments[usize::from(place) % segments.len()];
    let base = if place >= 0xf0 { base - 1 } else { base };
    let position = match place >> 4 & 7 {
        0 => draws.short(),
        1 => length + draws.short() % 100,
        _ => length,
    };
    let bytes = match draws.byte() {
        repeated @ 0x80.. => vec![repeated; draws.short() % 9000],
        few => draws.bytes(usize::from(few)).to_vec(),
    };
    let position = position as u64;
    (
        name,
        Note::Bytes {
            base,
            position,
            bytes,
        },
    )
}

/// Corrupts or truncates the journal files, in a block header or at an arbitrary position.
pub fn damage(draws: &mut Draws<'_>, halves: &mut [Vec<u8>; 2]) {
    for _ in 0..draws.byte() % 6 {
        let how = draws.byte();
        let half = &mut halves[usize::from(how & 1)];
        let anywhere = draws.short() * 7;
        let in_header = anywhere / 7 / 48 * BLOCK + anywhere / 7 % 48;
        let at = if how & 2 == 2 { in_header } else { anywhere };
        if how & 0xf0 == 0xf0 {
            half.truncate(at);
        } else if let Some(byte) = half.get_mut(at) {
            *byte ^= draws.byte().max(1);
        }
    }
}
