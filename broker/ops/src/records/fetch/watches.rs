//! [`Watches`]: reports which partitions of a fetch have changed, so that the others need not be
//! read again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{BoxFuture, FutureExt as _};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::task::coop::unconstrained;

use super::PartitionFetch;
use crate::records::RecordOps;
use crate::topics::TopicRef;

/// Partition indexes by topic.
#[derive(Debug, Default)]
pub(super) struct PartitionSet(BTreeMap<TopicRef, BTreeSet<i32>>);

impl PartitionSet {
    /// Returns whether the partition is new.
    pub(super) fn insert(&mut self, topic: &TopicRef, partition: i32) -> bool {
        match self.0.get_mut(topic) {
            Some(partitions) => partitions.insert(partition),
            None => self.0.insert(topic.clone(), [partition].into()).is_none(),
        }
    }

    /// Returns whether the partition was present.
    pub(super) fn remove(&mut self, topic: &TopicRef, partition: i32) -> bool {
        let Some(partitions) = self.0.get_mut(topic) else {
            return false;
        };
        let was_present = partitions.remove(&partition);
        if partitions.is_empty() {
            self.0.remove(topic);
        }
        was_present
    }

    /// Iterates over the topics, in order.
    pub(super) fn topics(&self) -> impl Iterator<Item = (&TopicRef, &BTreeSet<i32>)> {
        self.0.iter()
    }
}

/// At most one pending notification for each partition.
#[derive(Debug, Default)]
pub(super) struct Watches {
    watched: PartitionSet,
    changes: FuturesUnordered<BoxFuture<'static, (TopicRef, i32)>>,
}

impl Watches {
    /// Returns the number of watched partitions.
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Watches for a change since the partition's latest read, unless that read failed. An earlier
    /// watch stays, because it reports such a change too.
    pub(super) fn watch(&mut self, ops: &RecordOps, topic: &TopicRef, partition: &PartitionFetch) {
        let (position, index) = (&partition.position, partition.position.partition);
        if let (Ok(id), Ok(result)) = (partition.id, &partition.result)
            && self.watched.insert(topic, index)
        {
            let local = &ops.replicas;
            let changed = local.wait_for_change(id, result.bounds.bounds(), position.offset);
            let key = (topic.clone(), index);
            self.changes.push(changed.map(move |()| key).boxed());
        }
    }

    /// Waits until a partition has changed, and adds it to `changed`. Cancel safe.
    pub(super) async fn wait(&mut self, changed: &mut PartitionSet) {
        match self.changes.next().await {
            Some((topic, partition)) => {
                self.watched.remove(&topic, partition);
                changed.insert(&topic, partition);
            }
            None => std::future::pending().await,
        }
    }

    /// Adds the partitions that have already changed to `changed`. They are no longer watched.
    pub(super) fn take_changed(&mut self, changed: &mut PartitionSet) {
        while unconstrained(self.wait(changed)).now_or_never().is_some() {}
    }
}
