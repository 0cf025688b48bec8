//! [`Sessions`]: the last heartbeat of each broker. Pure; the time is passed as an argument.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{DiskVerdict, RegisterBrokerRequest};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::MaintenanceSettings;
use trimaran_types::heartbeat::{PeerReachability, StragglingLeaders};
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{
    BrokerEpoch, BrokerId, MetadataOffset, MonotonicTime, PartitionIndex, TopicId, TopicIdPartition,
};

use super::disks::BrokerDisks;
use crate::decide::partitions::{Connectivity, FullReplicas, SilentBrokers};

/// The time for which a broker without a heartbeat since the term began, or since it registered,
/// blocks a new incarnation. A live broker sends several heartbeats in this time.
const INITIAL_HOLD_MS: u64 = 1_500;

/// Interval between probes of a broker that has sent no heartbeat and has no session connection.
const PROBE_AFTER_MS: u64 = 500;
/// The least time without a heartbeat after which a broker counts as silent. It exceeds any lease (ADR 0015).
pub(crate) const SILENCE_MS_MIN: u64 = 1_750;
/// How long a follower must keep reporting a silent leader. After a pause of the whole machine, its first
/// report can overtake the leader's heartbeat.
const REPORT_MS_MIN: u64 = 200;
/// The time in which all brokers find a new active controller, and report their disks to it.
const FIRST_REPORTS_MS: u64 = 9_000;

/// The leaders that one broker receives nothing from, each with the time of its first report.
#[derive(Debug, Clone, Default)]
struct SilenceReport {
    leaders: BTreeMap<(BrokerId, BrokerEpoch), MonotonicTime>,
    heartbeat_interval_ms: u64,
}

#[derive(Debug, Clone)]
struct Session {
    last_contact: MonotonicTime,
    last_probe: Option<MonotonicTime>,
    /// The metadata end offset that the broker last reported, or `None` before its first heartbeat
    /// to this controller.
    metadata_end: Option<MetadataOffset>,
    /// Whether the broker's last session connection broke and no heartbeat has arrived since.
    has_lost_connection: bool,
    metadata_progress: MetadataProgress,
    /// The actively written partitions that the broker leads, as last reported.
    written_partitions: Vec<TopicIdPartition>,
}

impl Session {
    fn fresh(now: MonotonicTime) -> Self {
        Self {
            last_contact: now,
            last_probe: None,
            metadata_end: None,
            has_lost_connection: false,
            metadata_progress: MetadataProgress::default(),
            written_partitions: Vec::new(),
        }
    }
}

/// The sessions of one term of this controller.
#[derive(Debug)]
pub(crate) struct Sessions {
    timeout_ms: u64,
    term: Option<u64>,
    by_broker: BTreeMap<BrokerId, Session>,
    /// Whether a leaderless partition may have an electable replica.
    elections_due: bool,
    full_replicas: FullReplicas,
    connectivity: Connectivity,
    silence_reports: BTreeMap<BrokerId, SilenceReport>,
    disks: BrokerDisks,
    term_began: MonotonicTime,
}

impl Sessions {
    /// Creates an empty table. A session expires `timeout_ms` after the last contact.
    #[must_use]
    pub(crate) fn new(timeout_ms: u64) -> Self {
        Self {
            timeout_ms,
            term: None,
            by_broker: BTreeMap::new(),
            elections_due: false,
            full_replicas: FullReplicas::default(),
            connectivity: Connectivity::default(),
            silence_reports: BTreeMap::new(),
            disks: BrokerDisks::default(),
            term_began: MonotonicTime::default(),
        }
    }

    /// Starts a term: gives every registered broker a fresh session, and requests any elections
    /// that the previous active controller left unfinished. Does nothing if the term has already
    /// started.
    pub(crate) fn begin_term(&mut self, term: u64, image: &MetadataImage, now: MonotonicTime) {
        if self.term == Some(term) {
            return;
        }
        self.term = Some(term);
        self.elections_due = true;
        self.full_replicas.clear();
        self.silence_reports.clear();
        self.disks = BrokerDisks::default();
        self.term_began = now;
        self.connectivity = Connectivity::default();
        self.by_broker = image
            .brokers
            .iter()
            .map(|broker| (broker.broker_id, Session::fresh(now)))
            .collect();
    }

