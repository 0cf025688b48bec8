//! Support code for the fuzz targets: memory bounds, checksum repair for malformed batches, a log
//! directory to corrupt, and an independent journal parser.

pub mod directory;
pub mod journal;
mod journal_recovery;
pub mod memory;
mod memory_disk;
pub mod validation;
pub mod verify;

use bytes::Bytes;

/// The offsets of a batch's checksum and of the region that it covers.
const CRC_POSITION: usize = 17;
const CRC_REGION_START: usize = 21;
const HEADER_BYTES: usize = 61;

/// Turns arbitrary bytes into a batch with a valid length, magic and checksum. Returns `None` if
/// they are shorter than a batch header.
pub fn with_valid_checksum(data: &[u8]) -> Option<Bytes> {
    let mut batch = data.to_vec();
    let length = i32::try_from(batch.len().checked_sub(12)?).ok()?;
    if batch.len() < HEADER_BYTES {
        return None;
    }
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[16] = 2;
    let crc = crc32c::crc32c(&batch[CRC_REGION_START..]);
    batch[CRC_POSITION..CRC_REGION_START].copy_from_slice(&crc.to_be_bytes());
    Some(batch.into())
}

/// Splits `data` into the chunks in which a connection might deliver it. `seed` selects the
/// boundaries: small values give single bytes.
pub fn split_into_chunks(mut data: &[u8], seed: u8) -> Vec<&[u8]> {
    let seed_bytes = [seed];
    let mut sizes = FuzzInput::new(&seed_bytes);
    let mut chunks = Vec::new();
    while !data.is_empty() {
        let size = 1 + usize::from(sizes.byte()) % (1 + usize::from(seed));
        let (chunk, rest) = data.split_at(size.min(data.len()));
        chunks.push(chunk);
        data = rest;
    }
    chunks
}

/// Reads numbers and bytes from the fuzz input. Once the input is exhausted, numbers come from a
/// generator seeded by the input, so short inputs can still drive long scenarios.
#[derive(Debug)]
pub struct FuzzInput<'a> {
    rest: &'a [u8],
    state: u64,
}

impl<'a> FuzzInput<'a> {
    /// Creates a reader for `input`.
    pub fn new(input: &'a [u8]) -> Self {
        let state = u64::from(crc32c::crc32c(input)) << 20 | input.len() as u64 & 0xf_ffff;
        Self { rest: input, state }
    }

    /// Returns the next byte.
    pub fn byte(&mut self) -> u8 {
        if let Some((&byte, rest)) = self.rest.split_first() {
            self.rest = rest;
            return byte;
        }
        // This is the SplitMix64 generator (Steele, Lea and Flood, OOPSLA 2014).
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed >> 56) as u8
    }

    /// Returns the next two bytes as a big-endian number.
    pub fn next_u16(&mut self) -> usize {
        usize::from(u16::from_be_bytes([self.byte(), self.byte()]))
    }

    /// Returns up to `bytes_max` bytes of the remaining input.
    pub fn bytes(&mut self, bytes_max: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(bytes_max.min(self.rest.len()));
        self.rest = rest;
        taken
    }
}
