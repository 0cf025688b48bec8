//! [`SnapshotWriter`]: stores the bytes of a new snapshot beside the current one.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::fault::WriteError;
use crate::format::{self, SnapshotPointer};
use crate::shared::Shared;
use crate::snapshot_body::{SnapshotBody, StagedGuard};
use crate::stored_types::StoredTypes;
use crate::write_op::WriteOp;

/// The maximum size of a chunk, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// Writes a snapshot incrementally. The current snapshot remains until the caller switches to the
/// result of [`Self::finish`]. Dropping the writer early discards its chunks.
pub struct SnapshotWriter<C: StoredTypes> {
    shared: Arc<Shared<C>>,
    guard: Arc<StagedGuard>,
    pointer: SnapshotPointer,
    pending: Vec<u8>,
}

impl<C: StoredTypes> SnapshotWriter<C> {
    pub(crate) fn new(shared: Arc<Shared<C>>, sequence: u64) -> Self {
        let ops = shared.ops.downgrade();
        let guard = StagedGuard {
            sequence,
            ops,
            switched: AtomicBool::new(false),
        };
        Self {
            shared,
            guard: Arc::new(guard),
            pointer: SnapshotPointer {
                sequence,
                length: 0,
                chunks: 0,
                checksum: 0,
            },
            pending: Vec::new(),
        }
    }

    /// Returns the number of bytes written so far.
    pub fn length(&self) -> u64 {
        self.pointer
            .length
            .saturating_add(self.pending.len() as u64)
    }

    /// Appends bytes, and waits for the disk whenever a chunk is full.
    ///
    /// # Errors
    /// Fails if the store has failed or is closed.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), WriteError> {
        while !bytes.is_empty() {
            let remaining = CHUNK_BYTES - self.pending.len();
            let (head, tail) = bytes.split_at(remaining.min(bytes.len()));
            self.pending.extend_from_slice(head);
            bytes = tail;
            if self.pending.len() == CHUNK_BYTES {
                self.store_chunk().await?;
            }
        }
        Ok(())
    }

    /// Stores the buffered bytes and returns the complete snapshot, without making it current.
    ///
    /// # Errors
    /// Fails if the store has failed or is closed.
    pub async fn finish(mut self) -> Result<SnapshotBody, WriteError> {
        if !self.pending.is_empty() {
            self.store_chunk().await?;
        }
        Ok(SnapshotBody {
            pointer: self.pointer,
            database: self.shared.database.clone(),
            guard: Some(Arc::clone(&self.guard)),
        })
    }

    async fn store_chunk(&mut self) -> Result<(), WriteError> {
        let bytes = std::mem::take(&mut self.pending);
        let key = format::snapshot_chunk_key(self.pointer.sequence, self.pointer.chunks);
        let value = format::seal(&key, &bytes);
        self.shared
            .execute(|done| WriteOp::SnapshotChunk { key, value, done })
            .await?;
        self.pointer.checksum = crc32c::crc32c_append(self.pointer.checksum, &bytes);
        self.pointer.length = self.pointer.length.saturating_add(bytes.len() as u64);
        self.pointer.chunks = self.pointer.chunks.saturating_add(1);
        Ok(())
    }
}
