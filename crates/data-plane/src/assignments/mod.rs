//! [`Assignments`]: applies each metadata image to this broker's replicas.
//!
//! Open replicas are updated immediately, leaders before followers (KIP-631), unless a change
//! affects very many. Logs are created, opened and deleted concurrently, so that they do not delay
//! other replicas. Failed opens are retried. This module only passes state on: each partition's
//! owner decides whether a state is newer than its own.

mod lifecycle;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use trimaran_metadata::{ImageDelta, MetadataImage, MetadataVersion, PartitionState};
use trimaran_types::{BrokerId, TopicId, TopicIdPartition, TopicPartition};

use crate::context::BrokerContext;
use crate::fetcher::Fetchers;
use crate::partition::{AssignedRole, Assignment, PartitionHandle, PartitionRole, TopicSettings};
use crate::replicas::Replicas;
use crate::stragglers::Bypassed;
use lifecycle::{Removal, ReplicaLifecycle};

/// The interval between attempts to open replicas that failed to open.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A change that affects more replicas than this is applied in small batches, with pauses. When a
/// broker stops or returns, thousands of replicas change, and updating them all at once would delay
/// producers. Partitions with active producers get their new leaders in a separate, earlier
/// metadata entry.
const IMMEDIATE_UPDATES_MAX: usize = 100;
/// The number of deferred updates per batch.
const DEFERRED_BATCH_SIZE: usize = 10;
const DEFERRED_BATCH_INTERVAL: Duration = Duration::from_millis(1);

/// The delay between a change and rebuilding the report to the controllers. A rebuild visits every
/// replica, and a broker failure arrives as many changes.
const REPORT_DELAY: Duration = Duration::from_millis(100);

/// Brings the replicas in line with each new image.
#[derive(Debug)]
pub struct Assignments {
    replicas: Arc<Replicas>,
    fetchers: Arc<Fetchers>,
    applied: Arc<MetadataImage>,
    bypassed: Bypassed,
    lifecycle: ReplicaLifecycle,
    /// Replicas with a deferred update. Several changes to one replica coalesce into one update.
    deferred: BTreeSet<TopicIdPartition>,
    next_deferred_at: Instant,
    /// When to rebuild the report, or `None` if it is up to date.
    report_at: Option<Instant>,
}

impl Assignments {
    /// Starts from an empty image, so the first image is applied in full.
    pub fn new(replicas: Arc<Replicas>, fetchers: Arc<Fetchers>) -> Self {
        Self {
            lifecycle: ReplicaLifecycle::new(Arc::clone(&replicas)),
            replicas,
            fetchers,
            applied: Arc::new(MetadataImage::default()),
            bypassed: Bypassed::default(),
            deferred: BTreeSet::new(),
            next_deferred_at: Instant::now(),
            report_at: None,
        }
    }

