//! The owner's part in tiered storage: the log start offset that clients see, the limit on local
//! deletion, and logs that continue from the bucket (ADR 0058).

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use trimaran_metadata::record::{MirrorCut, RemoteState};
use trimaran_metadata::settings::RemoteMode;
use trimaran_remote_log::{EpochStart, Manifest, ManifestKind};
use trimaran_replication::leader::FollowerFetch;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::Owner;
use crate::partition::remote::{RemoteEvent, RemoteLink, RemoteRequest};
use crate::partition::role::{Replication, Role};

/// Why a new leader reads its manifest before it serves clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogDoubt {
    /// Its log is empty, or it was elected uncleanly.
    Short,
    /// No running replica has confirmed its log, so its disk may have been restored from an older copy.
    Unconfirmed,
}

/// The owner's view of the bucket.
#[derive(Debug)]
pub(super) struct RemoteView {
    pub(super) link: Arc<RemoteLink>,
    /// What the metadata says about the partition's manifest.
    state: Option<RemoteState>,
    /// The manifest that this leader last wrote.
    manifest: Option<Arc<Manifest>>,
    /// Whether the bucket may have records beyond this leader's log, which appends would overwrite.
    is_held: bool,
    /// Whether the hold is a precaution, which ends if the store does not respond.
    is_hold_optional: bool,
    /// The followers that may have other committed records than the bucket.
    uncompared: Vec<BrokerId>,
}

impl RemoteView {
    pub(super) const fn new(link: Arc<RemoteLink>) -> Self {
        Self {
            link,
            state: None,
            manifest: None,
            is_held: false,
            is_hold_optional: false,
            uncompared: Vec::new(),
        }
    }

    /// Forgets what belongs to a leadership. Waiting deletions fail.
    pub(super) fn end_role(&mut self) {
        (self.manifest, self.is_held) = (None, false);
        let mut state = self.link.state.lock();
        (state.manifest, state.error) = (None, None);
        state.deletions = Vec::new();
        state.hold = None;
        // Lets the upload task end.
        self.link.wake.notify_waiters();
    }

    fn loads_beyond(&self, offset: Offset) -> bool {
        matches!(self.state, Some(RemoteState::LoadingUntil(end)) if offset < end)
    }
}

impl Owner {
    pub(super) fn is_tiered(&self) -> bool {
        self.settings.remote.mode == RemoteMode::Tiered
    }

    fn tiered_manifest(&self) -> Option<&Manifest> {
        let manifest = self.remote.manifest.as_deref();
        manifest.filter(|it| it.kind == ManifestKind::Tiered)
    }

    /// Returns the log start offset that clients see, or `None` if only the bucket knows it.
    pub(super) fn visible_start(&self) -> Option<Offset> {
        let local = self.log.log_start();
        if !self.is_tiered() || !matches!(self.replication.role(), Role::Leader(_)) {
            return Some(local);
        }
        match self.tiered_manifest() {
            Some(manifest) if manifest.segments.is_empty() && manifest.start < local => Some(local),
            Some(manifest) => Some(manifest.start.min(self.replication.high_watermark())),
            None if self.remote.state.is_some() && local > Offset::ZERO => None,
            None => Some(local),
        }
    }

