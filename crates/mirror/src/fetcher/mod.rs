//! [`MirrorFetcher`]: copies the partitions of one mirror that this broker leads.
//!
//! It follows the metadata of both clusters, and gives each partition to the `lane` of its leader in
//! the source. A lane is a task with one connection.

mod lane;
mod partition;
mod progress;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use trimaran_data_plane::replicas::Replicas;
use trimaran_kafka_client::{ClientConfig, Endpoint};
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorStop, Replacement};
use trimaran_metadata::{MetadataImage, MetadataVersion, MirroredTopic};
use trimaran_types::{
    BrokerId, BytePacer, KafkaError, LeaderEpoch, Offset, Timestamp, TopicIdPartition,
};

use crate::rules::tombstones::TOMBSTONE_MS_MIN;
use crate::source::{Source, SourceCluster, SourceError};
use lane::Lane;
use partition::Work;
pub use progress::{PartitionProgress, Progress};

/// How often the source's metadata is read while nothing fails.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest time between two readings of the source's metadata.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// How long changes of the local metadata are collected.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// The fetcher of one mirror on one broker.
#[derive(Debug)]
pub struct MirrorFetcher {
    /// The mirror. A change of it needs a new fetcher.
    pub mirror: Arc<Mirror>,
    /// This broker.
    pub broker_id: BrokerId,
    /// This broker's metadata.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// This broker's replicas.
    pub replicas: Arc<Replicas>,
    /// Receives the progress.
    pub progress: Arc<Progress>,
}

/// What the lanes of a fetcher share.
struct Shared {
    config: Arc<ClientConfig>,
    replicas: Arc<Replicas>,
    progress: Arc<Progress>,
    /// A lane signals that the source's metadata may be out of date.
    refresh: Notify,
    throttle_bytes_per_second: Option<u64>,
    pacer: Mutex<BytePacer>,
}

impl Shared {
    /// Counts fetched `bytes`, and returns how long the throttle delays the next fetch.
    fn pause_after(&self, bytes: usize) -> Duration {
        let now = Instant::now().into_std();
        self.pacer
            .lock()
            .pause_after(bytes as u64, self.throttle_bytes_per_second, now)
    }

    fn now(&self) -> Timestamp {
        self.replicas.context().clock.now()
    }
}

/// The running lanes, each with its partitions.
#[derive(Default)]
struct Lanes {
    work: BTreeMap<Endpoint, watch::Sender<Vec<Work>>>,
    tasks: JoinSet<()>,
}

impl MirrorFetcher {
    /// Runs until it is dropped.
    pub async fn run(mut self) -> Infallible {
        let mut source = self.connect().await;
        let shared = Arc::new(Shared {
            config: Arc::clone(source.config()),
            replicas: Arc::clone(&self.replicas),
            progress: Arc::clone(&self.progress),
            refresh: Notify::new(),
            throttle_bytes_per_second: self.mirror.scope.throttle_bytes_per_second,
            pacer: Mutex::default(),
        });
        let (mut lanes, mut cluster) = (Lanes::default(), SourceCluster::default());
        let (mut refresh_at, mut earliest_refresh) = (Instant::now(), Instant::now());
        loop {
            let work = self.local_work();
            if !work.is_empty() && Instant::now() >= refresh_at {
                let is_current = self.refresh(&mut source, &mut cluster, &work).await;
                earliest_refresh = Instant::now() + REFRESH_INTERVAL_MIN;
                refresh_at = if is_current {
                    Instant::now() + REFRESH_INTERVAL
                } else {
                    earliest_refresh
                };
                // The local metadata may have changed meanwhile.
                continue;
            }
            let (has_work, count) = (!work.is_empty(), work.len());
            let routed = self.route(work, &cluster);
            if routed.values().map(Vec::len).sum::<usize>() < count {
                refresh_at = earliest_refresh;
            }
            lanes.assign(routed, &shared);
            tokio::select! {
                () = self.next_image() => {}
                () = shared.refresh.notified() => refresh_at = earliest_refresh,
                () = sleep_until(refresh_at), if has_work => {}
                Some(ended) = lanes.tasks.join_next() => {
                    if let Some(panic) = ended.err().and_then(|it| it.try_into_panic().ok()) {
                        std::panic::resume_unwind(panic);
                    }
                }
            }
        }
    }