    /// Applies each new image until the future is dropped or the channel closes.
    pub async fn run(mut self, mut images: watch::Receiver<Arc<MetadataImage>>) {
        let mut retry = tokio::time::interval(RETRY_INTERVAL);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        images.mark_changed();
        let mut verdicts = self.replicas.watch_bypassed();
        verdicts.mark_changed();
        loop {
            tokio::select! {
                biased;
                changed = images.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let image = Arc::clone(&images.borrow_and_update());
                    self.start_applying(image).await;
                }
                Ok(()) = verdicts.changed() => self.set_bypassed(verdicts.borrow_and_update().clone()),
                Some(attempted) = self.lifecycle.next_completed(&self.applied) => self.on_open_attempts(&attempted).await,
                () = tokio::time::sleep_until(self.next_deferred_at), if !self.deferred.is_empty() => {
                    self.update_next_deferred().await;
                }
                () = tokio::time::sleep_until(self.report_at.unwrap_or_else(Instant::now)), if self.report_at.is_some() => {
                    self.refresh_report();
                }
                () = self.replicas.wait_for_damage() => {
                    self.retry_offline();
                    self.refresh_report();
                }
                _ = retry.tick() => self.retry_offline(),
            }
        }
    }

    /// Applies one image completely. At start-up the broker calls this before it requests
    /// unfencing.
    pub async fn apply(&mut self, image: Arc<MetadataImage>) {
        self.start_applying(image).await;
        while let Some(attempted) = self.lifecycle.next_completed(&self.applied).await {
            self.on_open_attempts(&attempted).await;
        }
        while !self.deferred.is_empty() {
            self.update_next_deferred().await;
        }
        self.refresh_report();
    }

    /// Queues an update of each leader that has a replica whose verdict has changed.
    fn set_bypassed(&mut self, latest: Bypassed) {
        let local_id = self.replicas.context().broker_id;
        for partition in self.applied.partitions_led_by(local_id) {
            let state = partition.state;
            let has_changed = |replica: &BrokerId| {
                latest.of_replica(state, *replica) != self.bypassed.of_replica(state, *replica)
            };
            if state.replicas.iter().any(has_changed) {
                self.deferred.insert(partition.id());
            }
        }
        self.bypassed = latest;
    }

    fn refresh_report(&mut self) {
        self.report_at = None;
        self.replicas.update_report(&self.applied);
    }

    /// Updates the open replicas from `image`, and queues the logs to open or delete.
    async fn start_applying(&mut self, image: Arc<MetadataImage>) {
        let local_id = self.replicas.context().broker_id;
        let delta = ImageDelta::between(&self.applied, &image);
        let replica_changes = changes(&delta, &self.applied, &image, local_id);
        let previous = std::mem::replace(&mut self.applied, image);
        // Delete only replicas whose removal this process has observed. Start-up handles logs that
        // were already in the directory.
        for id in replica_changes.removed {
            self.fetchers.unfollow(id);
            if let Some(topic) = previous.topics.get(id.topic_id) {
                let name = TopicPartition {
                    topic: topic.name.clone(),
                    partition: id.partition,
                };
                let removal = self.removal_of(id, &previous);
                self.lifecycle.delete(name, id.topic_id, removal);
            }
        }
        if self.applied.may_be_recovered_since(&previous) {
            self.replicas.set_aside_parked();
        } else if delta.deleted_topics || !delta.topics_removed.is_empty() {
            self.replicas.purge_parked();
        }
        self.replicas.count_isr_changes(&delta);
        self.switch_directory(&previous);
        let mut open = Vec::new();
        self.deferred.extend(replica_changes.peers_changed);
        for id in replica_changes.updated {
            let handle = self.replicas.table().get(id);
            match handle.filter(|replica| {
                !self
                    .lifecycle
                    .is_pending_deletion(replica.topic(), id.topic_id)
            }) {
                Some(handle)
                    if !replica_changes.have_settings_changed
                        && self.is_following_current_epoch(&handle) =>
                {
                    if self.replicas.has_resigned() {
                        self.fetch_only_while_in_sync(handle);
                    }
                }
                Some(handle) => open.push(handle),
                None => self.lifecycle.open(id),
            }
        }
        if open.len() > IMMEDIATE_UPDATES_MAX {
            self.deferred.extend(open.iter().map(PartitionHandle::id));
        } else {
            self.update_replicas(open).await;
        }
        if self.replicas.has_reported() {
            // Rebuild now, so that problems that have been repaired are not reported again.
            self.refresh_report();
        } else {
            let due = Instant::now() + REPORT_DELAY;
            self.report_at.get_or_insert(due);
        }
    }

    /// Decides what happens to the log of a replica that only the `previous` image assigns here.
    fn removal_of(&self, id: TopicIdPartition, previous: &MetadataImage) -> Removal {
        let local_id = self.replicas.context().broker_id;
        let topic = self.applied.live_or_deleted_topic(id.topic_id);
        let state = topic.and_then(|topic| topic.partition(id.partition));
        if state.is_some_and(|state| state.replicas.contains(&local_id)) {
            return Removal::Park;
        }
        // A move copies the leader's log, which lacks the records that this replica keeps.
        let handle = self.replicas.table().get(id);
        let keeps_records = handle.is_some_and(|handle| handle.status().kept_from.is_some());
        // A broker that was cut off has not compared its log with that of a leader elected meanwhile.
        let has_history = previous
            .metadata_version()
            .min(self.applied.metadata_version())
            >= MetadataVersion::V11;
        let may_have_other_records = |state: &PartitionState| {
            keeps_records
                || !state.history.lost_offsets.is_empty()
                || (has_history && !state.history.removed.contains(&local_id))
        };
        if state.is_some_and(may_have_other_records)
            || self.applied.may_be_recovered_since(previous)
        {
            return Removal::SetAside;
        }
        Removal::Delete
    }

    /// Switches a replica to its copy in another log directory, if the new image has recorded that
    /// directory.
    fn switch_directory(&mut self, previous: &MetadataImage) {
        let is_busy = |id| {
            self.lifecycle.is_opening(id)
                || self.replicas.table().get(id).is_none_or(|it| {
                    self.lifecycle
                        .is_pending_deletion(it.topic(), it.id().topic_id)
                })
        };
        if let Some((id, copy)) = self
            .replicas
            .take_ready_copy(previous, &self.applied, is_busy)
        {
            self.fetchers.unfollow(id);
            self.lifecycle.switch_directory(&self.applied, id, copy);
        }
    }

    /// Applies the next batch of deferred updates.
    async fn update_next_deferred(&mut self) {
        let next = std::iter::from_fn(|| self.deferred.pop_first());
        let open = next.take(DEFERRED_BATCH_SIZE);
        let open = open.filter_map(|id| self.replicas.table().get(id));
        let open = open.collect();
        self.update_replicas(open).await;
        self.next_deferred_at = Instant::now() + DEFERRED_BATCH_INTERVAL;
    }

    /// Returns whether the replica already follows the current leader epoch. Only leaders need ISR
    /// and broker changes, and skipping followers saves thousands of updates when a broker fails.
    fn is_following_current_epoch(&self, handle: &PartitionHandle) -> bool {
        let (status, state) = (handle.status(), self.applied.partition(handle.id()));
        // Every replica needs the offsets that a salvage has lost.
        let state = state.filter(|state| state.history.lost_offsets.is_empty());
        let epoch = state.map(|state| state.leader_epoch);
        status.role == PartitionRole::Follower && status.leader_epoch == epoch
    }

    /// The controllers remove a stopping broker from the ISRs in several steps. If it kept fetching,
    /// the leaders would add it again in between.
    fn fetch_only_while_in_sync(&self, handle: PartitionHandle) {
        let local_id = self.replicas.context().broker_id;
        let state = self.applied.partition(handle.id());
        let in_sync = state.filter(|state| state.isr.contains(&local_id));
        match in_sync.and_then(|state| Some((state.leader?, state.leader_epoch))) {
            Some((leader, epoch)) => self.fetchers.follow(handle, leader, epoch),
            None => self.fetchers.unfollow(handle.id()),
        }
    }

    /// Queues the replicas that failed to open for another attempt.
    fn retry_offline(&mut self) {
        for id in self.replicas.failed_to_open() {
            if !self.lifecycle.is_opening(id) {
                self.lifecycle.open(id);
            }
        }
    }

    /// Handles finished attempts to open replicas, successful or not.
    async fn on_open_attempts(&mut self, on_open_attempts: &[TopicIdPartition]) {
        let mut open = Vec::new();
        for id in on_open_attempts {
            match self.replicas.table().get(*id) {
                Some(handle) => open.push(handle),
                None => self.fetchers.unfollow(*id),
            }
        }
        let all_are_open = open.len() == on_open_attempts.len();
        self.update_replicas(open).await;
        if !all_are_open {
            self.refresh_report();
        }
    }

    /// Sends open replicas their assignments from the current image, leaders first.
    async fn update_replicas(&mut self, open: Vec<PartitionHandle>) {
        let (context, fetchers) = (self.replicas.context(), &self.fetchers);
        let image = &self.applied;
        let leads = |handle: &PartitionHandle| {
            let state = image.partition(handle.id());
            state.is_some_and(|state| state.leader == Some(context.broker_id))
        };
        // Skip replicas that await deletion: the fetchers would confuse them with a successor of
        // the same name.
        let retained = open.into_iter().filter(|replica| {
            !self
                .lifecycle
                .is_pending_deletion(replica.topic(), replica.id().topic_id)
        });
        // A replica that is switching directories gets its assignment once it has reopened.
        let retained = retained.filter(|replica| !self.lifecycle.is_opening(replica.id()));
        let (leaders, others): (Vec<_>, Vec<_>) = retained.partition(leads);
        // Share the settings between a topic's partitions, of which there may be thousands.
        let mut settings = HashMap::new();
        for handle in leaders.into_iter().chain(others) {
            if let Some(target) =
                assignment_for(image, context, &self.bypassed, &handle, &mut settings)
            {
                // A stopping broker does not replicate partitions whose leadership it has handed
                // over. With thousands of partitions, doing so quadrupled produce latency.
                let has_handed_over =
                    self.replicas.has_resigned() && handle.status().role == PartitionRole::Leader;
                assign(fetchers, handle, target, has_handed_over).await;
            }
        }
    }
}

