//! Streams a metadata snapshot of any size in frames of bounded size.
//!
//! `GET /v1/metadata/snapshot` responds with this stream if the request accepts
//! [`SNAPSHOT_STREAM`]. The body is a sequence of frames, each preceded by its length as a
//! big-endian u32. The first frame is the header, a [`SnapshotHeader`]. The others hold consecutive
//! records in the snapshot's order, up to the count in the header. Everything is MessagePack with
//! field names. A stream that ends early is an error, never a smaller image.

use bytes::{Buf as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use trimaran_metadata::{ImagePosition, MetadataRecord, Snapshot};
use trimaran_types::ClusterId;

use crate::body::{BodyError, from_msgpack, to_msgpack};

/// The content type of the stream.
pub const SNAPSHOT_STREAM: &str = "application/vnd.trimaran.metadata-snapshot";

/// The target size of a frame. A frame ends with the record that reaches this size.
pub const SNAPSHOT_PART_BYTES: usize = 1024 * 1024;

/// The maximum size of a frame: the target size plus one record as large as a whole log entry.
pub const SNAPSHOT_FRAME_BYTES_MAX: usize = SNAPSHOT_PART_BYTES + 8 * 1024 * 1024;

/// The maximum number of records in a snapshot. Each takes a few hundred bytes of memory on every
/// node.
pub const SNAPSHOT_RECORDS_MAX: u64 = 20_000_000;

const LENGTH_BYTES: usize = 4;

/// The first frame, which describes the snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The image's position in the metadata log.
    pub position: ImagePosition,
    /// The number of records in the following frames.
    pub records: u64,
}

/// An error that ends the reading of a snapshot stream.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotStreamError {
    /// A frame exceeds the size limit.
    #[error("a snapshot frame has {bytes} bytes, the limit is {bytes_max}")]
    FrameTooLong {
        /// The frame's length.
        bytes: usize,
        /// The reader's limit.
        bytes_max: usize,
    },
    /// The header announces more records than a node can hold.
    #[error("the snapshot has {records} records, the limit is {SNAPSHOT_RECORDS_MAX}")]
    TooManyRecords {
        /// The record count in the header.
        records: u64,
    },
    /// The stream has more records than the header announced.
    #[error("the snapshot has more records than the {records} that its header announced")]
    ExtraRecords {
        /// The record count in the header.
        records: u64,
    },
    /// The stream ended too early.
    #[error("the stream ended with {missing} records missing")]
    Truncated {
        /// The number of records that did not arrive. It is 0 if the header did not arrive either.
        missing: u64,
    },
    /// A frame cannot be decoded.
    #[error(transparent)]
    Body(#[from] BodyError),
}

/// An iterator that encodes the frames of a snapshot one at a time.
#[derive(Debug)]
pub struct SnapshotFrames {
    header: Option<SnapshotHeader>,
    records: std::vec::IntoIter<MetadataRecord>,
    part_bytes: usize,
}

impl SnapshotFrames {
    /// Splits `snapshot` into frames of about `part_bytes`; see [`SNAPSHOT_PART_BYTES`].
    pub fn new(cluster_id: ClusterId, snapshot: Snapshot, part_bytes: usize) -> Self {
        let header = SnapshotHeader {
            cluster_id,
            position: snapshot.position,
            records: u64::try_from(snapshot.records.len()).unwrap_or(u64::MAX),
        };
        Self {
            header: Some(header),
            records: snapshot.records.into_iter(),
            part_bytes,
        }
    }

    fn payload(&mut self) -> Result<Option<Vec<u8>>, BodyError> {
        if let Some(header) = self.header.take() {
            return to_msgpack(&header).map(Some);
        }
        let mut payload = Vec::new();
        while payload.len() < self.part_bytes
            && let Some(record) = self.records.next()
        {
            payload.extend(to_msgpack(&record)?);
        }
        Ok((!payload.is_empty()).then_some(payload))
    }
}

impl Iterator for SnapshotFrames {
    type Item = Result<Bytes, BodyError>;

    fn next(&mut self) -> Option<Self::Item> {
        let payload = self.payload().transpose()?;
        Some(payload.map(|payload| {
            // A record is far smaller than 4 GiB, because log entries have a size limit.
            let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
            let mut frame = BytesMut::with_capacity(LENGTH_BYTES + payload.len());
            frame.extend_from_slice(&length.to_be_bytes());
            frame.extend_from_slice(&payload);
            frame.freeze()
        }))
    }
}

/// A decoded frame.
#[derive(Debug, Clone, PartialEq)]
pub enum SnapshotFrame {
    /// The first frame.
    Header(SnapshotHeader),
    /// The next records.
    Records(Vec<MetadataRecord>),
}

/// Decodes the frames of a stream incrementally, however the network splits its bytes.
#[derive(Debug)]
pub struct SnapshotReader {
    input: BytesMut,
    frame_bytes_max: usize,
    announced_records: Option<u64>,
    missing: u64,
}

impl SnapshotReader {
    /// Creates a reader that rejects frames larger than `frame_bytes_max`; see
    /// [`SNAPSHOT_FRAME_BYTES_MAX`].
    pub fn new(frame_bytes_max: usize) -> Self {
        Self {
            input: BytesMut::new(),
            frame_bytes_max,
            announced_records: None,
            missing: 0,
        }
    }

