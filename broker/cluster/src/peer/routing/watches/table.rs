//! [`WatchTable`]: the bounds of the watched partitions, their readers, and the links to their leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use trimaran_api::replica::read_stream::{ReportCause, WatchReport, WatchRequest};
use trimaran_api::replica::{ReadBounds, ReadQuery};
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerEpoch, BrokerId, TopicIdPartition};

use super::link::Connections;
use super::pushed::PushedCache;
use crate::peer::routing::PartitionRecords;

/// The changes that one reader has not seen yet.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    changes: Mutex<BTreeMap<usize, Option<ReadBounds>>>,
    /// The leaders that report no more changes of some of the reader's partitions until they get a request.
    paused_leaders: Mutex<BTreeSet<BrokerId>>,
    notify: Notify,
}

impl Inbox {
    pub(super) fn take_changes(&self) -> BTreeMap<usize, Option<ReadBounds>> {
        std::mem::take(&mut self.changes.lock())
    }

    pub(super) fn take_paused_leaders(&self) -> BTreeSet<BrokerId> {
        std::mem::take(&mut self.paused_leaders.lock())
    }

    pub(super) async fn notified(&self) {
        self.notify.notified().await;
    }
}

/// One process of a leader. A restarted broker may have another IP address under the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) leader: BrokerId,
    pub(super) address: String,
    pub(super) broker_epoch: BrokerEpoch,
}

impl Endpoint {
    fn find(image: &MetadataImage, leader: BrokerId) -> Option<Self> {
        let registration = image.brokers.get(leader)?;
        Some(Self {
            leader,
            address: registration.inter_node_address.clone(),
            broker_epoch: registration.broker_epoch,
        })
    }
}

/// A partition that has readers, or had some recently.
#[derive(Debug, Default)]
struct Entry {
    leader: Option<BrokerId>,
    bounds: Option<ReadBounds>,
    /// Each reader, with its index of the partition. Those that have ended are removed lazily.
    readers: Vec<(Weak<Inbox>, usize)>,
    /// Whether a reader has registered since the last sweep.
    is_recent: bool,
    /// Whether a push of the records has been requested, and the leader has not declined since.
    is_awaited: bool,
}

/// What a reader knows about one of its partitions.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownPartition {
    pub(super) bounds: Option<ReadBounds>,
    /// Whether the leader pushed the records at the time of these bounds, as far as the reader knows.
    pub(super) is_awaited: bool,
}

impl Entry {
    fn publish(&mut self, bounds: Option<ReadBounds>, paused_by: Option<BrokerId>) {
        self.is_awaited &= bounds.is_some() && paused_by.is_none();
        if self.bounds == bounds && paused_by.is_none() {
            return;
        }
        self.bounds = bounds;
        self.readers.retain(|(inbox, index)| {
            let Some(inbox) = inbox.upgrade() else {
                return false;
            };
            inbox.paused_leaders.lock().extend(paused_by);
            inbox.changes.lock().insert(*index, bounds);
            inbox.notify.notify_one();
            true
        });
    }

    fn remove_ended_readers(&mut self) {
        self.readers.retain(|(inbox, _)| inbox.strong_count() > 0);
    }
}

/// The table's side of a link.
#[derive(Debug)]
struct Link {
    endpoint: Endpoint,
    /// The partitions that the next request adds (`true`) or removes.
    unsent: BTreeMap<TopicIdPartition, bool>,
    /// The partitions whose pushes the next request starts.
    awaited: Vec<TopicIdPartition>,
    /// Whether the leader has stopped reporting some partitions since the last request.
    is_paused: bool,
    /// The number of the latest refresh that a reader has requested.
    requested: u64,
    progress: watch::Sender<Progress>,
    wake: Arc<Notify>,
    _stop: DropGuard,
}

#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// The number of the latest refresh that the leader has responded to.
    refreshed: u64,
    is_down: bool,
}

/// A pending request for the changes that a leader has not reported yet.
#[derive(Debug)]
pub(super) struct Refresh {
    number: u64,
    progress: watch::Receiver<Progress>,
}

impl Refresh {
    /// Waits until the table has the leader's response, or the leader is unreachable or replaced.
    pub(super) async fn wait(mut self) {
        let is_done = |progress: &Progress| progress.is_down || progress.refreshed >= self.number;
        let _ = self.progress.wait_for(is_done).await;
    }
}

/// The state behind all watches of a broker.
#[derive(Debug)]
pub(super) struct WatchTable {
    connections: Connections,
    /// The image from which the entries have their leaders.
    routed_by: Weak<MetadataImage>,
    entries: BTreeMap<TopicIdPartition, Entry>,
    links: BTreeMap<BrokerId, Link>,
    pushed: PushedCache,
    /// Whether a task calls [`Self::follow`] and [`Self::sweep`].
    pub(super) is_maintained: bool,
}