    /// Starts a fresh session for a newly registered broker, and discards what it reported earlier.
    pub(crate) fn record_registration(&mut self, broker: BrokerId, now: MonotonicTime) {
        self.by_broker.insert(broker, Session::fresh(now));
        self.full_replicas.update(broker, &[]);
        self.silence_reports.remove(&broker);
        self.disks.forget(broker);
        self.record_peer_reachability(broker, &PeerReachability::default());
    }

    /// Renews the broker's session, even if it has already expired.
    pub(crate) fn record_heartbeat(
        &mut self,
        broker: BrokerId,
        metadata_end: MetadataOffset,
        now: MonotonicTime,
    ) {
        let previous = self.by_broker.remove(&broker);
        let session = Session {
            metadata_end: Some(metadata_end),
            metadata_progress: previous.map_or_else(MetadataProgress::default, |previous| {
                previous.metadata_progress
            }),
            ..Session::fresh(now)
        };
        self.by_broker.insert(broker, session);
    }

    /// Updates the broker's metadata lag from its last heartbeat and `log_end`.
    pub(crate) fn record_metadata_progress(
        &mut self,
        broker: BrokerId,
        log_end: MetadataOffset,
        problem: Option<&str>,
        now: MonotonicTime,
    ) {
        if let Some(session) = self.by_broker.get_mut(&broker) {
            let reached = session.metadata_end.unwrap_or(MetadataOffset::ZERO);
            session
                .metadata_progress
                .update(reached, log_end, problem, now);
        }
    }

    /// Stores the broker's replicas that are out of disk space.
    pub(crate) fn record_full_replicas(
        &mut self,
        broker: BrokerId,
        partitions: &[TopicIdPartition],
    ) {
        self.full_replicas.update(broker, partitions);
    }

    /// Stores which other brokers the sender of a heartbeat can reach.
    pub(crate) fn record_peer_reachability(&mut self, broker: BrokerId, peers: &PeerReachability) {
        self.connectivity.report(broker, peers);
    }

    /// Returns which brokers cannot reach each other, according to their last heartbeats in this
    /// term.
    #[must_use]
    pub(crate) fn connectivity(&self) -> Connectivity {
        self.connectivity.clone()
    }

    /// Stores the leaders that the sender of a heartbeat receives nothing from.
    pub(crate) fn record_stragglers(
        &mut self,
        broker: BrokerId,
        reported: &StragglingLeaders,
        now: MonotonicTime,
    ) {
        let earlier = self
            .silence_reports
            .remove(&broker)
            .unwrap_or_default()
            .leaders;
        if !reported.silent.is_empty() {
            let leaders = reported
                .silent
                .iter()
                .map(|it| (*it, earlier.get(it).copied().unwrap_or(now)))
                .collect();
            self.silence_reports.insert(
                broker,
                SilenceReport {
                    leaders,
                    heartbeat_interval_ms: reported.heartbeat_interval_ms,
                },
            );
        }
    }

    /// Returns the brokers' log directories, as last reported in this term.
    pub(crate) const fn disks(&self) -> &BrokerDisks {
        &self.disks
    }

    pub(crate) const fn disks_mut(&mut self) -> &mut BrokerDisks {
        &mut self.disks
    }

    /// Returns the verdict for a heartbeat response.
    pub(crate) fn disk_verdict(&self, now: MonotonicTime) -> DiskVerdict {
        DiskVerdict {
            bypassed: self.disks.bypassed(),
            is_incomplete: now.ms_since(self.term_began) < FIRST_REPORTS_MS,
        }
    }

