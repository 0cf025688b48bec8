//! Writes the changes of share groups as records, and restores the groups from them.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{Offset, TopicIdPartition};

use super::groups::Part;
use super::partition::{Progress, SharePartition};
use super::{RecordState, Run, ShareGroups};
use crate::records::share::{self, ShareRecord};
use crate::{Context, EncodedRecord, GroupId, SkippedRecord};

/// The latest records of one partition, during a replay.
#[derive(Debug, Default)]
struct ReplayedPartition {
    progress: Option<Progress>,
    slots: BTreeMap<i8, Vec<Run>>,
}

/// The changes that are not in the log yet, or the records of a replay in progress.
#[derive(Debug, Default)]
pub(super) struct Storage {
    /// The parts that operations have touched since the last write. Not all of them have changed.
    pub(super) touched: BTreeSet<Part>,
    tombstones: Vec<EncodedRecord>,
    replayed: BTreeMap<(GroupId, TopicIdPartition), ReplayedPartition>,
}

impl Storage {
    pub(super) fn delete_group(&mut self, group: &GroupId) {
        self.tombstones.push(ShareRecord::Group(None).encode(group));
    }

    pub(super) fn delete_partition(
        &mut self,
        group: &GroupId,
        partition: TopicIdPartition,
        mut state: SharePartition,
    ) {
        state.reset(Offset::ZERO);
        self.delete_slots(
            group,
            partition,
            state.runs.take_changed_slots().into_keys(),
        );
    }

    /// Deletes the progress before the slots. Tombstones may be split over batches, and progress
    /// without its slots would mean that their records are finished.
    fn delete_slots(
        &mut self,
        group: &GroupId,
        partition: TopicIdPartition,
        slots: impl Iterator<Item = i8>,
    ) {
        let slots = slots.map(|slot| ShareRecord::Slot(partition, slot, Vec::new()));
        let records = [ShareRecord::Progress(partition, None)]
            .into_iter()
            .chain(slots);
        self.tombstones.extend(records.map(|it| it.encode(group)));
    }
}

impl ShareGroups {
    /// Returns whether a record of `__consumer_offsets` with this key belongs to a share group.
    pub fn owns_key(key: &[u8]) -> bool {
        share::is_share_key(key)
    }

    /// Applies a record from the log.
    ///
    /// # Errors
    /// Returns the reason why the record was skipped. Replay may continue with the next record.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), SkippedRecord> {
        let (id, record) = ShareRecord::decode(key, value)?;
        let replayed = &mut self.storage.replayed;
        match record {
            ShareRecord::Group(None) => drop(self.by_id.remove(&id)),
            ShareRecord::Group(Some(epoch)) => {
                let group = self.by_id.entry(id).or_default();
                (group.members.epoch, group.stored_epoch) = (epoch, Some(epoch));
            }
            ShareRecord::Progress(partition, progress) => {
                replayed.entry((id, partition)).or_default().progress = progress;
            }
            ShareRecord::Slot(partition, slot, runs) => {
                let slots = &mut replayed.entry((id, partition)).or_default().slots;
                if runs.is_empty() {
                    slots.remove(&slot);
                } else {
                    slots.insert(slot, runs);
                }
            }
        }
        Ok(())
    }

    /// Starts coordinating after the last record is replayed. Every lease starts again with its
    /// full duration, because this broker's clock cannot tell how much of it has passed.
    pub fn start(&mut self, context: Context<'_>) {
        let mut highest_partitions = BTreeMap::new();
        for ((id, partition), replayed) in
            std::mem::take(&mut self.storage.replayed).into_iter().rev()
        {
            let Some(mut progress) = replayed.progress else {
                if !replayed.slots.is_empty() {
                    let slots = replayed.slots.into_keys();
                    self.storage.delete_slots(&id, partition, slots);
                }
                continue;
            };
            // Earlier releases did not store the count. The highest partition that was read stands in for it.
            let highest = *highest_partitions
                .entry((id.clone(), partition.topic_id))
                .or_insert(partition.partition);
            if progress.initial_partitions == 0 {
                progress.initial_partitions = highest.0.saturating_add(1);
            }
            let mut state = SharePartition::new(progress.clone(), self.delayed_max);
            state.stored = Some(progress);
            for run in replayed.slots.into_values().flatten() {
                state.runs.insert(restart_timer(context, run));
            }
            state.runs.take_changed_slots();
            let group = self.by_id.entry(id.clone()).or_default();
            group.partitions.insert(partition, state);
            self.mark_changed((id, Some(partition)));
        }
    }

    /// Returns whether [`Self::take_writes`] may return records.
    pub fn has_pending_writes(&self) -> bool {
        !self.storage.touched.is_empty() || !self.storage.tombstones.is_empty()
    }

    /// Returns the partitions that operations have touched since the last [`Self::take_writes`].
    /// Only they can have new available records or new dead letters.
    pub fn touched_partitions(&self) -> impl Iterator<Item = (&GroupId, TopicIdPartition)> {
        let touched = self.storage.touched.iter();
        touched.filter_map(|(group, partition)| Some((group, (*partition)?)))
    }

    /// Returns the records of all changes since the last call. They must be appended in order, and
    /// each inner list as one batch.
    #[must_use = "the changes are already applied to the state"]
    pub fn take_writes(&mut self) -> Vec<Vec<EncodedRecord>> {
        let mut writes = vec![std::mem::take(&mut self.storage.tombstones)];
        for (id, partition) in std::mem::take(&mut self.storage.touched) {
            let Some(group) = self.by_id.get_mut(&id) else {
                continue;
            };
            let epoch = Some(group.members.epoch);
            if std::mem::replace(&mut group.stored_epoch, epoch) != epoch {
                writes.push(vec![ShareRecord::Group(epoch).encode(&id)]);
            }
            if let Some(partition) = partition
                && let Some(state) = group.partitions.get_mut(&partition)
                && state.has_changed()
            {
                state.stored = Some(state.progress.clone());
                let slots = state.runs.take_changed_slots().into_iter();
                let slots = slots.map(|(slot, runs)| ShareRecord::Slot(partition, slot, runs));
                let records = slots.chain([ShareRecord::Progress(partition, state.stored.clone())]);
                writes.push(records.map(|record| record.encode(&id)).collect());
            }
        }
        writes.retain(|records| !records.is_empty());
        writes
    }
}

/// Sets the deadline of a replayed run on this coordinator's clock.
fn restart_timer(context: Context<'_>, mut run: Run) -> Run {
    match &mut run.state {
        RecordState::Leased {
            duration_ms,
            expires_at,
            ..
        } => *expires_at = context.now.plus_ms((*duration_ms).into()),
        RecordState::Delayed {
            until,
            duration_ms,
            due_at,
        } => {
            let remaining_ms = until.0.saturating_sub(context.wall_time.0);
            let remaining_ms = remaining_ms.clamp(0, (*duration_ms).into());
            *due_at = context.now.plus_ms(remaining_ms.unsigned_abs());
        }
        RecordState::Available | RecordState::Dead(_) => {}
    }
    run
}
