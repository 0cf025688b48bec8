//! [`HighWatermarkCheckpoint`]: the high watermarks with which a directory's replicas restart.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use trimaran_commit_log::{LogContext, LogDirError};
use trimaran_types::{Offset, TopicPartition};

/// Writes the checkpoint of high watermarks. Its methods block.
///
/// An entry may lag, but must be lowered before other records reuse the offsets below it. After a
/// crash they would count as committed, and the replica would serve them or refuse to truncate them.
#[derive(Debug)]
pub struct HighWatermarkCheckpoint {
    context: LogContext,
    written: Mutex<BTreeMap<TopicPartition, Offset>>,
}

impl HighWatermarkCheckpoint {
    /// Creates the writer of a checkpoint that has the entries `written`.
    pub const fn new(context: LogContext, written: BTreeMap<TopicPartition, Offset>) -> Self {
        Self {
            context,
            written: Mutex::new(written),
        }
    }

    /// Writes the high watermarks that `read` returns, if any has changed. It runs under the lock, so
    /// that this never undoes a concurrent [`Self::lower`].
    pub(crate) fn update(
        &self,
        read: impl FnOnce() -> BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), LogDirError> {
        let mut written = self.written.lock();
        let current = read();
        if *written == current {
            return Ok(());
        }
        self.context.write_high_watermarks(&current)?;
        *written = current;
        Ok(())
    }

    /// Lowers those entries of `names` that are above `to`. After an error, the next update does so.
    pub(crate) fn lower(&self, names: &[&TopicPartition], to: Offset) {
        let mut written = self.written.lock();
        let mut too_high = names.to_vec();
        too_high.retain(|name| written.get(name) > Some(&to));
        let Some(partition) = too_high.first() else {
            return;
        };
        let mut lowered = written.clone();
        lowered.extend(too_high.iter().map(|name| ((*name).clone(), to)));
        match self.context.write_high_watermarks(&lowered) {
            Ok(()) => *written = lowered,
            Err(error) => tracing::warn!(%partition, %error, "cannot lower a high watermark yet"),
        }
    }
}