    /// Looks up a follower's last epoch in the manifest, if the local log begins after it and the follower may
    /// have records that the partition lacks. The follower would otherwise take them for uploaded, and delete them.
    ///
    /// # Errors
    /// The follower must retry, because this leader has not read the manifest yet.
    pub(super) fn remote_epoch_end(
        &self,
        fetch: &FollowerFetch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, KafkaError> {
        let first_local = self.log.epochs().entries().first();
        let needs_manifest = |epoch: &LeaderEpoch| {
            self.remote.uncompared.contains(&fetch.replica)
                && first_local.is_none_or(|first| *epoch < first.epoch)
        };
        let Some(epoch) = fetch.last_fetched_epoch.filter(needs_manifest) else {
            return Ok(None);
        };
        self.visible_start()
            .ok_or(KafkaError::NotLeaderOrFollower)?;
        let local_start = first_local.map_or(self.log.log_end(), |first| first.start);
        Ok(self
            .tiered_manifest()
            .and_then(|manifest| epoch_end(&manifest.epochs, epoch, local_start)))
    }

    /// Returns the offset below which retention may delete a leader's local segments (P-TIER).
    pub(super) fn deletable_end(&self) -> Offset {
        let high_watermark = self.replication.high_watermark();
        if !self.is_tiered() {
            return high_watermark;
        }
        let uploaded_end = match self.tiered_manifest() {
            // Without uploads, the ordinary retention applies once the bucket's part has expired.
            Some(it) if self.settings.remote.is_frozen && it.segments.is_empty() => high_watermark,
            Some(manifest) => manifest.end,
            None => Offset::ZERO,
        };
        uploaded_end.min(high_watermark).max(self.log.log_start())
    }

    /// Returns whether consumers and retention must wait, because the log or its restore is incomplete.
    pub(super) fn is_restoring(&self) -> bool {
        self.settings.is_closed
            || self.remote.is_held
            || self.remote.loads_beyond(self.replication.high_watermark())
    }

    /// Returns whether producers must wait, because the topic is closed, or their offsets belong to records in the bucket.
    pub(super) fn awaits_remote_records(&self) -> bool {
        self.settings.is_closed
            || self.remote.is_held
            || self.remote.loads_beyond(self.log.log_end())
    }

    /// Returns the offset at which the log must restart, because the bucket has everything before it.
    pub(super) fn restart_offset(&self, state: Option<RemoteState>) -> Option<Offset> {
        match state {
            Some(RemoteState::RestoredAt(start)) if self.log.log_end() < start => Some(start),
            _ => None,
        }
    }

    /// Ends the current role and restarts the log at `start`. Returns `false` if the replica has failed.
    pub(super) fn restart_at(&mut self, start: Offset) -> bool {
        tracing::info!(
            partition = %self.context.name, %start, log_end = %self.log.log_end(),
            "continuing after the records in the bucket"
        );
        self.end_role(KafkaError::NotLeaderOrFollower);
        if let Err(error) = self.log.truncate_fully_and_start_at(start) {
            self.fail(&error.to_string());
            return false;
        }
        self.following.durable_start_mut().on_truncate(start);
        self.replication = Replication::new(start);
        true
    }

    /// Applies the bucket's part of an assignment, after the role. `doubt` is set for a new leader that
    /// may lack committed records.
    pub(super) fn assign_remote(
        &mut self,
        state: Option<RemoteState>,
        cut: Option<MirrorCut>,
        uncompared: Vec<BrokerId>,
        doubt: Option<LogDoubt>,
    ) {
        let (settings, link) = (self.settings.remote, &self.remote.link);
        {
            let mut shared = link.state.lock();
            (shared.settings, shared.cut) = (settings, cut);
        }
        self.remote.state = state;
        self.remote.uncompared = uncompared;
        let has_records = settings.mode != RemoteMode::Local && state.is_some();
        self.remote.is_held &= has_records;
        let leads = matches!(self.replication.role(), Role::Leader(_));
        if let Some(doubt) = doubt.filter(|_| leads && has_records && link.shared.is_configured()) {
            self.remote.is_held = true;
            self.remote.is_hold_optional = doubt == LogDoubt::Unconfirmed;
        }
    }

    /// Asks for an upload task if this replica needs one. Its role must be published.
    pub(super) fn request_upload_task(&self) {
        let uses_bucket = self.settings.remote.mode != RemoteMode::Local
            || self.remote.state.is_some()
            || self.remote.manifest.is_some();
        if uses_bucket && matches!(self.replication.role(), Role::Leader(_)) {
            self.remote.link.request_task(self.context.id);
        }
    }

    pub(super) fn on_remote_event(&mut self, (event, epoch, reply): RemoteRequest) {
        let epoch_start = match self.replication.role() {
            Role::Leader(leader) if leader.leader_epoch() == epoch => leader.epoch_start(),
            _ => return,
        };
        match event {
            RemoteEvent::Hold if self.log.log_end() > epoch_start => {
                let _ = reply.send(false);
                return;
            }
            RemoteEvent::Hold => {
                (self.remote.is_held, self.remote.is_hold_optional) = (true, false)
            }
            RemoteEvent::Unavailable => self.remote.is_held &= !self.remote.is_hold_optional,
            RemoteEvent::Written(manifest) => self.use_manifest(manifest),
        }
        self.publish();
        let _ = reply.send(true);
    }

    fn use_manifest(&mut self, manifest: Option<Arc<Manifest>>) {
        self.remote.link.state.lock().manifest.clone_from(&manifest);
        (self.remote.manifest, self.remote.is_held) = (manifest, false);
        let Some(manifest) = &self.remote.manifest else {
            return;
        };
        let start = manifest.start.min(self.replication.high_watermark());
        if start > self.log.log_start() {
            self.raise_log_start(start);
        }
        if self.is_tiered() {
            self.context.dir.retention.records_deleted(self.context.id);
        }
    }

    /// Replies with the producers at the local start offset, if that is `expected`. Unless the topic is tiered,
    /// those are only the idempotency keys: as in Kafka, another producer continues with any sequence number.
    pub(super) fn send_start_producers(&mut self, expected: Offset, reply: oneshot::Sender<Bytes>) {
        if self.log.log_start() != expected {
            return;
        }
        let snapshot = match self.is_tiered() {
            true => self.log.export_start_producers(),
            false => Ok(self.log.export_deleted_keys()),
        };
        let snapshot = snapshot.unwrap_or_else(|error| {
            tracing::warn!(
                partition = %self.context.name, %error,
                "cannot read the producers for a new replica, which will not know the idle ones"
            );
            Vec::new()
        });
        let _ = reply.send(snapshot.into());
    }
}

/// Returns the latest of `epochs` that is not above `epoch`, and where it ends. An epoch before all of them ends
/// where the first begins, and the last one where the local epochs begin.
fn epoch_end(
    epochs: &[EpochStart],
    epoch: LeaderEpoch,
    local_start: Offset,
) -> Option<(LeaderEpoch, Offset)> {
    let (earlier, later) = epochs.split_at(epochs.partition_point(|entry| entry.epoch <= epoch));
    let found = earlier.last().map_or(epoch, |entry| entry.epoch);
    let end = later.first().map_or(local_start, |entry| entry.start);
    (!epochs.is_empty()).then_some((found, end))
}