    /// Returns the source. Invalid settings stay so until the mirror changes, which ends this fetcher.
    async fn connect(&mut self) -> Source {
        let (mirror, credentials) = (
            &self.mirror,
            self.mirror.credentials.clone().unwrap_or_default(),
        );
        let error = match Source::new(
            &mirror.source,
            &credentials,
            Some(&mirror.source_cluster_id),
        )
        .await
        {
            Ok(source) => return source,
            Err(error) => error,
        };
        loop {
            for work in self.local_work() {
                self.progress.fail(work.id, &error);
            }
            self.next_image().await;
        }
    }

    async fn next_image(&mut self) {
        if self.images.changed().await.is_err() {
            // The broker is stopping.
            std::future::pending::<()>().await;
        }
        sleep(DEBOUNCE).await;
    }

    /// Returns the partitions to copy, and keeps the progress of only those that this broker leads.
    fn local_work(&mut self) -> Vec<Work> {
        let image = Arc::clone(&self.images.borrow_and_update());
        let (mut work, now) = (Vec::new(), self.replicas.context().clock.now());
        // The records of another history may name schemas by ids that mean something else here.
        let standby = image
            .mirrors
            .standby()
            .filter(|it| it.name == self.mirror.name);
        let has_lost_source = standby
            .and_then(|it| it.source_history)
            .is_some_and(|it| it.is_replaced);
        let mut progress = self.progress.partitions();
        let mut previous = std::mem::take(&mut *progress);
        let second_copies = image
            .mirrors
            .second_copies()
            .filter(|it| it.link.mirror == self.mirror.name);
        let second_copies =
            second_copies.filter_map(|it| Some((it, image.topics.get(it.link.topic_id)?)));
        for (mirrored, topic) in image
            .mirrored_topics(&self.mirror.name)
            .chain(second_copies)
        {
            let led = topic
                .partitions()
                .filter(|(_, it)| it.leader == Some(self.broker_id));
            for (partition, state) in led {
                let id = TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition,
                };
                let new = || PartitionProgress::new(now);
                let entry = progress
                    .entry(id)
                    .or_insert(previous.remove(&id).unwrap_or_else(new));
                let is_copied =
                    is_fetched(&image, mirrored, id) && !self.mirror.is_paused && !has_lost_source;
                entry.set_duty(mirrored.link.phase, is_copied, now);
                entry.start_limit = image.mirrors.failover_limits(id).map(|point| point.start);
                if is_copied {
                    work.push(self.work(&image, mirrored, id, state.leader_epoch));
                }
            }
        }
        work
    }

    fn work(
        &self,
        image: &MetadataImage,
        topic: &MirroredTopic,
        id: TopicIdPartition,
        leader_epoch: LeaderEpoch,
    ) -> Work {
        let setting = |key| image.effective_config_on_broker(self.broker_id, &topic.link.name, key);
        let is_compacted = setting("cleanup.policy").is_some_and(|it| it.contains("compact"));
        let tombstone_ms = setting("delete.retention.ms").and_then(|it| it.parse().ok());
        let state = topic.partition(id.partition);
        let follows_start = !self.mirror.scope.keep_deleted_records;
        let has_remedies = follows_start && image.metadata_version() >= MetadataVersion::V11;
        let tombstone_ms_min = if has_remedies { 0 } else { TOMBSTONE_MS_MIN };
        let trimmed = topic.link.trimmed_partitions.as_ref();
        let is_second_copy = state.cut.is_some() && follows_start;
        Work {
            id,
            name: topic.link.name.clone(),
            source_topic_id: topic.link.source_topic_id,
            joined_at: topic.link.joined_at,
            leader_epoch,
            source_epoch: -1,
            tombstone_ms: is_compacted
                .then(|| tombstone_ms.unwrap_or(86_400_000).max(tombstone_ms_min)),
            accepts_loss_at: state.accepts_loss_at,
            skips_until: state.skips_until,
            may_begin_late: is_second_copy
                || trimmed.is_none_or(|trimmed| trimmed.contains(&id.partition)),
            is_reversed: state.reversed_from.is_some(),
            follows_start,
            has_remedies,
        }
    }

    /// Reads the source's metadata, and returns whether that succeeded. Otherwise the lanes continue
    /// with the earlier metadata, unless another cluster has responded.
    async fn refresh(
        &self,
        source: &mut Source,
        cluster: &mut SourceCluster,
        work: &[Work],
    ) -> bool {
        let mut names: Vec<&str> = work.iter().map(|it| it.name.as_str()).collect();
        names.dedup();
        match Box::pin(source.describe(Some(&names))).await {
            Ok(current) => *cluster = current,
            Err(error) => {
                if matches!(error, SourceError::OtherCluster { .. }) {
                    *cluster = SourceCluster::default();
                }
                work.iter().for_each(|it| self.progress.fail(it.id, &error));
                return false;
            }
        }
        for work in work {
            self.check_topic(work, cluster);
        }
        true
    }

    /// Records what the source's current metadata says against a partition's copy.
    fn check_topic(&self, work: &Work, cluster: &SourceCluster) {
        let log_end = self.replicas.get(work.id).map(|it| it.status().log_end);
        let (name, index) = (work.name.as_str(), work.id.partition.0 as usize);
        let cause = match (cluster.topics.get(name), cluster.errors.get(name)) {
            (Some(topic), _) if topic.replaces(work.source_topic_id) => {
                let stop = MirrorStop {
                    at: log_end.unwrap_or(Offset::ZERO),
                    is_skippable: false,
                    cause: "the source's topic has been deleted and created again".to_owned(),
                };
                self.progress.update(work.id, |progress| {
                    progress.stop = Some(stop);
                    progress.remedy = None;
                    progress.accepted_loss = (work.accepts_loss_at, work.skips_until);
                });
                return;
            }
            (Some(topic), _) => match topic.leaders.get(index) {
                Some((leader, _)) if cluster.brokers.contains_key(leader) => return,
                Some(_) => "the partition has no leader in the source".to_owned(),
                // A former source may have more partitions than the cluster that replaced it.
                None if log_end == Some(Offset::ZERO) => {
                    self.progress.update(work.id, |it| {
                        it.observe(
                            Offset::ZERO,
                            Offset::ZERO,
                            self.replicas.context().clock.now(),
                        )
                    });
                    return;
                }
                None => "the source's topic has no such partition".to_owned(),
            },
            (None, Some(error))
                if error.kafka_error() != Some(KafkaError::UnknownTopicOrPartition) =>
            {
                error.to_string()
            }
            (None, _) => "the topic does not exist in the source".to_owned(),
        };
        self.progress.fail(work.id, &cause);
    }

    /// Groups the partitions by their leaders in the source. Those without one are left out.
    fn route(&self, work: Vec<Work>, cluster: &SourceCluster) -> BTreeMap<Endpoint, Vec<Work>> {
        let mut routed: BTreeMap<Endpoint, Vec<Work>> = BTreeMap::new();
        for work in work {
            let topic = cluster.topics.get(work.name.as_str());
            if let Some(topic) = topic.filter(|it| !it.replaces(work.source_topic_id))
                && let Some(&(leader, source_epoch)) =
                    topic.leaders.get(work.id.partition.0 as usize)
                && let Some(endpoint) = cluster.brokers.get(&leader)
            {
                routed.entry(endpoint.clone()).or_default().push(Work {
                    source_epoch,
                    // A source that is upgraded gives its topics ids, and its fetches then need them.
                    source_topic_id: topic.id,
                    ..work
                });
            }
        }
        routed
    }
}

