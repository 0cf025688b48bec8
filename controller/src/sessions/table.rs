//! [`Sessions`]: the last heartbeat of each broker. Pure; the time is passed as an argument.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::PeerReachability;
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{
    BrokerEpoch, BrokerId, MetadataOffset, MonotonicTime, PartitionIndex, TopicId, TopicIdPartition,
};

use super::following::MetadataProgress;
use crate::decide::partitions::{Connectivity, FullReplicas};

/// The time for which a broker without a heartbeat since the term began, or since it registered,
/// blocks a new incarnation. A live broker sends several heartbeats in this time.
const INITIAL_HOLD_MS: u64 = 1_500;

/// Interval between probes of a broker that has sent no heartbeat and has no session connection.
const PROBE_AFTER_MS: u64 = 500;

#[derive(Debug, Clone)]
struct Session {
    last_contact: MonotonicTime,
    last_probe: Option<MonotonicTime>,
    /// What it reported last; `None` before its first heartbeat here.
    metadata_end: Option<MetadataOffset>,
    /// Its last session connection broke, and no heartbeat came since.
    has_lost_connection: bool,
    following: MetadataProgress,
    /// The actively written partitions that the broker leads, as last reported.
    written: Vec<TopicIdPartition>,
}

impl Session {
    fn fresh(now: MonotonicTime) -> Self {
        Self {
            last_contact: now,
            last_probe: None,
            metadata_end: None,
            has_lost_connection: false,
            following: MetadataProgress::default(),
            written: Vec::new(),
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
}

impl Sessions {
    /// No sessions; each will last `timeout_ms` after the last contact.
    #[must_use]
    pub(crate) fn new(timeout_ms: u64) -> Self {
        Self {
            timeout_ms,
            term: None,
            by_broker: BTreeMap::new(),
            elections_due: false,
            full_replicas: FullReplicas::default(),
            connectivity: Connectivity::default(),
        }
    }

    /// Begins a term: every registered broker gets a fresh session, and elections that the last
    /// active controller left undone are due. A term that has begun already is left alone.
    pub(crate) fn begin_term(&mut self, term: u64, image: &MetadataImage, now: MonotonicTime) {
        if self.term == Some(term) {
            return;
        }
        self.term = Some(term);
        self.elections_due = true;
        self.full_replicas.clear();
        self.connectivity = Connectivity::default();
        self.by_broker = image
            .brokers
            .iter()
            .map(|broker| (broker.broker_id, Session::fresh(now)))
            .collect();
    }

    /// A broker registered: nothing that it reported before counts any more.
    pub(crate) fn registered(&mut self, broker: BrokerId, now: MonotonicTime) {
        self.by_broker.insert(broker, Session::fresh(now));
        self.full_replicas.update(broker, &[]);
        self.reported_peers(broker, &PeerReachability::default());
    }

    /// A heartbeat came, however late.
    pub(crate) fn record_heartbeat(
        &mut self,
        broker: BrokerId,
        metadata_end: MetadataOffset,
        now: MonotonicTime,
    ) {
        let known = self.by_broker.remove(&broker);
        let session = Session {
            metadata_end: Some(metadata_end),
            following: known.map_or_else(MetadataProgress::default, |known| known.following),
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
            session.following.update(reached, log_end, problem, now);
        }
    }

    /// Stores the broker's replicas that are out of disk space.
    pub(crate) fn reported_without_space(
        &mut self,
        broker: BrokerId,
        partitions: &[TopicIdPartition],
    ) {
        self.full_replicas.update(broker, partitions);
    }

    /// Stores which other brokers the sender of a heartbeat can reach.
    pub(crate) fn reported_peers(&mut self, broker: BrokerId, peers: &PeerReachability) {
        self.connectivity.report(broker, peers);
    }

    /// Which brokers cannot reach each other, according to their last heartbeats in this term.
    #[must_use]
    pub(crate) fn connectivity(&self) -> Connectivity {
        self.connectivity.clone()
    }

    /// Stores the actively written partitions that the broker leads.
    pub(crate) fn reported_writes(
        &mut self,
        broker: BrokerId,
        written: &BTreeMap<TopicId, Vec<PartitionIndex>>,
    ) {
        let of_topic = |(topic_id, partitions): (&TopicId, &Vec<PartitionIndex>)| {
            let topic_id = *topic_id;
            let id = move |partition| TopicIdPartition {
                topic_id,
                partition,
            };
            partitions.clone().into_iter().map(id)
        };
        if let Some(session) = self.by_broker.get_mut(&broker) {
            let written = written.iter().flat_map(of_topic);
            session.written = written.take(WRITTEN_REPORTED_MAX).collect();
        }
    }

    /// Returns the actively written partitions that all brokers last reported.
    #[must_use]
    pub(crate) fn written(&self) -> Vec<TopicIdPartition> {
        let sessions = self.by_broker.values();
        sessions.flat_map(|it| it.written.iter().copied()).collect()
    }

    /// Returns the replicas that are out of disk space, as last reported in this term.
    #[must_use]
    pub(crate) fn full_replicas(&self) -> FullReplicas {
        self.full_replicas.clone()
    }

    /// Records that the broker's last session connection broke. This does not fence it, but a new
    /// incarnation may register immediately.
    pub(crate) fn lost_connection(&mut self, broker: BrokerId) {
        if let Some(session) = self.by_broker.get_mut(&broker) {
            session.has_lost_connection = true;
        }
    }

    /// Whether its last session connection broke, and no heartbeat came since.
    #[must_use]
    pub(crate) fn has_lost_connection(&self, broker: BrokerId) -> bool {
        let session = self.by_broker.get(&broker);
        session.is_some_and(|session| session.has_lost_connection)
    }

    /// Returns whether the broker's session blocks the registration of a new incarnation.
    #[must_use]
    pub(crate) fn is_held(&self, broker: BrokerId, now: MonotonicTime) -> bool {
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

    /// Returns the unfenced brokers that have neither a recent heartbeat nor a session connection,
    /// at most once per `PROBE_AFTER_MS` each.
    #[must_use]
    pub(crate) fn brokers_to_probe(
        &mut self,
        image: &MetadataImage,
        now: MonotonicTime,
        is_connected: impl Fn(BrokerId, BrokerEpoch) -> bool,
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        let mut found = Vec::new();
        for broker in image.brokers.iter().filter(|broker| !broker.fenced) {
            let Some(session) = self.by_broker.get_mut(&broker.broker_id) else {
                continue;
            };
            let since = session.last_probe.unwrap_or(session.last_contact);
            if now.ms_since(since) >= PROBE_AFTER_MS
                && !is_connected(broker.broker_id, broker.broker_epoch)
            {
                session.last_probe = Some(now);
                found.push((broker.broker_id, broker.broker_epoch));
            }
        }
        found
    }

    /// Elections are to be made, soon and by the session monitor: some did not fit into a decision.
    pub(crate) fn request_elections(&mut self) {
        self.elections_due = true;
    }

    /// Returns whether elections were requested.
    #[must_use]
    pub(crate) fn are_elections_due(&self) -> bool {
        self.elections_due
    }

    /// Takes the pending election request, if any. The caller must request them again if they fail.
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

    /// Returns the brokers whose session has expired.
    #[must_use]
    pub(crate) fn expired(&self, now: MonotonicTime) -> BTreeSet<BrokerId> {
        let brokers = self.by_broker.keys().copied();
        brokers.filter(|it| !self.is_valid(*it, now)).collect()
    }

    /// Of the brokers in service, the one that has been silent longest, if that is too long.
    #[must_use]
    pub(crate) fn overdue(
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

    /// The lowest end that any active broker reported; one that has not reported counts as 0.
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

    /// Milliseconds since the last contact of the broker in service that is silent longest.
    #[must_use]
    pub(crate) fn longest_silence_ms(
        &self,
        image: &MetadataImage,
        now: MonotonicTime,
    ) -> Option<u64> {
        let in_service = image.brokers.iter().filter(|broker| !broker.fenced);
        in_service
            .filter_map(|broker| self.by_broker.get(&broker.broker_id))
            .map(|session| now.ms_since(session.last_contact))
            .max()
    }

    /// What is known of the broker's heartbeats in this term.
    #[must_use]
    pub(crate) fn last_contact(&self, broker: BrokerId, now: MonotonicTime) -> Option<LastContact> {
        let session = self.by_broker.get(&broker)?;
        Some(LastContact {
            ms: now.ms_since(session.last_contact),
            metadata_end: session.metadata_end,
            metadata_lag_ms: session.following.lag_ms(now),
            metadata_problem: session.following.problem().map(str::to_owned),
        })
    }
}

/// The time and contents of a broker's last heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LastContact {
    /// Milliseconds since then.
    pub(crate) ms: u64,
    /// `None` before its first heartbeat.
    pub(crate) metadata_end: Option<MetadataOffset>,
    /// For how long at least it has lacked a committed record.
    pub(crate) metadata_lag_ms: Option<u64>,
    /// Why it does not follow the log.
    pub(crate) metadata_problem: Option<String>,
}

#[cfg(test)]
#[path = "table_test.rs"]
mod tests;
