//! [`Placement`]: decides whether a broker or a log directory can take a replica (ADR 0052).
//!
//! The active controller asks before it plans a move. A broker asks again before it starts to copy a
//! log, which also covers operators' reassignments and the replicas of a failed directory. The answer
//! depends only on the image and on the brokers' [`Measurements`].

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, DirectoryId, TopicIdPartition};

use crate::settings::can_take_replicas;
use crate::{BrokerRegistration, MetadataImage, PartitionRef, directory_for};

/// A broker reports the sizes of this many replicas, the largest ones.
pub const MEASURED_REPLICAS_MAX: usize = 1_000;

/// How much free space a copy must leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Margin {
    /// For self-healing and balancing, whose moves must not cause further moves.
    Wide,
    /// For a replica that an operator moves, or that is already assigned to the broker.
    Narrow,
}

/// The bytes that a log directory can take. A negative value is the shortfall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Headroom {
    /// The bytes within [`Margin::Wide`].
    pub wide: i64,
    /// The bytes within [`Margin::Narrow`].
    pub narrow: i64,
}

impl Headroom {
    /// The headroom of a file system that does not report its size.
    pub const UNLIMITED: Self = Self {
        wide: i64::MAX,
        narrow: i64::MAX,
    };

    /// Computes the headroom of a directory whose logs have `log_bytes`.
    ///
    /// The wide margin is the free space at which a disk is no longer short of space. The narrow one
    /// refers only to the space that logs could use, so a large disk that other files have mostly
    /// filled still takes replicas.
    pub fn new(total_bytes: u64, free_bytes: u64, log_bytes: u64, min_free_percent: u8) -> Self {
        let share = |bytes: u64| bytes / 100 * u64::from(min_free_percent);
        let free = i64::try_from(free_bytes).unwrap_or(i64::MAX);
        let usable_bytes = free_bytes.saturating_add(log_bytes).min(total_bytes);
        Self {
            wide: free.saturating_sub_unsigned(share(total_bytes) + share(total_bytes) / 2),
            narrow: free.saturating_sub_unsigned(share(usable_bytes)),
        }
    }

    /// Accounts for bytes that are still to be written.
    pub const fn subtract(&mut self, bytes: u64) {
        self.wide = self.wide.saturating_sub_unsigned(bytes);
        self.narrow = self.narrow.saturating_sub_unsigned(bytes);
    }

    fn within(self, margin: Margin) -> u64 {
        let bytes = match margin {
            Margin::Wide => self.wide,
            Margin::Narrow => self.narrow,
        };
        u64::try_from(bytes).unwrap_or(0)
    }
}

/// Why a broker cannot take a replica. The message is a predicate whose subject is the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The broker is not registered, or all its directories have failed.
    #[error("has no online log directory")]
    NoDirectory,
    /// All its working directories are cordoned.
    #[error("is cordoned and gets no new replicas")]
    Cordoned,
    /// Its free space is unknown.
    #[error("has not reported its free space")]
    UnknownSpace,
    /// The size of the partition is unknown.
    #[error("must wait until an in-sync replica reports the partition's size")]
    UnknownSize,
    /// The replica does not fit.
    #[error(
        "has no space for {needed} bytes: running copies and log.dir.min.free.percent leave \
         {available}"
    )]
    NoSpace {
        /// The size of the replica.
        needed: u64,
        /// The bytes that the directory can take.
        available: u64,
    },
}

/// What brokers have reported about their disks. A broker must measure its replicas before its free
/// space, so that bytes which it copies in between count twice instead of not at all.
#[derive(Debug, Clone, Default)]
pub struct Measurements {
    headroom: BTreeMap<(BrokerId, DirectoryId), Headroom>,
    replica_bytes: BTreeMap<(BrokerId, TopicIdPartition), u64>,
    /// The largest known replica of each partition.
    partition_bytes: BTreeMap<TopicIdPartition, u64>,
    /// For each broker that has reported, an upper bound on the replicas that it omitted.
    omitted_bytes_max: BTreeMap<BrokerId, u64>,
    /// The brokers that have reported only their largest replicas.
    truncated: BTreeSet<BrokerId>,
    /// The replicas that are not being copied, because they do not fit.
    waiting: BTreeSet<(BrokerId, TopicIdPartition)>,
}

impl Measurements {
    /// Records the headroom of a directory.
    pub fn add_directory(&mut self, broker: BrokerId, directory: DirectoryId, headroom: Headroom) {
        self.headroom.insert((broker, directory), headroom);
    }

