//! Appends a restored copy to the local log. Compaction needs the whole log, so a compacted partition
//! serves clients only after that.

use std::time::Duration;

use trimaran_metadata::record::RemoteState;
use trimaran_records::{RecordBatch, fillers, split};
use trimaran_remote_log::RemoteError;
use trimaran_remote_log::segment::CHUNK_BYTES;
use trimaran_types::Offset;
use trimaran_types::replica::RequiredAcks;

use super::leader::{LeaderTask, Next, StepError};
use crate::partition::{AppendOrder, AppendOrigin};

/// How long the followers may take to replicate one chunk.
const APPEND_TIMEOUT: Duration = Duration::from_secs(30);

impl LeaderTask {
    /// Appends the next chunk of the copy, or ends the load once everything below `end` is committed.
    pub(super) async fn load(&mut self, end: Offset) -> Result<Next, StepError> {
        let handle = self.handle().clone();
        let id = handle.id();
        if self.writer.is_none() {
            let object = self.bucket.manifest_url(id);
            let stored = self.bucket.manifest(id).await?;
            let stored = stored.ok_or(RemoteError::Missing { object })?;
            self.claim(Some(&stored), stored.value.clone()).await?;
            self.show_manifest().await?;
        }
        let (status, manifest) = (handle.status(), self.manifest()?);
        if status.high_watermark >= end {
            self.register(Some(RemoteState::Uploaded)).await?;
            self.writer = None;
            return Ok(Next::Now);
        }
        let Some(storage) = self.tiering.storage().filter(|_| status.log_end < end) else {
            return Ok(Next::Later);
        };
        let offsets = status.log_end.max(manifest.start)..end;
        let read = storage.reader.read(id, &manifest, offsets, CHUNK_BYTES);
        let batches: Vec<RecordBatch> = split(read.await?.bytes).map_while(Result::ok).collect();
        let first = batches.first().map_or(end, |it| it.header().base_offset);
        let batches = fillers(status.log_end, first).chain(batches).collect();
        let (order, origin) = (
            AppendOrder::default(),
            AppendOrigin::Restore(self.leadership.epoch),
        );
        let appended =
            handle.append_ordered(order, origin, batches, RequiredAcks::All, APPEND_TIMEOUT);
        appended.await?;
        Ok(Next::Now)
    }
}
