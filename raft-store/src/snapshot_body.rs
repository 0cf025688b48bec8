//! [`SnapshotBody`]: reads the bytes of a complete snapshot in chunks.
//!
//! The snapshot may be current, staged or superseded. The chunks of a superseded snapshot can be
//! deleted at any time. A read then fails, and the reader should restart with the current snapshot.

use std::sync::Arc;

use crate::database::{DatabaseError, DatabaseHandle, Family};
use crate::format::{self, FormatError, SnapshotPointer};

/// Why a snapshot could not be read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotReadError {
    /// The store was closed.
    #[error("the metadata log is closed")]
    Closed,
    /// The database returned an error.
    #[error("cannot read a snapshot: {0}")]
    Database(#[from] DatabaseError),
    /// A chunk is missing because the snapshot was superseded or the store is corrupt.
    #[error("chunk {number} of snapshot {sequence} is missing")]
    ChunkMissing {
        /// The snapshot's sequence number.
        sequence: u64,
        /// The chunk number.
        number: u32,
    },
    /// A chunk is corrupt.
    #[error("chunk {number} of snapshot {sequence} is damaged: {cause}")]
    Damaged {
        /// The snapshot's sequence number.
        sequence: u64,
        /// The chunk number.
        number: u32,
        /// The decoding error.
        cause: FormatError,
    },
    /// The snapshot's total length or checksum differs from the recorded value.
    #[error(
        "snapshot {sequence} has length {length} and checksum {checksum:08x}, which do not match \
         the recorded values"
    )]
    Mismatch {
        /// The snapshot's sequence number.
        sequence: u64,
        /// The number of bytes that were read.
        length: u64,
        /// The checksum of the bytes that were read.
        checksum: u32,
    },
    /// The blocking read task panicked or was cancelled.
    #[error("the read was interrupted")]
    Interrupted,
}

/// A handle for reading a complete snapshot. It holds no data and is cheap to clone.
#[derive(Clone)]
pub struct SnapshotBody {
    pub(crate) pointer: SnapshotPointer,
    pub(crate) database: DatabaseHandle,
    pub(crate) guard: Option<Arc<StagedGuard>>,
}

/// Discards a staged snapshot if its last handle is dropped before it becomes current.
pub(crate) struct StagedGuard {
    pub(crate) sequence: u64,
    pub(crate) ops: tokio::sync::mpsc::WeakSender<crate::write_op::WriteOp>,
    pub(crate) switched: std::sync::atomic::AtomicBool,
}

impl Drop for StagedGuard {
    fn drop(&mut self) {
        if !self.switched.load(std::sync::atomic::Ordering::Acquire)
            && let Some(ops) = self.ops.upgrade()
        {
            // If the queue is full, the chunks remain until the store is next opened.
            drop(ops.try_send(crate::write_op::WriteOp::SnapshotDiscard {
                sequence: self.sequence,
            }));
        }
    }
}

impl std::fmt::Debug for SnapshotBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.pointer.fmt(f)
    }
}

impl SnapshotBody {
    /// Returns the total length in bytes.
    pub fn length(&self) -> u64 {
        self.pointer.length
    }

    /// Returns the CRC-32C of the whole snapshot.
    pub fn checksum(&self) -> u32 {
        self.pointer.checksum
    }

    /// Returns the number of chunks.
    pub fn chunks(&self) -> u32 {
        self.pointer.chunks
    }

    /// Reads the chunk with the zero-based index `number`. A chunk holds at most 1 MiB.
    ///
    /// # Errors
    /// Fails if the chunk is missing or corrupt, or the store is closed.
    pub async fn chunk(&self, number: u32) -> Result<Vec<u8>, SnapshotReadError> {
        let body = self.clone();
        trimaran_runtime::spawn_blocking(move || body.chunk_blocking(number))
            .await
            .unwrap_or(Err(SnapshotReadError::Interrupted))
    }

    /// Reads a chunk like [`Self::chunk`], but blocks the calling thread.
    pub fn chunk_blocking(&self, number: u32) -> Result<Vec<u8>, SnapshotReadError> {
        let sequence = self.pointer.sequence;
        let missing = SnapshotReadError::ChunkMissing { sequence, number };
        if number >= self.pointer.chunks {
            return Err(missing);
        }
        let database = self.database.get().ok_or(SnapshotReadError::Closed)?;
        let key = format::snapshot_chunk_key(sequence, number);
        let value = database.get(Family::Snapshot, &key)?.ok_or(missing)?;
        match format::open(&key, &value) {
            Ok(bytes) => Ok(bytes.to_vec()),
            Err(cause) => Err(SnapshotReadError::Damaged {
                sequence,
                number,
                cause,
            }),
        }
    }

    /// Reads all bytes and verifies their length and checksum. Blocks the calling thread.
    ///
    /// # Errors
    /// Fails like [`Self::chunk`], or if the length or checksum does not match.
    pub fn read_all_blocking(&self) -> Result<Vec<u8>, SnapshotReadError> {
        self.read_chunks_blocking(|chunks| chunks.collect::<Vec<_>>().concat())
    }

    /// Passes the chunks to `read` one at a time, and returns its result once their length and checksum are
    /// verified. Blocks the calling thread.
    ///
    /// # Errors
    /// Fails like [`Self::read_all_blocking`].
    pub fn read_chunks_blocking<T>(
        &self,
        read: impl FnOnce(&mut dyn Iterator<Item = Vec<u8>>) -> T,
    ) -> Result<T, SnapshotReadError> {
        let (mut length, mut checksum, mut status) = (0, 0, Ok(()));
        let chunks = (0..self.pointer.chunks).map_while(|number| {
            let chunk = self
                .chunk_blocking(number)
                .map_err(|error| status = Err(error))
                .ok()?;
            length += chunk.len() as u64;
            checksum = crc32c::crc32c_append(checksum, &chunk);
            Some(chunk)
        });
        let mut chunks = chunks.fuse();
        let result = read(&mut chunks);
        chunks.for_each(drop);
        status?;
        if length != self.pointer.length || checksum != self.pointer.checksum {
            let sequence = self.pointer.sequence;
            return Err(SnapshotReadError::Mismatch {
                sequence,
                length,
                checksum,
            });
        }
        Ok(result)
    }

    /// Runs [`Self::read_all_blocking`] on a blocking thread.
    pub async fn read_all(&self) -> Result<Vec<u8>, SnapshotReadError> {
        let body = self.clone();
        trimaran_runtime::spawn_blocking(move || body.read_all_blocking())
            .await
            .unwrap_or(Err(SnapshotReadError::Interrupted))
    }
}
