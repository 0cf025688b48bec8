//! Replays a log's batches to rebuild its producer state.

use std::path::Path;

use trimaran_records::{BatchHeader, EndMarker, RecordBatch};
use trimaran_types::Offset;

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::log::reader::ReadError;
use crate::segment::aborted::AbortedTransaction;
use crate::segment::damage::Damage;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::names::SegmentFile;
use crate::segment::producers::{ProducerBatch, ProducerStates};
use crate::segment::successor::Successor;

/// The segments to replay.
pub(crate) struct ProducerReplay<'a> {
    pub disk: &'a dyn Disk,
    pub dir: &'a Path,
    /// The base offset and size of each segment, oldest first.
    pub segments: &'a [(Offset, u64)],
    /// The first batch to replay, if it has been located. Otherwise its segment is scanned from the
    /// start.
    pub first_batch: Option<PositionedHeader>,
    /// The checksums of batches from this offset on have just been verified.
    pub verified_from: Offset,
    /// Offsets may have gaps within a segment.
    pub gaps_allowed: bool,
}

impl ProducerReplay<'_> {
    /// Applies the batches that overlap `from..end` to `states`. Calls `on_aborted` for each
    /// aborted transaction, with the base offset of its marker's segment.
    ///
    /// Reads only headers, except for control batches and unverified producer batches.
    ///
    /// # Errors
    /// Fails on an I/O error, or if a batch is corrupt or not contiguous with the next.
    pub(crate) fn run(
        &self,
        from: Offset,
        end: Offset,
        states: &mut ProducerStates,
        on_aborted: &mut dyn FnMut(Offset, AbortedTransaction),
    ) -> Result<(), ReadError> {
        let first = self
            .segments
            .partition_point(|(base, _)| *base <= from)
            .saturating_sub(1);
        for (at, &(base, bytes)) in self.segments.iter().enumerate().skip(first) {
            if base >= end {
                break;
            }
            if bytes == 0 {
                continue;
            }
            let first_batch = self.first_batch.filter(|_| at == first);
            let (position, mut previous_end) =
                first_batch.map_or((0, base), |it| (it.position, it.header.base_offset));
            let path = SegmentFile::Log.path(self.dir, base);
            let io_error = |source| ReadError::Io {
                path: path.clone(),
                source,
            };
            let corrupt = |position, cause| ReadError::Corrupt {
                file: path.clone(),
                position,
                offset: base,
                cause,
            };
            let check_contiguous = |successor: Successor, end, position| {
                let result = successor.check_contiguous(end, self.gaps_allowed);
                result.map_err(|cause| corrupt(position, cause))
            };
            let file = self
                .disk
                .open(&path, OpenMode::Existing)
                .map_err(io_error)?;
            for step in HeaderIter::new(file.as_ref(), position, bytes) {
                let positioned = step.map_err(|error| match error {
                    HeaderIterError::Io(source) => io_error(source),
                    HeaderIterError::Batch { position, cause } => corrupt(position, cause.into()),
                })?;
                let successor = Successor::Batch(Some(positioned.header.base_offset));
                check_contiguous(successor, previous_end, positioned.position)?;
                previous_end = positioned.header.next_offset();
                if positioned.header.last_offset() < from {
                    continue;
                }
                if positioned.header.base_offset >= end {
                    return Ok(());
                }
                if positioned.header.producer.is_none() {
                    continue;
                }
                let batch = self
                    .producer_batch(file.as_ref(), &positioned)
                    .map_err(io_error)?
                    .map_err(|cause| corrupt(positioned.position, cause))?;
                if let Some(aborted) = batch.and_then(|batch| states.apply(&batch, None)) {
                    on_aborted(base, aborted);
                }
            }
            if let Some((next, _)) = self.segments.get(at + 1) {
                check_contiguous(Successor::End(*next), previous_end, bytes)?;
            }
        }
        Ok(())
    }

    fn producer_batch(
        &self,
        file: &dyn DiskFile,
        positioned: &PositionedHeader,
    ) -> std::io::Result<Result<Option<ProducerBatch>, Damage>> {
        let header = &positioned.header;
        let is_verified = header.base_offset >= self.verified_from;
        if is_verified && !header.attributes.is_control() {
            return Ok(Ok(ProducerBatch::from_header(header, || None)));
        }
        let read = positioned.read(file)?;
        Ok(read
            .map(|batch| read_producer_batch(batch.header(), &batch))
            .map_err(Damage::from))
    }
}

/// Extracts the producer metadata of a complete batch.
pub(crate) fn read_producer_batch(
    header: &BatchHeader,
    batch: &RecordBatch,
) -> Option<ProducerBatch> {
    ProducerBatch::from_header(header, || EndMarker::read(batch))
}