    /// Records the sizes of all replicas of a broker, or of the [`MEASURED_REPLICAS_MAX`] largest.
    pub fn add_replicas(&mut self, broker: BrokerId, sizes: &[(TopicIdPartition, u64)]) {
        for &(partition, bytes) in sizes {
            self.replica_bytes.insert((broker, partition), bytes);
            self.add_partition(partition, bytes);
        }
        let smallest = sizes.iter().map(|(_, bytes)| *bytes).min();
        let bound = smallest.filter(|_| sizes.len() >= MEASURED_REPLICAS_MAX);
        self.omitted_bytes_max.insert(broker, bound.unwrap_or(0));
        self.truncated.extend(bound.map(|_| broker));
    }

    /// Records that a broker does not copy a replica, because it does not fit.
    pub fn add_waiting(&mut self, broker: BrokerId, partition: TopicIdPartition) {
        self.waiting.insert((broker, partition));
    }

    /// Returns whether the leader's report covers the partition. A complete report omits a log that
    /// was not open yet, whatever its size.
    pub fn is_measured_by_leader(&self, partition: PartitionRef<'_>) -> bool {
        partition.state.leader.is_some_and(|leader| {
            self.replica_bytes.contains_key(&(leader, partition.id()))
                || self.truncated.contains(&leader)
        })
    }

    /// Records that a partition has at least `bytes`.
    pub fn add_partition(&mut self, partition: TopicIdPartition, bytes: u64) {
        let largest = self.partition_bytes.entry(partition).or_default();
        *largest = bytes.max(*largest);
    }

    /// Returns the size of the largest reported replica, or 0.
    pub fn reported_bytes(&self, partition: TopicIdPartition) -> u64 {
        self.partition_bytes.get(&partition).copied().unwrap_or(0)
    }

    /// Returns the space that a new replica needs.
    ///
    /// # Errors
    /// Fails if no broker of the ISR has reported. Other replicas may be incomplete.
    pub fn needed_bytes(&self, partition: PartitionRef<'_>) -> Result<u64, Obstacle> {
        let isr = partition.state.isr.iter();
        let listed = isr
            .clone()
            .filter_map(|broker| self.replica_bytes.get(&(*broker, partition.id())));
        let bounds = isr.filter_map(|broker| self.omitted_bytes_max.get(broker));
        let bytes = listed.max().or_else(|| bounds.min());
        bytes.copied().ok_or(Obstacle::UnknownSize)
    }
}

/// The space that is left in each log directory once all running and planned copies are complete.
/// A replica that is moving away frees nothing until it is deleted.
#[derive(Debug, Clone)]
pub struct Placement {
    /// The directories that take new replicas, for each registered broker.
    open: BTreeMap<BrokerId, Result<Vec<DirectoryId>, Obstacle>>,
    headroom: BTreeMap<(BrokerId, DirectoryId), Headroom>,
}

impl Placement {
    /// Assumes that every replica outside the ISR is being copied into its assigned directory, unless
    /// its broker reports that it waits.
    pub fn new(image: &MetadataImage, measured: &Measurements) -> Self {
        Self::with_copies(image, measured, |partition, broker| {
            if measured.waiting.contains(&(broker, partition.id())) {
                return None;
            }
            let recorded = partition.state.directory_of(broker);
            directory_for(
                &image.brokers.get(broker)?.directories,
                partition.id(),
                recorded,
            )
        })
    }

