//! [`BoundsWatch`]: lets a reader wait for any of many partitions, wherever their leaders are.
//!
//! All readers of a broker share one `table` of the bounds of their partitions, and one `link` to each
//! leader keeps it current. A reader therefore sends no request for a partition that has not changed.
//! While it waits at the end of a partition, the leader sends the new records along (`pushed`).

mod link;
mod pushed;
mod table;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use trimaran_api::replica::{ReadBounds, ReadQuery};
use trimaran_data_plane::replicas::Replicas;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicIdPartition};

use self::link::Connections;
use self::table::{Inbox, KnownPartition, WatchTable};
use super::PartitionRecords;
use super::remote::Remote;
use crate::peer::PeerClient;

/// A partition is watched for one or two of these intervals after its last reader, so that it stays
/// watched between a consumer's polls.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The watches of all readers on this broker. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Watches {
    table: Arc<Mutex<WatchTable>>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl Watches {
    pub(super) fn new(
        local_id: BrokerId,
        images: watch::Receiver<Arc<MetadataImage>>,
        local: Arc<Replicas>,
        peers: PeerClient,
        remote: Remote,
    ) -> Self {
        let table = Arc::new_cyclic(|table| {
            let connections = Connections {
                local_id,
                local,
                peers,
                remote,
                table: Weak::clone(table),
            };
            Mutex::new(WatchTable::new(connections))
        });
        Self { table, images }
    }

    /// See [`super::PartitionRouter::watch`].
    pub(super) fn watch(&self, partitions: impl Iterator<Item = TopicIdPartition>) -> BoundsWatch {
        let inbox = Arc::new(Inbox::default());
        let mut table = self.table.lock();
        if !table.is_maintained {
            table.is_maintained = true;
            tokio::spawn(maintain(Arc::downgrade(&self.table), self.images.clone()));
        }
        let image = Arc::clone(&self.images.borrow());
        table.follow(&image);
        let (partitions, leaders) = table.register(partitions, &inbox, &image);
        BoundsWatch {
            table: Arc::clone(&self.table),
            inbox,
            partitions,
            leaders,
        }
    }
}

/// Moves the watches to new leaders and ends unused ones, until none is left.
async fn maintain(table: Weak<Mutex<WatchTable>>, mut images: watch::Receiver<Arc<MetadataImage>>) {
    let mut sweep_at = Instant::now() + SWEEP_INTERVAL;
    loop {
        tokio::select! {
            Ok(()) = images.changed() => {}
            () = sleep_until(sweep_at) => {}
        }
        let Some(table) = table.upgrade() else {
            return;
        };
        let mut table = table.lock();
        let image = Arc::clone(&images.borrow_and_update());
        table.follow(&image);
        if Instant::now() >= sweep_at {
            sweep_at = Instant::now() + SWEEP_INTERVAL;
            table.is_maintained = table.sweep();
            if !table.is_maintained {
                return;
            }
        }
    }
}

/// One reader's view of the bounds of its partitions, which it identifies by their index.
#[derive(Debug)]
pub struct BoundsWatch {
    table: Arc<Mutex<WatchTable>>,
    inbox: Arc<Inbox>,
    partitions: Vec<KnownPartition>,
    /// The partitions' leaders when the watch began.
    leaders: BTreeSet<BrokerId>,
}

impl BoundsWatch {
    /// Returns a partition's bounds, or `None` if no leader has reported that it serves the partition.
    pub fn bounds(&self, index: usize) -> Option<ReadBounds> {
        self.partitions.get(index)?.bounds
    }

    /// Sends a request to each leader. The future completes once the watch has received every change from before this
    /// call, except from leaders that are unreachable.
    pub fn refresh(&self) -> BoxFuture<'static, ()> {
        let mut table = self.table.lock();
        let leaders = self.leaders.iter();
        let refreshes: Vec<_> = leaders
            .filter_map(|leader| table.request_refresh(*leader))
            .collect();
        let refreshed = async move {
            for refresh in refreshes {
                refresh.wait().await;
            }
        };
        refreshed.boxed()
    }

    /// Returns whether all bounds are known, and every later change is on its way without [`Self::refresh`].
    pub fn is_current(&self) -> bool {
        let table = self.table.lock();
        self.partitions.iter().all(|it| it.bounds.is_some())
            && self.leaders.iter().all(|leader| table.is_current(*leader))
    }

    /// Requests pushes of the next records of these partitions, each with its index, at whose ends the reader
    /// is about to wait.
    pub fn await_records(&mut self, partitions: impl Iterator<Item = (usize, TopicIdPartition)>) {
        let mut table = None;
        for (index, id) in partitions {
            let known = &mut self.partitions[index];
            if known.bounds.is_some() && !std::mem::replace(&mut known.is_awaited, true) {
                table
                    .get_or_insert_with(|| self.table.lock())
                    .await_records(id);
            }
        }
    }

    /// Returns the result of a read, if the leader has pushed its records.
    pub fn read_pushed(&self, id: TopicIdPartition, query: &ReadQuery) -> Option<PartitionRecords> {
        self.table.lock().read_pushed(id, query)
    }

    /// Applies the changes that have arrived, and returns their indexes in ascending order.
    pub fn take_changes(&mut self) -> Vec<usize> {
        let changes = self.inbox.take_changes();
        for (index, bounds) in &changes {
            self.partitions[*index] = KnownPartition {
                bounds: *bounds,
                is_awaited: false,
            };
        }
        changes.into_keys().collect()
    }

    /// Requests further changes from the leaders that have reported one. A reader that never waits must call it.
    pub fn resume(&self) {
        for leader in self.inbox.take_paused_leaders() {
            self.table.lock().request_refresh(leader);
        }
    }

    /// Waits until [`Self::take_changes`] returns something. This method is cancel safe.
    pub async fn changed(&mut self) -> Vec<usize> {
        loop {
            let changed = self.take_changes();
            if !changed.is_empty() {
                return changed;
            }
            self.resume();
            self.inbox.notified().await;
        }
    }
}
