//! [`SnapshotReplay`]: builds an image incrementally from a stream of snapshot records.

use trimaran_types::Timestamp;

use crate::image::{ImagePosition, MetadataImage};
use crate::record::{ChangeOrigin, MetadataRecord};
use crate::snapshot::SnapshotError;

/// A partially replayed snapshot. [`SnapshotReplay::finish`] returns the image.
#[derive(Debug)]
pub struct SnapshotReplay {
    position: ImagePosition,
    image: MetadataImage,
    replayed_records: usize,
}

impl SnapshotReplay {
    /// Starts the replay of a snapshot that was taken at `position`.
    pub fn begin(position: ImagePosition) -> Self {
        Self {
            position,
            image: MetadataImage::default(),
            replayed_records: 0,
        }
    }

    /// Replays the next records of the snapshot, in order.
    ///
    /// # Errors
    /// Fails if a record is inconsistent with the preceding records, which means that the snapshot
    /// is corrupt.
    pub fn replay(&mut self, records: &[MetadataRecord]) -> Result<(), SnapshotError> {
        // This origin is only a placeholder: every snapshot record that needs an origin carries its
        // own.
        let ImagePosition {
            index, next_offset, ..
        } = self.position;
        let origin = ChangeOrigin {
            at: Timestamp(0),
            index,
            offset: next_offset,
        };
        for record in records {
            let invalid = |cause| SnapshotError::Invalid {
                record: self.replayed_records,
                cause,
            };
            self.image.replay(record, origin).map_err(invalid)?;
            self.replayed_records += 1;
        }
        Ok(())
    }

    /// Returns the image. Call this after the last record has been replayed.
    pub fn finish(mut self) -> MetadataImage {
        self.image.position = self.position;
        debug_assert_eq!(self.image.validate(), Ok(()), "replay keeps the invariants");
        self.image
    }
}