    /// Counts a replica outside the ISR if `destination` returns the directory that receives it.
    pub fn with_copies(
        image: &MetadataImage,
        measured: &Measurements,
        destination: impl Fn(PartitionRef<'_>, BrokerId) -> Option<DirectoryId>,
    ) -> Self {
        let open = image.brokers.iter().map(|broker| {
            let id = broker.broker_id;
            (
                id,
                check_broker(image, id).map(|_| image.open_directories(id).collect()),
            )
        });
        let mut placement = Self {
            open: open.collect(),
            headroom: measured.headroom.clone(),
        };
        for (&(broker, directory), headroom) in &mut placement.headroom {
            if image.space_level(broker, directory) > SpaceLevel::Sufficient {
                headroom.wide = headroom.wide.min(0);
            }
        }
        for partition in image.partitions() {
            let replicas = partition.state.replicas.iter();
            for &broker in replicas.filter(|broker| !partition.state.isr.contains(broker)) {
                let Some(directory) = destination(partition, broker) else {
                    continue;
                };
                let needed = measured.needed_bytes(partition);
                let needed = needed.unwrap_or_else(|_| measured.reported_bytes(partition.id()));
                let copied = measured.replica_bytes.get(&(broker, partition.id()));
                let in_flight = needed.saturating_sub(copied.copied().unwrap_or(0));
                placement.reserve(broker, directory, in_flight);
            }
        }
        placement
    }

    /// Returns the broker's open directory with the most headroom.
    ///
    /// # Errors
    /// Fails if the broker has no open directory that can take `bytes`.
    pub fn choose_directory(
        &self,
        broker: BrokerId,
        bytes: u64,
        margin: Margin,
    ) -> Result<DirectoryId, Obstacle> {
        let open = self.open.get(&broker).ok_or(Obstacle::NoDirectory)?;
        let open = open.as_ref().map_err(|obstacle| *obstacle)?.iter().copied();
        let emptiest = open.max_by_key(|directory| self.available(broker, *directory, margin));
        let directory = emptiest.ok_or(Obstacle::NoDirectory)?;
        self.check_space(broker, directory, bytes, margin)?;
        Ok(directory)
    }

    /// Checks the space of one directory, even a cordoned one. An empty replica always fits.
    ///
    /// # Errors
    /// Fails unless the directory is known to have space for `bytes`.
    pub fn check_space(
        &self,
        broker: BrokerId,
        directory: DirectoryId,
        bytes: u64,
        margin: Margin,
    ) -> Result<(), Obstacle> {
        match self.available(broker, directory, margin) {
            None if bytes > 0 => Err(Obstacle::UnknownSpace),
            Some(available) if bytes > available => Err(Obstacle::NoSpace {
                needed: bytes,
                available,
            }),
            _ => Ok(()),
        }
    }

    /// Counts a copy in all later checks.
    pub fn reserve(&mut self, broker: BrokerId, directory: DirectoryId, bytes: u64) {
        if let Some(headroom) = self.headroom.get_mut(&(broker, directory)) {
            headroom.subtract(bytes);
        }
    }

    fn available(&self, broker: BrokerId, directory: DirectoryId, margin: Margin) -> Option<u64> {
        Some(self.headroom.get(&(broker, directory))?.within(margin))
    }
}

/// Runs the part of the check that needs no measurements, and so applies to empty replicas too.
/// Returns the level of the broker's best open directory.
///
/// # Errors
/// Fails if all its directories have failed or are cordoned.
pub fn check_broker(image: &MetadataImage, broker: BrokerId) -> Result<SpaceLevel, Obstacle> {
    let registration = image.brokers.get(broker);
    let registration = registration.filter(|registered| !registered.directories.is_empty());
    if !can_take_replicas(image, registration.ok_or(Obstacle::NoDirectory)?) {
        return Err(Obstacle::Cordoned);
    }
    let open = image.open_directories(broker);
    let levels = open.map(|directory| image.space_level(broker, directory));
    levels.min().ok_or(Obstacle::Cordoned)
}

/// Returns the brokers over which new partitions with `factor` replicas are spread.
///
/// A broker that is short of space is used only if too few others are in service, or if the
/// partitions need its rack and it is not nearly full. A lack of space never prevents the creation.
pub fn brokers_for_new_partitions(
    image: &MetadataImage,
    factor: usize,
) -> Vec<&BrokerRegistration> {
    let up_to = |limit: SpaceLevel| {
        image.brokers.iter().filter(move |broker| {
            check_broker(image, broker.broker_id).is_ok_and(|level| level <= limit)
        })
    };
    let limit = [SpaceLevel::Sufficient, SpaceLevel::Low]
        .into_iter()
        .find(|limit| up_to(*limit).filter(|broker| broker.is_active()).count() >= factor);
    let mut brokers: Vec<_> = up_to(limit.unwrap_or(SpaceLevel::Critical)).collect();
    let racks: BTreeSet<_> = brokers.iter().map(|broker| &broker.rack).collect();
    if racks.len() < factor {
        brokers.extend(up_to(SpaceLevel::Low).filter(|broker| !racks.contains(&broker.rack)));
    }
    brokers
}

/// The racks that have a broker which takes replicas.
#[derive(Debug)]
pub struct Racks<'a> {
    image: &'a MetadataImage,
    names: BTreeSet<&'a str>,
}

impl<'a> Racks<'a> {
    /// Collects the racks of the brokers that `is_selected` accepts.
    pub fn new(
        image: &'a MetadataImage,
        is_selected: impl Fn(&BrokerRegistration) -> bool,
    ) -> Self {
        let brokers = image.brokers.iter();
        let brokers =
            brokers.filter(|broker| is_selected(broker) && can_take_replicas(image, broker));
        let names = brokers
            .filter_map(|broker| broker.rack.as_deref())
            .collect();
        Self { image, names }
    }

    /// Returns a rack without a replica of the partition, if another rack has several. Replicas
    /// that a move is adding do not count yet. Returns `None` if a replica's rack is unknown.
    pub fn missing_from(&self, partition: PartitionRef<'_>) -> Option<&'a str> {
        let state = partition.state;
        let mut used = BTreeSet::new();
        let mut shares_rack = false;
        for broker in &state.replicas {
            if !state.adding_replicas.contains(broker) {
                shares_rack |= !used.insert(self.image.brokers.get(*broker)?.rack.as_deref()?);
            }
        }
        self.names
            .difference(&used)
            .next()
            .copied()
            .filter(|_| shares_rack)
    }
}
