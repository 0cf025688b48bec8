//! The format of a segment object: batches as in a local log, followed by their index. Performs no I/O.
//!
//! The batches are divided into chunks, which are the units of reading and caching. The manifest has the
//! checksum of the index, and the index has those of the chunks.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trimaran_records::{
    BatchHeader, DecompressLimits, EndMarker, RecordBatch, TransactionEnd, decompress, fillers,
};
use trimaran_recovery::lost_markers::{OpenTransaction, Transactions};
use trimaran_types::replica::AbortedRange;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::document::{checksum, to_json};
use crate::{ClusterIdentity, EpochStart, Manifest, RemoteSegment};

/// The size of a chunk, unless one batch is larger.
pub const CHUNK_BYTES: usize = 1 << 20;

/// The size at which a segment is complete. It is uploaded with one request, from memory.
pub const SEGMENT_BYTES: u64 = 32 << 20;

/// Consecutive whole batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// The first offset after the chunk.
    pub end: Offset,
    pub position: u64,
    pub bytes: u64,
    pub crc: u32,
    pub max_timestamp: Timestamp,
}

impl Chunk {
    pub(crate) const fn range(&self) -> Range<u64> {
        self.position..self.position.saturating_add(self.bytes)
    }

    pub(crate) fn verify(&self, bytes: &[u8]) -> Result<(), String> {
        if bytes.len() as u64 == self.bytes && checksum(bytes) == self.crc {
            return Ok(());
        }
        let position = self.position;
        Err(format!(
            "the batches at byte {position} fail their checksum"
        ))
    }
}

/// Where a segment's batches come from, which decides whether a repair may list it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// An earlier release has uploaded them.
    #[default]
    Unknown,
    /// They are stable records of this cluster's log.
    Log(ClusterIdentity),
    /// They are valid only in the snapshot or the restore for which they were written.
    Derived,
}

/// The index of a segment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SegmentIndex {
    pub chunks: Vec<Chunk>,
    /// The aborted transactions that overlap the segment, even if their markers come later.
    pub aborted: Vec<AbortedRange>,
    #[serde(default)]
    pub origin: Origin,
}

impl SegmentIndex {
    pub(crate) fn decode(segment: &RemoteSegment, bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() as u64 != segment.index_bytes || checksum(bytes) != segment.index_crc {
            return Err("its index fails its checksum".to_owned());
        }
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }

    /// Checks the index and every chunk of a whole object.
    pub(crate) fn verify_object(segment: &RemoteSegment, object: &[u8]) -> Result<(), String> {
        if segment.page.is_some() {
            return crate::page::decode(segment, object).map(drop);
        }
        let part = |range: Range<u64>| {
            let range = usize::try_from(range.start).ok()?..usize::try_from(range.end).ok()?;
            object.get(range)
        };
        let index = Self::decode(segment, part(segment.index_range()).unwrap_or_default())?;
        let mut chunks = index.chunks.iter();
        chunks.try_for_each(|chunk| chunk.verify(part(chunk.range()).unwrap_or_default()))
    }
}

/// Iterates over the headers and bytes of whole batches, without verifying them.
pub(crate) fn batches(bytes: &Bytes) -> impl Iterator<Item = (BatchHeader, Range<usize>)> {
    let mut position = 0;
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(bytes.get(position..)?).ok()?;
        let range = position..position + header.total_bytes();
        position = range.end;
        (range.end <= bytes.len()).then_some((header, range))
    })
}

/// Describes a transactional batch, and returns whether it is a marker.
pub(crate) fn transaction_of(header: &BatchHeader) -> Option<(OpenTransaction, bool)> {
    let producer = header.producer?;
    let transaction = OpenTransaction {
        producer: producer.id,
        epoch: producer.epoch,
        first: header.base_offset,
    };
    let attributes = header.attributes;
    (attributes.is_transactional()).then(|| (transaction, attributes.is_control()))
}