/// Returns whether a partition receives the source's records. During a second copy, its side topic does instead.
fn is_fetched(image: &MetadataImage, topic: &MirroredTopic, id: TopicIdPartition) -> bool {
    let state = topic.partition(id.partition);
    let is_needed = match topic.link.replaces {
        None => topic.replacement(id.partition).is_none(),
        Some(original) => {
            let stage = image
                .mirrors
                .topic(original)
                .and_then(|it| it.replacement(id.partition));
            stage == Some(Replacement::Copying)
                && !state.is_sealed
                && image.topics.get(original).is_some()
        }
    };
    is_needed && topic.link.phase == MirrorPhase::Mirroring && state.stop.is_none()
}

impl Lanes {
    /// Gives the lanes their partitions. A lane without any ends.
    fn assign(&mut self, routed: BTreeMap<Endpoint, Vec<Work>>, shared: &Arc<Shared>) {
        self.work
            .retain(|endpoint, _| routed.contains_key(endpoint));
        for (endpoint, work) in routed {
            let sender = self.work.entry(endpoint.clone()).or_insert_with(|| {
                let (sender, receiver) = watch::channel(Vec::new());
                self.tasks
                    .spawn(Lane::new(endpoint, Arc::clone(shared)).run(receiver));
                sender
            });
            if *sender.borrow() != work {
                sender.send_replace(work);
            }
        }
    }
}