    /// Returns the brokers that neither this controller, which is active in `term`, nor some followers hear from.
    pub(crate) fn silent_brokers(
        &self,
        term: Option<u64>,
        image: &MetadataImage,
        now: MonotonicTime,
    ) -> SilentBrokers {
        let mut silent = SilentBrokers::new();
        for (witness, report) in self.silence_reports.iter().filter(|_| self.term == term) {
            let limit_ms = SILENCE_MS_MIN.max(report.heartbeat_interval_ms.saturating_mul(2));
            let is_overdue = |session: &Session| now.ms_since(session.last_contact) >= limit_ms;
            let Some(session) = self.by_broker.get(witness).filter(|it| !is_overdue(it)) else {
                continue;
            };
            for (&(leader, epoch), since) in &report.leaders {
                if session.last_contact.ms_since(*since) >= REPORT_MS_MIN
                    && self.by_broker.get(&leader).is_some_and(is_overdue)
                    && image
                        .brokers
                        .get(leader)
                        .is_some_and(|it| it.broker_epoch == epoch)
                {
                    silent.entry(leader).or_default().insert(*witness);
                }
            }
        }
        silent
    }

    /// Stores the actively written partitions that the broker leads.
    pub(crate) fn record_written_partitions(
        &mut self,
        broker: BrokerId,
        written: &BTreeMap<TopicId, Vec<PartitionIndex>>,
    ) {
        let topic_partition_ids = |(topic_id, partitions): (&TopicId, &Vec<PartitionIndex>)| {
            let topic_id = *topic_id;
            let id = move |partition| TopicIdPartition {
                topic_id,
                partition,
            };
            partitions.clone().into_iter().map(id)
        };
        if let Some(session) = self.by_broker.get_mut(&broker) {
            let written = written.iter().flat_map(topic_partition_ids);
            session.written_partitions = written.take(WRITTEN_REPORTED_MAX).collect();
        }
    }

    /// Returns the actively written partitions that all brokers last reported.
    #[must_use]
    pub(crate) fn written_partitions(&self) -> Vec<TopicIdPartition> {
        let sessions = self.by_broker.values();
        sessions
            .flat_map(|session| session.written_partitions.iter().copied())
            .collect()
    }

    /// Returns the replicas that are out of disk space, as last reported in this term.
    #[must_use]
    pub(crate) fn full_replicas(&self) -> FullReplicas {
        self.full_replicas.clone()
    }

    /// Records that the broker's last session connection broke. This does not fence it, but a new
    /// incarnation may register immediately.
    pub(crate) fn record_lost_connection(&mut self, broker: BrokerId) {
        if let Some(session) = self.by_broker.get_mut(&broker) {
            session.has_lost_connection = true;
        }
    }

    /// Returns whether the broker's last session connection broke and no heartbeat has arrived
    /// since.
    #[must_use]
    pub(crate) fn has_lost_connection(&self, broker: BrokerId) -> bool {
        let session = self.by_broker.get(&broker);
        session.is_some_and(|session| session.has_lost_connection)
    }

    /// Returns whether the broker's session blocks the registration of a new incarnation.
    #[must_use]
    pub(crate) fn blocks_registration(&self, broker: BrokerId, now: MonotonicTime) -> bool {
        let Some(session) = self
            .by_broker
            .get(&broker)
            .filter(|session| !session.has_lost_connection)
        else {
            return false;
        };
        let timeout = match session.metadata_end {
            Some(_) => self.timeout_ms,
            None => self.timeout_ms.min(INITIAL_HOLD_MS),
        };
        now.ms_since(session.last_contact) < timeout
    }

    /// Returns whether `request` shows that the broker's registered process has ended, so that a
    /// broker that restarts together with its controller need not wait for `INITIAL_HOLD_MS`.
    ///
    /// A broker locks its log directories and binds its inter-node address before it registers, so
    /// a process that has both cannot run beside the registered one. A heartbeat in this term
    /// overrides that evidence, because directories and configurations can be copied.
    #[must_use]
    pub(crate) fn is_restart_in_place(
        &self,
        request: &RegisterBrokerRequest,
        image: &MetadataImage,
    ) -> bool {
        let session = self.by_broker.get(&request.broker_id);
        let registered = image.brokers.get(request.broker_id);
        session.is_none_or(|session| session.metadata_end.is_none())
            && registered.is_some_and(|registered| {
                registered.directories == request.directories
                    && registered.inter_node_address == request.inter_node_address
            })
    }