/// Returns the replica's assignment, or `None` if the image no longer places it on this broker.
fn assignment_for(
    image: &MetadataImage,
    context: &BrokerContext,
    bypassed: &Bypassed,
    handle: &PartitionHandle,
    settings: &mut HashMap<(TopicId, usize), Arc<TopicSettings>>,
) -> Option<Assignment> {
    let (id, local_id) = (handle.id(), context.broker_id);
    let state = image.partition(id)?;
    if !state.replicas.contains(&local_id) {
        return None;
    }
    let settings = settings
        .entry((id.topic_id, state.settled_replicas()))
        .or_insert_with(|| {
            let topic = &handle.topic().topic;
            Arc::new(TopicSettings::from_image(
                image,
                topic,
                state,
                &context.log_defaults,
            ))
        });
    let topic = image.topics.get(id.topic_id)?;
    let markers = topic.deferred_markers(id.partition);
    let mirrored = image.mirrors.topic(id.topic_id);
    let mut assignment = Assignment::from_image(image, state, local_id, Arc::clone(settings));
    for (broker, peer) in &mut assignment.peers {
        peer.bypass = bypassed.of_replica(state, *broker);
    }
    Some(Assignment {
        // Only the source's markers end the transactions of a mirror.
        deferred_markers: (markers.filter(|_| settings.mirror.is_none()).copied()).collect(),
        cut: mirrored.and_then(|topic| topic.partition(id.partition).cut),
        remote: topic.remote_state(id.partition),
        ..assignment
    })
}

