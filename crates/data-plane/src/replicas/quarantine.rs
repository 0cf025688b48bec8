//! Quarantines corrupt logs by renaming them, up to a limit.

use std::sync::atomic::Ordering;

use trimaran_types::{TopicId, TopicPartition};

use super::{CreateError, DataDir, Replicas};

/// The maximum number of quarantined logs. Beyond it an operator must intervene, because the disk
/// is unreliable and the copies use its space.
pub(super) const DAMAGED_LOGS_MAX: usize = 100;

impl Replicas {
    /// Durably renames a corrupt log so that an empty one can replace it. For a missing log, only
    /// the directory's records of it are removed. Blocks.
    ///
    /// # Errors
    /// Fails if the quarantine limit is reached or the directory operation fails.
    pub(super) fn quarantine(
        &self,
        log_dir: &DataDir,
        (topic_id, topic): (TopicId, &TopicPartition),
    ) -> Result<(), CreateError> {
        let failed = |cause| CreateError::SetAside {
            partition: topic.clone(),
            cause,
        };
        let kept = self.dirs.count_damaged();
        let dir = log_dir.dir.partition_dir(topic);
        let exists = log_dir.dir.context().disk.list(&dir).is_ok();
        if exists && kept >= DAMAGED_LOGS_MAX {
            let partition = topic.clone();
            return Err(CreateError::TooManyDamaged { partition, kept });
        }
        let moved = log_dir
            .dir
            .retire_damaged(topic_id, topic)
            .map_err(failed)?;
        let kept = self.dirs.count_damaged();
        self.recreated_count.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(
            partition = %topic, kept_as = ?moved, kept, kept_max = DAMAGED_LOGS_MAX,
            "a damaged replica will be replicated again from its leader: check the disk, and \
             delete the old directory when the partition is in sync"
        );
        Ok(())
    }
}