    /// Returns the unfenced brokers that have neither a recent heartbeat nor a session connection,
    /// at most once per `PROBE_AFTER_MS` each.
    #[must_use]
    pub(crate) fn brokers_to_probe(
        &mut self,
        image: &MetadataImage,
        now: MonotonicTime,
        is_connected: impl Fn(BrokerId, BrokerEpoch) -> bool,
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        let mut to_probe = Vec::new();
        for broker in image.brokers.iter().filter(|broker| !broker.fenced) {
            let Some(session) = self.by_broker.get_mut(&broker.broker_id) else {
                continue;
            };
            let since = session.last_probe.unwrap_or(session.last_contact);
            if now.ms_since(since) >= PROBE_AFTER_MS
                && !is_connected(broker.broker_id, broker.broker_epoch)
            {
                session.last_probe = Some(now);
                to_probe.push((broker.broker_id, broker.broker_epoch));
            }
        }
        to_probe
    }

    /// Requests that the session monitor run the elections that did not fit into a decision.
    pub(crate) fn request_elections(&mut self) {
        self.elections_due = true;
    }

    /// Returns whether elections were requested.
    #[must_use]
    pub(crate) fn are_elections_due(&self) -> bool {
        self.elections_due
    }

    /// Takes the pending election request, if any. The caller must repeat the request if the
    /// elections fail.
    #[must_use]
    pub(crate) fn take_requested_elections(&mut self) -> bool {
        std::mem::take(&mut self.elections_due)
    }

    /// Returns whether the broker's session has not expired.
    #[must_use]
    pub(crate) fn is_valid(&self, broker: BrokerId, now: MonotonicTime) -> bool {
        self.by_broker
            .get(&broker)
            .is_some_and(|session| now.ms_since(session.last_contact) < self.timeout_ms)
    }

    /// Returns the fenced brokers that have sent no heartbeat for `self.healing.broker.timeout.ms`
    /// of `term`.
    pub(crate) fn lost(
        &self,
        term: Option<u64>,
        image: &MetadataImage,
        now: MonotonicTime,
    ) -> BTreeSet<BrokerId> {
        let timeout_ms = MaintenanceSettings::from_image(image).broker_timeout_ms;
        let fenced = image
            .brokers
            .iter()
            .filter(|it| it.fenced && self.term == term)
            .map(|it| it.broker_id);
        fenced
            .filter(|id| {
                self.by_broker
                    .get(id)
                    .is_some_and(|it| now.ms_since(it.last_contact) >= timeout_ms)
            })
            .collect()
    }

    /// Returns the brokers whose session has expired.
    #[must_use]
    pub(crate) fn expired(&self, now: MonotonicTime) -> BTreeSet<BrokerId> {
        let brokers = self.by_broker.keys().copied();
        brokers
            .filter(|broker| !self.is_valid(*broker, now))
            .collect()
    }

    /// Returns the unfenced broker with the oldest last contact, if its session has expired.
    #[must_use]
    pub(crate) fn oldest_expired(
        &mut self,
        image: &MetadataImage,
        now: MonotonicTime,
    ) -> Option<(BrokerId, BrokerEpoch)> {
        let mut oldest: Option<(MonotonicTime, BrokerId, BrokerEpoch)> = None;
        for broker in image.brokers.iter().filter(|broker| !broker.fenced) {
            let session = self.by_broker.entry(broker.broker_id);
            let session = session.or_insert_with(|| Session::fresh(now));
            if oldest.is_none_or(|(oldest, ..)| session.last_contact < oldest) {
                oldest = Some((session.last_contact, broker.broker_id, broker.broker_epoch));
            }
        }
        let (last_contact, broker, epoch) = oldest?;
        (now.ms_since(last_contact) >= self.timeout_ms).then_some((broker, epoch))
    }

