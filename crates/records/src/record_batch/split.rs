//! [`split`] iterates over concatenated batches.

use bytes::Bytes;

use super::batch::RecordBatch;
use super::error::BatchError;

/// Returns an iterator over the verified batches in `bytes`, without copying them.
///
/// The iterator ends after the first error. A partial batch at the end yields
/// [`BatchError::Truncated`].
pub const fn split(bytes: Bytes) -> Split {
    Split { rest: bytes }
}

/// Iterator over concatenated batches; see [`split`].
#[derive(Debug, Clone)]
pub struct Split {
    rest: Bytes,
}

impl Iterator for Split {
    type Item = Result<RecordBatch, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        match RecordBatch::verify_first(&self.rest) {
            Ok(header) => {
                let bytes = self.rest.split_to(header.total_bytes());
                Some(Ok(RecordBatch::from_parts(bytes, header)))
            }
            Err(error) => {
                self.rest.clear();
                Some(Err(error))
            }
        }
    }
}

impl std::iter::FusedIterator for Split {}