/// The methods for readers.
impl WatchTable {
    pub(super) fn new(connections: Connections) -> Self {
        Self {
            connections,
            routed_by: Weak::new(),
            entries: BTreeMap::new(),
            links: BTreeMap::new(),
            pushed: PushedCache::default(),
            is_maintained: false,
        }
    }

    /// Adds a reader, and returns what is known about its partitions, and their leaders.
    pub(super) fn register(
        &mut self,
        partitions: impl Iterator<Item = TopicIdPartition>,
        inbox: &Arc<Inbox>,
        image: &MetadataImage,
    ) -> (Vec<KnownPartition>, BTreeSet<BrokerId>) {
        let (mut known, mut leaders, mut added) = (Vec::new(), BTreeSet::new(), Vec::new());
        let mut following = self.entries.range_mut(..);
        for (index, id) in partitions.enumerate() {
            // Readers list their partitions mostly in order, so the next entry usually needs no search.
            let entry = match following.next() {
                Some((next, entry)) if *next == id => entry,
                _ => {
                    self.entries.entry(id).or_insert_with(|| {
                        let leader = leader_of(image, id);
                        added.push((id, leader));
                        Entry {
                            leader,
                            ..Entry::default()
                        }
                    });
                    following = self.entries.range_mut(id..);
                    following.next().expect("the entry exists").1
                }
            };
            if entry.readers.len() == entry.readers.capacity() {
                entry.remove_ended_readers();
            }
            entry.readers.push((Arc::downgrade(inbox), index));
            entry.is_recent = true;
            known.push(KnownPartition {
                bounds: entry.bounds,
                is_awaited: entry.is_awaited,
            });
            leaders.extend(entry.leader);
        }
        for (id, leader) in added {
            self.add_to_link(id, leader, image);
        }
        (known, leaders)
    }

    /// Returns whether `leader` reports every change at once, and no request to it is pending.
    pub(super) fn is_current(&self, leader: BrokerId) -> bool {
        self.links.get(&leader).is_some_and(|link| {
            let progress = *link.progress.borrow();
            !link.is_paused && !progress.is_down && progress.refreshed == link.requested
        })
    }

    /// Requests pushes from the leader of a partition, unless they are already requested.
    pub(super) fn await_records(&mut self, id: TopicIdPartition) {
        if let Some(entry) = self.entries.get_mut(&id).filter(|it| !it.is_awaited)
            && let Some(link) = entry.leader.and_then(|leader| self.links.get_mut(&leader))
        {
            entry.is_awaited = true;
            link.awaited.push(id);
            link.wake.notify_one();
        }
    }

    /// Serves a read from the pushed records. Those of a paused partition may have been deleted since.
    pub(super) fn read_pushed(
        &self,
        id: TopicIdPartition,
        query: &ReadQuery,
    ) -> Option<PartitionRecords> {
        let entry = self.entries.get(&id).filter(|entry| entry.is_awaited)?;
        self.pushed.read(id, entry.bounds?, query)
    }

    /// Requests the changes that `leader` has not reported. Concurrent callers share one request.
    pub(super) fn request_refresh(&mut self, leader: BrokerId) -> Option<Refresh> {
        let link = self.links.get_mut(&leader)?;
        link.requested += 1;
        link.wake.notify_one();
        Some(Refresh {
            number: link.requested,
            progress: link.progress.subscribe(),
        })
    }

    /// Moves each partition to the link of its leader in `image`.
    pub(super) fn follow(&mut self, image: &Arc<MetadataImage>) {
        if self.routed_by.as_ptr() == Arc::as_ptr(image) {
            return;
        }
        self.routed_by = Arc::downgrade(image);
        self.links
            .retain(|leader, link| Endpoint::find(image, *leader).as_ref() == Some(&link.endpoint));
        let mut moved = Vec::new();
        for (id, entry) in &mut self.entries {
            let leader = leader_of(image, *id);
            let has_link = leader.is_none_or(|leader| self.links.contains_key(&leader));
            if leader != entry.leader || !has_link {
                moved.push((*id, entry.leader, leader));
                entry.leader = leader;
                entry.publish(None, None);
            }
        }
        for (id, from, to) in moved {
            self.remove_from_link(id, from);
            self.add_to_link(id, to, image);
        }
    }

    /// Removes the partitions that have had no reader since the last sweep, and the links without
    /// partitions. Returns whether any partition is left.
    pub(super) fn sweep(&mut self) -> bool {
        self.pushed = PushedCache::default();
        let is_unused = |_: &TopicIdPartition, entry: &mut Entry| {
            let was_recent = entry.is_recent;
            entry.remove_ended_readers();
            entry.is_recent = !entry.readers.is_empty();
            !was_recent && !entry.is_recent
        };
        let unused: Vec<_> = self.entries.extract_if(.., is_unused).collect();
        for (id, entry) in unused {
            self.remove_from_link(id, entry.leader);
        }
        let leaders: BTreeSet<_> = self
            .entries
            .values()
            .filter_map(|entry| entry.leader)
            .collect();
        self.links.retain(|leader, _| leaders.contains(leader));
        !self.entries.is_empty()
    }