    /// Renews all sessions after a pause of this process, during which it may have missed
    /// heartbeats.
    pub(crate) fn renew_all(&mut self, now: MonotonicTime) {
        for session in self.by_broker.values_mut() {
            session.last_contact = now;
        }
    }

    /// Returns the lowest metadata end offset reported by any active broker. A broker that has not
    /// reported counts as 0.
    #[must_use]
    pub(crate) fn lowest_active_metadata_end(
        &self,
        image: &MetadataImage,
    ) -> Option<MetadataOffset> {
        image
            .brokers
            .iter()
            .filter(|broker| broker.is_active())
            .map(|broker| {
                let session = self.by_broker.get(&broker.broker_id);
                session
                    .and_then(|session| session.metadata_end)
                    .unwrap_or(MetadataOffset::ZERO)
            })
            .min()
    }

    /// Returns the longest time since the last contact of any unfenced broker, in milliseconds.
    #[must_use]
    pub(crate) fn longest_silence_ms(
        &self,
        image: &MetadataImage,
        now: MonotonicTime,
    ) -> Option<u64> {
        let unfenced = image.brokers.iter().filter(|broker| !broker.fenced);
        unfenced
            .filter_map(|broker| self.by_broker.get(&broker.broker_id))
            .map(|session| now.ms_since(session.last_contact))
            .max()
    }

    /// Returns when the broker's last heartbeat in this term has arrived.
    pub(crate) fn last_heartbeat_at(&self, broker: BrokerId) -> Option<MonotonicTime> {
        let session = self.by_broker.get(&broker)?;
        session.metadata_end.map(|_| session.last_contact)
    }

    /// Returns the time and contents of the broker's last heartbeat in this term.
    #[must_use]
    pub(crate) fn last_contact(&self, broker: BrokerId, now: MonotonicTime) -> Option<LastContact> {
        let session = self.by_broker.get(&broker)?;
        Some(LastContact {
            ms: now.ms_since(session.last_contact),
            metadata_end: session.metadata_end,
            metadata_lag_ms: session.metadata_progress.lag_ms(now),
            metadata_problem: session.metadata_progress.problem().map(str::to_owned),
        })
    }
}

/// The time and contents of a broker's last heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LastContact {
    /// Milliseconds since the last contact.
    pub(crate) ms: u64,
    /// The reported metadata end offset, or `None` before the broker's first heartbeat.
    pub(crate) metadata_end: Option<MetadataOffset>,
    /// A lower bound on how long the broker has been missing a committed record.
    pub(crate) metadata_lag_ms: Option<u64>,
    /// The reported reason why the broker cannot follow the metadata log.
    pub(crate) metadata_problem: Option<String>,
}

/// The maximum stored length of a broker's problem description.
const PROBLEM_BYTES_MAX: usize = 1_000;

/// A broker's metadata progress, according to its heartbeats.
#[derive(Debug, Clone, Default)]
struct MetadataProgress {
    /// A log end offset that the broker has not reached yet, and the time at which it was observed.
    awaited: Option<(MetadataOffset, MonotonicTime)>,
    problem: Option<String>,
}

impl MetadataProgress {
    /// Records a heartbeat that has replayed everything before `reached`, while the log ends at
    /// `log_end`.
    fn update(
        &mut self,
        reached: MetadataOffset,
        log_end: MetadataOffset,
        problem: Option<&str>,
        now: MonotonicTime,
    ) {
        self.awaited = match self.awaited {
            _ if reached >= log_end => None,
            // The log can grow continuously, so measure how long one particular record has been
            // missing.
            Some((end, since)) if reached < end => Some((end, since)),
            _ => Some((log_end, now)),
        };
        self.problem = problem.map(|problem| {
            let end = problem.floor_char_boundary(PROBLEM_BYTES_MAX);
            problem[..end].to_owned()
        });
    }

    /// Returns a lower bound on how long the broker has been missing a committed record.
    fn lag_ms(&self, now: MonotonicTime) -> Option<u64> {
        self.awaited.map(|(_, since)| now.ms_since(since))
    }

    /// Returns the metadata problem that the broker reported, if any.
    fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }
}

#[cfg(test)]
mod table_test;
