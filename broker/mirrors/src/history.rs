//! Binds a standby to its source's metadata log. A source that has lost its metadata lacks users, ACLs and schemas
//! that nobody has deleted, so the standby then stops, and keeps them (ADR 0065).

use trimaran_api::controller::MirrorChange;
use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::{Mirror, SourceHistory};
use trimaran_metadata::{MetadataImage, MetadataVersion};

use trimaran_mirror::source::Source;
use trimaran_types::Timestamp;

use super::source_queries::SourceQuery;
use super::{MirrorOps, conflict};

/// Returns the position of `image` in its log.
pub(super) fn history_of(image: &MetadataImage) -> Option<SourceHistory> {
    Some(SourceHistory {
        began_at: image.features.history_origin()?.at,
        term: image.position.term,
        index: image.position.index,
        entry_time: image.position.entry_time,
        is_replaced: false,
    })
}

/// Returns the position that a standby has recorded in `image`. The mirror of a running task may have an older one.
pub(super) fn pinned_history(image: &MetadataImage, mirror: &Mirror) -> Option<SourceHistory> {
    let current = image.mirrors.get(&mirror.name)?;
    current
        .source_history
        .filter(|_| current.source_cluster_id == mirror.source_cluster_id)
}

impl MirrorOps {
    /// Fails unless the source's log still has the `pinned` entry. A log that has returned from a snapshot soon passes that position.
    pub(super) async fn require_pinned_entry(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        pinned: Option<SourceHistory>,
        current: Option<SourceHistory>,
    ) -> OpResult<()> {
        self.require_history(mirror, pinned, current).await?;
        let Some((pinned, _)) = pinned
            .zip(current)
            .filter(|(pinned, current)| pinned != current)
        else {
            return Ok(());
        };
        let entry: Option<(u64, Option<Timestamp>)> =
            SourceQuery::Entry(pinned.index).send(source).await?;
        match entry.is_none_or(|(term, time)| pinned.is_at_entry(term, time)) {
            true => Ok(()),
            false => self.reject_history(mirror, pinned).await,
        }
    }

    /// Fails unless the source's `current` position continues the `pinned` one, which was read before it.
    pub(super) async fn require_history(
        &self,
        mirror: &Mirror,
        pinned: Option<SourceHistory>,
        current: Option<SourceHistory>,
    ) -> OpResult<()> {
        let Some(pinned) = pinned else { return Ok(()) };
        // A source of an earlier release reports no position.
        if !pinned.is_replaced && current.is_none_or(|current| pinned.is_continued_by(&current)) {
            return Ok(());
        }
        self.reject_history(mirror, pinned).await
    }

    /// Records that the source no longer has the `pinned` log, and fails.
    async fn reject_history(&self, mirror: &Mirror, pinned: SourceHistory) -> OpResult<()> {
        let latest = pinned_history(&self.metadata.image(), mirror);
        if let Some(latest) =
            latest.filter(|latest| !latest.is_replaced && pinned.is_continued_by(latest))
        {
            let replaced = SourceHistory {
                is_replaced: true,
                ..latest
            };
            self.change_internally(mirror, MirrorChange::SetSourceHistory(Some(replaced)))
                .await?;
        }
        let name = &mirror.name;
        Err(conflict(format!(
            "the source has lost metadata, as after lost disks, a restore or a recovery of its quorum, so this standby keeps its own \
             and no longer follows it. To keep what the source lacks, fail over. To delete that here too, run: \
             trimaran mirror resume {name} --accept-history"
        )))
    }

    /// Records the source's position before anything of it is copied.
    pub(super) async fn pin_history(
        &self,
        mirror: &Mirror,
        history: Option<SourceHistory>,
    ) -> OpResult<()> {
        let image = self.metadata.image();
        let is_due = pinned_history(&image, mirror) != history;
        if is_due && history.is_some() && image.metadata_version() >= MetadataVersion::V12 {
            self.change_internally(mirror, MirrorChange::SetSourceHistory(history))
                .await?;
        }
        Ok(())
    }
}