    /// Buffers received bytes. The caller must take all complete frames before it adds more bytes,
    /// so that less than one frame stays buffered.
    pub fn fill(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next frame, or `None` if it is not complete yet.
    pub fn next_frame(&mut self) -> Result<Option<SnapshotFrame>, SnapshotStreamError> {
        let Some(length) = self.input.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if bytes > self.frame_bytes_max {
            let bytes_max = self.frame_bytes_max;
            return Err(SnapshotStreamError::FrameTooLong { bytes, bytes_max });
        }
        if self.input.len() - LENGTH_BYTES < bytes {
            return Ok(None);
        }
        self.input.advance(LENGTH_BYTES);
        let frame = self.input.split_to(bytes).freeze();
        match self.announced_records {
            None => self.decode_header(&frame).map(Some),
            Some(announced_records) => self.decode_records(frame, announced_records).map(Some),
        }
    }

    fn decode_header(&mut self, frame: &[u8]) -> Result<SnapshotFrame, SnapshotStreamError> {
        let header: SnapshotHeader = from_msgpack(frame)?;
        let records = header.records;
        if records > SNAPSHOT_RECORDS_MAX {
            return Err(SnapshotStreamError::TooManyRecords { records });
        }
        (self.announced_records, self.missing) = (Some(records), records);
        Ok(SnapshotFrame::Header(header))
    }

    fn decode_records(
        &mut self,
        frame: Bytes,
        announced_records: u64,
    ) -> Result<SnapshotFrame, SnapshotStreamError> {
        let mut rest = std::io::Cursor::new(&frame[..]);
        let mut records = Vec::new();
        while rest.has_remaining() {
            let surplus = SnapshotStreamError::ExtraRecords {
                records: announced_records,
            };
            self.missing = self.missing.checked_sub(1).ok_or(surplus)?;
            let record = MetadataRecord::decode_next(&mut rest).map_err(BodyError::Decode)?;
            records.push(record);
        }
        Ok(SnapshotFrame::Records(records))
    }

    /// Checks that the snapshot is complete. Call it after the stream has ended and every frame was
    /// taken.
    ///
    /// # Errors
    /// Fails if the stream ended too early.
    pub fn finish(self) -> Result<(), SnapshotStreamError> {
        let missing = self.missing;
        if missing > 0 || self.announced_records.is_none() || !self.input.is_empty() {
            return Err(SnapshotStreamError::Truncated { missing });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::{MetadataImage, SnapshotReplay, record::Topic};
    use trimaran_types::{TopicId, TopicName};

    use super::*;

    fn cluster_id() -> ClusterId {
        ClusterId::from_uuid(uuid::Uuid::from_u128(1))
    }

    fn image(topics: u128) -> MetadataImage {
        let topic = |number: u128| {
            MetadataRecord::Topic(Topic::new(
                TopicName::new(&format!("topic-{number}")).unwrap(),
                TopicId::from_uuid(uuid::Uuid::from_u128(number)),
            ))
        };
        let records: Vec<_> = (1..=topics).map(topic).collect();
        MetadataImage::default().replay_pending(&records).unwrap()
    }

    fn frames(topics: u128, part_bytes: usize) -> Vec<Bytes> {
        let frames = SnapshotFrames::new(
            cluster_id(),
            Snapshot::from_image(&image(topics)),
            part_bytes,
        );
        frames.map(Result::unwrap).collect()
    }

    fn read(bytes: &[u8], frame_bytes_max: usize) -> Result<MetadataImage, SnapshotStreamError> {
        let mut reader = SnapshotReader::new(frame_bytes_max);
        let mut replay = None;
        for chunk in bytes.chunks(7) {
            reader.fill(chunk);
            while let Some(frame) = reader.next_frame()? {
                match frame {
                    SnapshotFrame::Header(header) => {
                        replay = Some(SnapshotReplay::begin(header.position));
                    }
                    SnapshotFrame::Records(records) => {
                        let replay: &mut SnapshotReplay = replay.as_mut().unwrap();
                        replay.replay(&records).unwrap();
                    }
                }
            }
        }
        reader.finish()?;
        Ok(replay.unwrap().finish())
    }

    #[test]
    fn image_round_trips_through_small_frames() {
        let frames = frames(500, 300);
        assert!(frames.len() > 50, "{} frames", frames.len());
        let longest = frames.iter().map(Bytes::len).max().unwrap();
        assert!(longest < 500, "{longest} bytes");
        assert_eq!(read(&frames.concat(), 500).unwrap(), image(500));
        let empty = self::frames(0, 300);
        assert_eq!(empty.len(), 1);
        assert_eq!(read(&empty.concat(), 500).unwrap(), image(0));
    }

    #[test]
    fn truncated_and_oversized_streams_are_rejected() {
        let frames = frames(20, 300);
        let whole = frames.concat();
        for end in 0..whole.len() {
            let truncated = read(&whole[..end], 500);
            assert!(
                matches!(truncated, Err(SnapshotStreamError::Truncated { .. })),
                "{end}: {truncated:?}"
            );
        }
        let with_extra_frame = [&whole[..], frames.last().unwrap()].concat();
        let surplus = read(&with_extra_frame, 500);
        assert!(matches!(
            surplus,
            Err(SnapshotStreamError::ExtraRecords { records: 20 })
        ));
        let frame_too_long = read(&whole, 200);
        assert!(matches!(
            frame_too_long,
            Err(SnapshotStreamError::FrameTooLong { .. })
        ));
        let header = SnapshotHeader {
            cluster_id: cluster_id(),
            position: image(0).position,
            records: SNAPSHOT_RECORDS_MAX + 1,
        };
        let header = to_msgpack(&header).unwrap();
        let length = u32::try_from(header.len()).unwrap().to_be_bytes();
        let too_many_records = read(&[&length[..], &header].concat(), 500);
        assert!(matches!(
            too_many_records,
            Err(SnapshotStreamError::TooManyRecords { .. })
        ));
    }
}