/// Returns the timestamp and offset of each record of a batch.
pub(crate) fn record_times(batch: Bytes) -> Result<Vec<(Timestamp, Offset)>, String> {
    let batch = RecordBatch::parse(batch).map_err(|error| error.to_string())?;
    let records = decompress(&batch, &DecompressLimits::default());
    let records = records.map_err(|error| error.to_string())?;
    let views = records.views().map(|view| match view {
        Ok(record) => Ok((record.timestamp, record.offset)),
        Err(error) => Err(error.to_string()),
    });
    views.collect()
}

/// A segment that is ready to be uploaded, and what its manifest must learn from it.
#[derive(Debug)]
pub struct SegmentUpload {
    /// Its entry in the manifest.
    pub segment: RemoteSegment,
    parts: Vec<Bytes>,
    pub(crate) epochs: Vec<EpochStart>,
    /// Each transactional batch, and whether it is a marker.
    pub(crate) transactions: Vec<(OpenTransaction, bool)>,
}

impl SegmentUpload {
    pub(crate) fn take_parts(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.parts)
    }
}

/// Collects the chunks of a segment.
#[derive(Debug)]
pub struct SegmentBuilder {
    origin: Origin,
    base: Offset,
    parts: Vec<Bytes>,
    chunks: Vec<Chunk>,
    epochs: Vec<EpochStart>,
    transactions: Vec<(OpenTransaction, bool)>,
}

impl SegmentBuilder {
    /// Starts a segment that covers the offsets from `base` on.
    pub const fn new(base: Offset, origin: Origin) -> Self {
        Self {
            origin,
            base,
            parts: Vec::new(),
            chunks: Vec::new(),
            epochs: Vec::new(),
            transactions: Vec::new(),
        }
    }

    /// Returns the first offset after the batches so far.
    pub fn end(&self) -> Offset {
        self.chunks.last().map_or(self.base, |chunk| chunk.end)
    }

    /// Returns the size of the batches so far.
    pub fn bytes(&self) -> u64 {
        self.chunks.last().map_or(0, |chunk| chunk.range().end)
    }

    /// Adds verified, whole batches as one chunk.
    pub fn push(&mut self, bytes: Bytes) {
        let (mut end, mut max_timestamp) = (self.end(), Timestamp(-1));
        for (header, range) in batches(&bytes) {
            end = header.next_offset();
            max_timestamp = max_timestamp.max(header.max_timestamp);
            if header.may_understate_max_timestamp() {
                let times = record_times(bytes.slice(range)).unwrap_or_default();
                max_timestamp = times.iter().fold(max_timestamp, |max, it| max.max(it.0));
            }
            self.observe(&header);
        }
        self.chunks.push(Chunk {
            end,
            position: self.bytes(),
            bytes: bytes.len() as u64,
            crc: checksum(&bytes),
            max_timestamp,
        });
        self.parts.push(bytes);
    }

    fn observe(&mut self, header: &BatchHeader) {
        let start = header.base_offset;
        if let Some(epoch) = header.leader_epoch
            && self.epochs.last().is_none_or(|it| it.epoch != epoch)
        {
            self.epochs.push(EpochStart { epoch, start });
        }
        self.transactions.extend(transaction_of(header));
    }

