//! [`Remains`]: what the damaged bytes of a hole still show about the batches that they held.
//!
//! A damaged header is believed only where several of its fields agree.

use std::io;
use std::ops::Range;

use trimaran_records::{EndMarker, RecordBatch, stamp_in_place};
use trimaran_types::{LeaderEpoch, Offset, ProducerId};

use crate::disk::{DiskFile, zeros};
use crate::segment::resync::{UncheckedHeader, restore_framing};

/// The size of a transaction marker.
const MARKER_BYTES: u64 = 78;
/// A marker is at most this large once compaction has given it a delete horizon.
const MARKER_BYTES_MAX: u64 = 100;
/// The position of a batch's checksum, after which the checksummed bytes follow.
const CHECKSUM_POSITION: usize = 17;
/// The size of the smallest record.
const RECORD_BYTES_MIN: u64 = 7;
const WINDOW_BYTES: u64 = 64 * 1024;

/// The transaction markers that may be lost in a hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LostMarkers {
    None,
    /// One marker, whose damaged header names this producer.
    One(ProducerId),
    Unknown,
}

/// The batches that can be identified at the start of a hole.
#[derive(Debug)]
pub(super) struct Remains {
    /// The offsets of each data batch.
    pub data: Vec<Range<Offset>>,
    /// The markers that could be repaired.
    pub markers: Vec<RecordBatch>,
    /// What the rest of the hole may have held.
    pub lost_markers: LostMarkers,
}

impl Remains {
    pub(super) const fn unknown() -> Self {
        Self {
            data: Vec::new(),
            markers: Vec::new(),
            lost_markers: LostMarkers::Unknown,
        }
    }

    /// Identifies the batches in `bytes`, which held `offsets`. If the hole `is_interior`, an intact
    /// batch follows in the file, so no batch is missing after its bytes.
    pub(super) fn read(
        file: &dyn DiskFile,
        bytes: &Range<u64>,
        offsets: &Range<Offset>,
        is_interior: bool,
        gaps_allowed: bool,
    ) -> io::Result<Self> {
        let mut remains = Self::unknown();
        let (mut position, mut next) = (bytes.start, offsets.start);
        while next < offsets.end && !(gaps_allowed && is_interior && position == bytes.end) {
            let Some(header) = UncheckedHeader::read(file, position, bytes.end)? else {
                return Ok(remains);
            };
            if gaps_allowed && (next..offsets.end).contains(&header.base_offset()) {
                next = header.base_offset();
            }
            if let Some(marker) = repair_marker(file, position..bytes.end, &header, next)? {
                (position, next) = (position + marker.bytes().len() as u64, next.next());
                remains.markers.push(marker);
                continue;
            }
            let fills_hole = header.total_bytes() == Some(bytes.end - position);
            let remaining = offsets.end.distance_from(next);
            let counts = [header.offset_count(), header.record_count()];
            let count = match header.is_dense() {
                true => header.offset_count(),
                false if fills_hole && (is_interior || counts.contains(&remaining)) => remaining,
                false => return Ok(remains),
            };
            if count > remaining {
                return Ok(remains);
            }
            if !is_data(&header, fills_hole) {
                if count == remaining || (fills_hole && is_interior && gaps_allowed) {
                    remains.lost_markers = LostMarkers::One(ProducerId(header.producer_id()));
                }
                return Ok(remains);
            }
            remains.data.push(next..next.plus(count));
            next = next.plus(count);
            position = header
                .total_bytes()
                .map_or(u64::MAX, |size| position + size);
        }
        remains.lost_markers = LostMarkers::None;
        Ok(remains)
    }
}

/// Returns whether a damaged batch was certainly not a marker.
fn is_data(header: &UncheckedHeader, is_size_confirmed: bool) -> bool {
    let is_large = header.total_bytes() > Some(MARKER_BYTES_MAX);
    // A marker has a producer id, but no sequence number.
    let has_data_fields = header.producer_id() == -1 || header.base_sequence() >= 0;
    let is_plain_data = !header.is_control() && (has_data_fields || is_large);
    (is_large && is_size_confirmed) || (is_plain_data && header.is_dense())
}

/// Returns the marker at the start of `bytes`, if at most one of its checksummed bytes is wrong. So
/// few candidates are tried that a false match of the checksum has a chance below 1 in 100,000.
fn repair_marker(
    file: &dyn DiskFile,
    bytes: Range<u64>,
    header: &UncheckedHeader,
    offset: Offset,
) -> io::Result<Option<RecordBatch>> {
    let declared = header.total_bytes();
    let declared = declared.filter(|size| (MARKER_BYTES + 1..=MARKER_BYTES_MAX).contains(size));
    for size in [MARKER_BYTES].into_iter().chain(declared) {
        let mut batch = Vec::new();
        if size > bytes.end - bytes.start
            || file.read_at(bytes.start, size as usize, &mut batch)? < size as usize
        {
            continue;
        }
        restore_framing(&mut batch);
        stamp_in_place(&mut batch, offset, LeaderEpoch::FIRST);
        if correct_one_byte(&mut batch) {
            let batch = RecordBatch::parse(batch.into()).ok();
            return Ok(batch.filter(|batch| EndMarker::read(batch).is_some()));
        }
    }
    Ok(None)
}

/// Changes at most one byte so that the checksum matches. Returns whether that is possible.
fn correct_one_byte(batch: &mut [u8]) -> bool {
    for position in CHECKSUM_POSITION..batch.len() {
        let stored = batch[position];
        for value in 0..=u8::MAX {
            batch[position] = value;
            if RecordBatch::verify_first(batch).is_ok() {
                return true;
            }
        }
        batch[position] = stored;
    }
    false
}

/// Returns the end offset of a log whose intact batches end at `intact_end`, and are followed by
/// `bytes`. `known_end` may be stale, so the damaged bytes can show that the log went further.
pub(super) fn estimate_end(
    file: &dyn DiskFile,
    bytes: Range<u64>,
    intact_end: Offset,
    known_end: Offset,
) -> io::Result<Offset> {
    let (mut position, mut end) = (bytes.start, intact_end);
    while let Some(header) = UncheckedHeader::read(file, position, bytes.end)?
        && header.is_dense()
    {
        end = end.plus(header.offset_count());
        position = header
            .total_bytes()
            .map_or(bytes.end, |size| position + size);
    }
    if known_end > intact_end && known_end >= end {
        return Ok(known_end);
    }
    // Skipping too many offsets is harmless, whereas skipping too few would use one twice.
    let records_max = data_bytes(file, position..bytes.end)?.div_ceil(RECORD_BYTES_MIN);
    Ok(end.plus(i64::try_from(records_max).unwrap_or(i64::MAX)))
}

/// Returns the length of `bytes` without the zeros at their end.
fn data_bytes(file: &dyn DiskFile, bytes: Range<u64>) -> io::Result<u64> {
    let mut end = bytes.end;
    while end > bytes.start {
        let start = end.saturating_sub(WINDOW_BYTES).max(bytes.start);
        if !zeros::is_zeroed(file, start, end)? {
            let mut window = Vec::new();
            file.read_at(start, (end - start) as usize, &mut window)?;
            let last = window.iter().rposition(|byte| *byte != 0).unwrap_or(0);
            return Ok(start + last as u64 + 1 - bytes.start);
        }
        end = start;
    }
    Ok(0)
}
