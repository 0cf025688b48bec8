//! Keeps track of the tails that replicas have saved before a truncation, and deletes each when its records would
//! have left the partition too (ADR 0070).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_commit_log::{LogDirError, SavedTail};
use trimaran_metadata::MetadataImage;
use trimaran_types::DirectoryId;

use super::{DataDir, Replicas};
use crate::partition::{LogDefaults, PartitionRole, TopicSettings};

/// The interval between checks while there are saved tails, which an operator may also have removed.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The saved tails of each directory at the last check.
pub(super) type SavedTails = Mutex<BTreeMap<DirectoryId, Vec<SavedTail>>>;

impl Replicas {
    /// Returns the saved tails that existed at the last check.
    pub fn saved_tails(&self) -> Vec<SavedTail> {
        self.saved_tails
            .lock()
            .values()
            .flatten()
            .cloned()
            .collect()
    }

    /// Returns the directory of a saved tail, or only its name if it is gone.
    pub fn saved_tail_path(&self, tail: &SavedTail) -> PathBuf {
        let tails = self.saved_tails.lock();
        let holder = tails.iter().find(|(_, tails)| tails.contains(tail));
        let dir = holder.and_then(|(id, _)| self.dirs.get(*id));
        let logs_dir = dir.map(|dir| dir.dir.logs_dir().to_owned());
        logs_dir.unwrap_or_default().join(tail.dir_name())
    }

    /// Lists and expires the saved tails, until the future is dropped.
    pub async fn watch_saved_tails(self: Arc<Self>) {
        let mut previous = Arc::new(MetadataImage::default());
        loop {
            let (image, mut is_complete) = (self.context.current_image(), true);
            for directory in self.dirs.ids() {
                let (replicas, previous) = (Arc::clone(&self), Arc::clone(&previous));
                let check = move || replicas.check_saved_tails(directory, &previous);
                is_complete &= trimaran_runtime::spawn_blocking(check)
                    .await
                    .unwrap_or(false);
            }
            let is_idle = is_complete && self.saved_tails.lock().values().all(Vec::is_empty);
            previous = if is_idle { Arc::default() } else { image };
            tokio::select! {
                () = self.shared.alarms.tail_saved.notified() => {}
                () = tokio::time::sleep(CHECK_INTERVAL), if !is_idle => {}
            }
        }
    }

    /// Lists a directory's saved tails and deletes the obsolete ones. Returns `false` after an error. Blocks.
    fn check_saved_tails(
        self: &Arc<Self>,
        directory: DirectoryId,
        previous: &MetadataImage,
    ) -> bool {
        let Some(dir) = self.dirs.get(directory).filter(|dir| !dir.has_failed()) else {
            return true;
        };
        match self.remaining_tails(dir, previous) {
            Ok(tails) => {
                self.saved_tails.lock().insert(directory, tails);
                true
            }
            Err(error) => {
                tracing::warn!(%error, "cannot check the saved tails of a log directory; trying again");
                false
            }
        }
    }

    fn remaining_tails(
        self: &Arc<Self>,
        dir: &DataDir,
        previous: &MetadataImage,
    ) -> Result<Vec<SavedTail>, LogDirError> {
        // The image is read second, so it knows the topic of every listed tail unless that was purged.
        let (tails, image) = (dir.dir.saved_tails()?, self.context.current_image());
        let mut remaining = Vec::new();
        for tail in tails {
            if let Some(cause) = self.obsolete_because(&tail, &image, previous) {
                tracing::info!(tail = tail.dir_name(), cause, "deleting a saved tail");
                dir.dir.delete_saved_tail(&tail)?;
                self.remove_deleted_in(dir.id());
            } else if !tail.is_emptied && !tail.is_newer && self.starts_after(&tail) {
                // The client that has deleted these offsets may never have read the tail's records (P-LOUD).
                tracing::warn!(
                    tail = tail.dir_name(),
                    "deleting the records of a saved tail, because the partition starts after its offsets"
                );
                remaining.push(dir.dir.empty_saved_tail(&tail)?);
            } else {
                remaining.push(tail);
            }
        }
        Ok(remaining)
    }

    fn starts_after(&self, tail: &SavedTail) -> bool {
        // A follower of a tiered topic knows only where its local log starts.
        let status = self.get(tail.id).map(|replica| replica.status());
        let status = status.filter(|it| !it.is_tiered || it.role == PartitionRole::Leader);
        status.is_some_and(|status| status.log_start >= tail.offsets.end)
    }

    /// Returns why `tail` and its report must go, if they must.
    fn obsolete_because(
        &self,
        tail: &SavedTail,
        image: &MetadataImage,
        previous: &MetadataImage,
    ) -> Option<&'static str> {
        let topic_id = tail.id.topic_id;
        if image.live_or_deleted_topic(topic_id).is_none() {
            // A recovered quorum may have lost the topic instead.
            let never_recovered = !image.may_be_recovered_since(&MetadataImage::default());
            let has_seen_purge = previous.live_or_deleted_topic(topic_id).is_some()
                && !image.may_be_recovered_since(previous);
            return (never_recovered || has_seen_purge).then_some("its topic was purged");
        }
        let partition = image.partition_ref(tail.id)?;
        // The partition's retention is that of its leader.
        let defaults = &LogDefaults {
            broker_id: partition.state.leader?,
            ..LogDefaults::clone(&self.context.log_defaults)
        };
        let settings =
            TopicSettings::from_image(image, &partition.topic.name, partition.state, defaults);
        let age_ms = u64::try_from(
            self.shared
                .cluster_clock
                .expiry_time()
                .0
                .saturating_sub(tail.newest.0),
        )
        .ok()?;
        (age_ms > settings.remote.retention.age_ms?).then_some("its records have expired")
    }
}