    /// Completes the segment. `aborted` are the aborted transactions that overlap it.
    pub fn finish(
        mut self,
        aborted: Vec<AbortedRange>,
        leader_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> SegmentUpload {
        let (end, bytes, chunks) = (self.end(), self.bytes(), self.chunks);
        let max_timestamp = chunks.iter().map(|chunk| chunk.max_timestamp).max();
        let index = to_json(&SegmentIndex {
            chunks,
            aborted,
            origin: self.origin,
        });
        let segment = RemoteSegment {
            base: self.base,
            end,
            leader_epoch,
            nonce: rand::random(),
            bytes,
            index_bytes: index.len() as u64,
            index_crc: checksum(&index),
            max_timestamp: max_timestamp.unwrap_or(Timestamp(-1)),
            uploaded_at: now,
            page: None,
        };
        self.parts.push(index.into());
        SegmentUpload {
            segment,
            parts: self.parts,
            epochs: self.epochs,
            transactions: self.transactions,
        }
    }
}

/// Returns a segment with an abort marker for each open transaction of `manifest`, and the aborted ranges.
pub(crate) fn abort_markers(
    manifest: &Manifest,
    leader_epoch: LeaderEpoch,
    now: Timestamp,
) -> (SegmentUpload, Vec<AbortedRange>) {
    let marker = EndMarker {
        end: TransactionEnd::Abort,
        coordinator_epoch: 0,
        timestamp: now,
    };
    let (mut builder, mut aborted) = (
        SegmentBuilder::new(manifest.end, Origin::Derived),
        Vec::new(),
    );
    for open in &manifest.open_transactions {
        let last = builder.end();
        let batch = marker.to_batch(open.producer, open.epoch);
        builder.push(batch.stamped(last, leader_epoch).into_bytes());
        aborted.push(AbortedRange {
            producer: open.producer,
            first: open.first,
            last,
        });
    }
    (builder.finish(Vec::new(), leader_epoch, now), aborted)
}

/// Returns a segment that takes the place of a lost object. It has only the markers of the open `transactions`.
pub(crate) fn filler(
    manifest: &Manifest,
    lost: &RemoteSegment,
    transactions: &mut Transactions,
) -> SegmentUpload {
    let epoch = manifest.epoch_at(lost.base).unwrap_or(LeaderEpoch(0));
    let mut aborted = transactions.aborted().to_vec();
    aborted.retain(|range| range.first < lost.base && !manifest.aborted.contains(range));
    let mut builder = SegmentBuilder::new(lost.base, Origin::Derived);
    let fill = |builder: &mut SegmentBuilder, end| {
        for batch in fillers(builder.end(), end) {
            builder.push(batch.stamped(builder.end(), epoch).into_bytes());
        }
    };
    let unfinished = &manifest.open_transactions;
    for (offset, marker) in transactions.pass_lost(lost.base..lost.end, unfinished) {
        fill(&mut builder, offset);
        let end = EndMarker {
            end: match marker.is_abort {
                true => TransactionEnd::Abort,
                false => TransactionEnd::Commit,
            },
            coordinator_epoch: 0,
            timestamp: lost.max_timestamp,
        };
        let batch = end.to_batch(marker.transaction.producer, marker.transaction.epoch);
        builder.push(batch.stamped(offset, epoch).into_bytes());
    }
    fill(&mut builder, lost.end);
    builder.finish(aborted, manifest.leader_epoch, lost.uploaded_at)
}

/// Describes an object that no manifest lists. Returns `None` if it is not an intact segment.
pub(crate) fn recover(
    name: &str,
    object: &Bytes,
    now: Timestamp,
) -> Option<(SegmentUpload, Origin)> {
    const INDEX_START: &[u8] = br#"{"chunks":["#;
    let (base, leader_epoch, nonce) = RemoteSegment::parse_name(name)?;
    let position = object
        .windows(INDEX_START.len())
        .rposition(|window| window == INDEX_START)?;
    let encoded = &object[position..];
    let index: SegmentIndex = serde_json::from_slice(encoded).ok()?;
    let mut builder = SegmentBuilder::new(base, Origin::Unknown);
    for chunk in &index.chunks {
        let range =
            usize::try_from(chunk.position).ok()?..usize::try_from(chunk.range().end).ok()?;
        chunk.verify(object.get(range.clone())?).ok()?;
        builder.push(object.slice(range));
    }
    if builder.chunks != index.chunks || builder.bytes() != position as u64 {
        return None;
    }
    let mut upload = builder.finish(Vec::new(), leader_epoch, now);
    upload.parts.clear();
    upload.segment.nonce = nonce;
    upload.segment.index_bytes = encoded.len() as u64;
    upload.segment.index_crc = checksum(encoded);
    Some((upload, index.origin))
}