    fn add_to_link(
        &mut self,
        id: TopicIdPartition,
        leader: Option<BrokerId>,
        image: &MetadataImage,
    ) {
        let Some(endpoint) = leader.and_then(|leader| Endpoint::find(image, leader)) else {
            return;
        };
        let link = self.links.entry(endpoint.leader).or_insert_with(|| {
            let (wake, stop) = (Arc::new(Notify::new()), CancellationToken::new());
            self.connections
                .start_link(endpoint.clone(), Arc::clone(&wake), stop.clone());
            Link {
                endpoint,
                unsent: BTreeMap::new(),
                awaited: Vec::new(),
                is_paused: false,
                requested: 0,
                progress: watch::Sender::default(),
                wake,
                _stop: stop.drop_guard(),
            }
        });
        link.unsent.insert(id, true);
        link.wake.notify_one();
    }

    fn remove_from_link(&mut self, id: TopicIdPartition, leader: Option<BrokerId>) {
        if let Some(link) = leader.and_then(|leader| self.links.get_mut(&leader)) {
            link.unsent.insert(id, false);
            link.wake.notify_one();
        }
    }
}

/// The methods for the task of the link to `leader`.
impl WatchTable {
    /// Returns the partitions that the link watches.
    pub(super) fn partitions_of(&self, leader: BrokerId) -> Vec<TopicIdPartition> {
        let led = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.leader == Some(leader));
        led.map(|(id, _)| *id).collect()
    }

    /// Makes the next request add all partitions, for a new connection.
    pub(super) fn restart_link(&mut self, leader: BrokerId) {
        let partitions = self.partitions_of(leader);
        if let Some(link) = self.links.get_mut(&leader) {
            link.unsent = partitions.into_iter().map(|id| (id, true)).collect();
        }
    }

    /// Returns the next request and the number of the refresh that it serves, if a request is needed.
    pub(super) fn take_request(&mut self, leader: BrokerId) -> Option<(WatchRequest, u64)> {
        let link = self.links.get_mut(&leader)?;
        let is_refreshed = link.requested == link.progress.borrow().refreshed;
        if link.unsent.is_empty() && link.awaited.is_empty() && is_refreshed {
            return None;
        }
        link.is_paused = false;
        // The bounds are not current until the response has arrived.
        link.requested += u64::from(is_refreshed);
        let mut request = WatchRequest {
            awaited: std::mem::take(&mut link.awaited),
            ..WatchRequest::default()
        };
        for (id, is_added) in std::mem::take(&mut link.unsent) {
            match is_added {
                true => request.added.push(id),
                false => request.removed.push(id),
            }
        }
        Some((request, link.requested))
    }

    /// Passes a report on to the readers.
    pub(super) fn apply_report(&mut self, leader: BrokerId, report: WatchReport) {
        let paused_by = (report.cause == ReportCause::Change).then_some(leader);
        if let Some(link) = self.links.get_mut(&leader) {
            link.is_paused |= paused_by.is_some() && !report.bounds.is_empty();
        }
        for push in report.pushed {
            if let Some(entry) = self.entries.get_mut(&push.partition)
                && entry.leader == Some(leader)
            {
                let bounds = push.bounds;
                self.pushed.insert(push);
                entry.is_awaited = true;
                entry.publish(Some(bounds), None);
            }
        }
        for (id, bounds) in report.bounds {
            if let Some(entry) = self.entries.get_mut(&id)
                && entry.leader == Some(leader)
            {
                entry.publish(bounds, paused_by);
            }
        }
    }

    /// Completes the refreshes up to `refreshed`.
    pub(super) fn finish_refresh(&mut self, leader: BrokerId, refreshed: u64) {
        if let Some(link) = self.links.get(&leader) {
            let is_down = false;
            link.progress.send_replace(Progress { refreshed, is_down });
        }
    }

    /// Records that the leader is unreachable, so that readers neither read from it nor wait for it.
    pub(super) fn mark_down(&mut self, leader: BrokerId) {
        let Some(link) = self.links.get(&leader) else {
            return;
        };
        let has_failed_now = link
            .progress
            .send_if_modified(|progress| !std::mem::replace(&mut progress.is_down, true));
        if has_failed_now {
            let led = self
                .entries
                .values_mut()
                .filter(|entry| entry.leader == Some(leader));
            led.for_each(|entry| entry.publish(None, None));
        }
    }
}

fn leader_of(image: &MetadataImage, id: TopicIdPartition) -> Option<BrokerId> {
    image.partition(id)?.leader
}