/// Sends the assignment to the replica's owner and updates the fetchers. If `has_handed_over` is true, the
/// replica does not fetch.
async fn assign(
    fetchers: &Fetchers,
    handle: PartitionHandle,
    assignment: Assignment,
    has_handed_over: bool,
) {
    let (id, role, epoch) = (handle.id(), assignment.role, assignment.state.leader_epoch);
    if !handle.assign(assignment).await {
        return;
    }
    match role {
        AssignedRole::Follower { leader } if !has_handed_over => {
            fetchers.follow(handle, leader, epoch)
        }
        _ => fetchers.unfollow(id),
    }
}

/// The local replicas that a new image affects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ReplicaChanges {
    /// Replicas whose topic was deleted or that were reassigned to another broker.
    removed: Vec<TopicIdPartition>,
    /// Replicas whose state or settings changed.
    updated: BTreeSet<TopicIdPartition>,
    /// Local leaders with a replica on a broker whose registration changed. If the ISR changed too,
    /// the partition is also in `updated`.
    peers_changed: BTreeSet<TopicIdPartition>,
    /// Whether topic settings or this broker's settings changed.
    have_settings_changed: bool,
}

/// Computes the changes for the broker `local_id`.
fn changes(
    delta: &ImageDelta,
    old: &MetadataImage,
    new: &MetadataImage,
    local_id: BrokerId,
) -> ReplicaChanges {
    let mut hosted_partition = ReplicaChanges::default();
    for change in &delta.partitions {
        let hosted = |state: &Option<std::sync::Arc<trimaran_metadata::PartitionState>>| {
            state
                .as_ref()
                .is_some_and(|state| state.replicas.contains(&local_id))
        };
        if hosted(&change.new) {
            hosted_partition.updated.insert(change.partition);
        } else if hosted(&change.old) {
            hosted_partition.removed.push(change.partition);
        }
    }
    let for_all_topics =
        delta.cluster_config || delta.features || delta.broker_configs.contains(&local_id);
    hosted_partition.have_settings_changed = for_all_topics || !delta.topic_configs.is_empty();
    if hosted_partition.have_settings_changed {
        let affected = new
            .partitions_hosted_on(local_id)
            .filter(|hosted_partition| {
                for_all_topics || delta.topic_configs.contains(&hosted_partition.topic.name)
            });
        hosted_partition
            .updated
            .extend(affected.map(|hosted_partition| hosted_partition.id()));
    }
    if !delta.brokers.is_empty() {
        let has_changed = |replica: &BrokerId| {
            let mut changed = delta.brokers.iter();
            changed.any(|change| change.broker_id == *replica)
        };
        let led = new.partitions_led_by(local_id);
        let affected =
            led.filter(|hosted_partition| hosted_partition.state.replicas.iter().any(has_changed));
        let affected = affected.map(|hosted_partition| hosted_partition.id());
        hosted_partition.peers_changed = affected.collect();
    }
    debug_assert!(
        hosted_partition
            .removed
            .iter()
            .all(|id| old.partition(*id).is_some())
    );
    hosted_partition
}
