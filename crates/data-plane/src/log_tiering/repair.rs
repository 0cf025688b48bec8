//! Rebuilds a partition's manifest on request, and uploads again what the leader still has.

use tokio::sync::oneshot;
use trimaran_metadata::record::RemoteState;
use trimaran_remote_log::segment::Origin;
use trimaran_remote_log::{ManifestKind, RemoteSegment, Repair};
use trimaran_types::{Offset, TopicIdPartition};

use super::LogTiering;
use super::leader::{LeaderTask, StepError};
use super::upload::stable_end;
use crate::partition::Deposed;

/// A repair that awaits the leader's task.
#[derive(Debug)]
pub(super) struct RepairRequest {
    suspect: Vec<Offset>,
    reply: oneshot::Sender<Result<Vec<String>, String>>,
}

impl LogTiering {
    /// Repairs a partition that this broker leads, and returns the damage that remains. Objects count as
    /// corrupt only if they begin at a `suspect` offset. The repair continues if the call is cancelled.
    ///
    /// # Errors
    /// Fails if the store does, or the leadership ends.
    pub async fn repair(
        &self,
        partition: TopicIdPartition,
        suspect: Vec<Offset>,
    ) -> Result<Vec<String>, String> {
        let (reply, result) = oneshot::channel();
        let leadership = self.leadership(partition)?;
        leadership.progress.lock().repair = Some(RepairRequest { suspect, reply });
        leadership.handle.remote().wake.notify_one();
        drop(leadership);
        result.await.map_err(|_| Deposed.to_string())?
    }
}

impl LeaderTask {
    pub(super) async fn repair_on_request(&mut self, kind: ManifestKind) {
        let Some(request) = self.leadership.progress.lock().repair.take() else {
            return;
        };
        self.writer = None;
        let result = Box::pin(self.repair(kind, &request.suspect)).await;
        if let Some(storage) = self
            .tiering
            .storage()
            .filter(|_| result.as_ref().is_ok_and(Vec::is_empty))
        {
            storage.reader.forget_damage(self.handle().id());
        }
        let _ = request
            .reply
            .send(result.map_err(|error| error.to_string()));
    }

    async fn repair(
        &mut self,
        kind: ManifestKind,
        suspect: &[Offset],
    ) -> Result<Vec<String>, StepError> {
        let id = self.handle().id();
        let mut repair = Repair::begin(
            &self.bucket,
            id,
            self.leadership.epoch,
            kind,
            self.clock().now(),
        )
        .await?;
        if kind == ManifestKind::Copy {
            if !repair.find_damage(suspect).await?.is_empty() {
                self.begin_generation();
            }
            repair.finish().await?;
            return Ok(Vec::new());
        }
        let local = self.local_log()?;
        let local_start = local.offsets.start;
        let restored_end = match self.registered(&self.tiering.replicas.context().current_image()) {
            Some(RemoteState::RestoredAt(end)) => end,
            _ => Offset::ZERO,
        };
        let known_start = repair.manifest.start;
        repair.extend(local_start, restored_end).await?;
        let agreed_end = repair
            .manifest
            .agreed_end(&local)
            .min(stable_end(&self.handle().status()));
        let mut errors = Vec::new();
        if repair.manifest.start > known_start {
            let start = repair.manifest.start;
            errors.push(format!("the records before offset {start} have expired or are lost; the partition begins there now"));
        }
        for (damaged, error) in repair.find_damage(suspect).await? {
            let mut substitutes = Vec::new();
            let mut next = damaged.base.max(repair.manifest.start);
            if next < local_start {
                substitutes = repair.find_substitutes(&damaged).await?;
                next = substitutes.last().map_or(next, |last| last.end);
            }
            if next >= local_start && damaged.end <= agreed_end {
                substitutes.extend(self.upload_again(next, damaged.end).await?);
            }
            match substitutes
                .last()
                .is_some_and(|last| last.end == damaged.end)
            {
                true => repair.replace(&damaged, substitutes),
                false => errors.push(error.to_string()),
            }
        }
        if repair.manifest.segments.is_empty() && repair.manifest.end < local_start {
            // An empty manifest would pass for a log that retention has shortened.
            return Ok(vec![format!(
                "no object has the records before offset {local_start}"
            )]);
        }
        let manifest = repair.finish().await?;
        errors.extend(
            self.bucket
                .check_gaps(id, &manifest, local_start)
                .err()
                .map(|gap| gap.to_string()),
        );
        Ok(errors)
    }

    async fn upload_again(
        &self,
        start: Offset,
        end: Offset,
    ) -> Result<Vec<RemoteSegment>, StepError> {
        let origin = Origin::Log(self.bucket.cluster().clone());
        let mut segments: Vec<RemoteSegment> = Vec::new();
        loop {
            let next = segments.last().map_or(start, |last| last.end);
            let uploads = self
                .upload_segments(self.handle().reader(), next..end, end, &origin)
                .await?;
            if uploads.is_empty() {
                return Ok(segments);
            }
            segments.extend(uploads.iter().map(|upload| upload.segment));
        }
    }
}
