//! [`Sessions`]: when each broker was heard of last. Pure; time comes in as an argument.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::PeerReachability;
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{
    BrokerEpoch, BrokerId, MetadataOffset, MonotonicTime, PartitionIndex, TopicId, TopicIdPartition,
};

use super::following::Following;
use crate::decide::partitions::{Connectivity, LackingSpace};

/// A broker that has not been heard since the term began, or since it registered, keeps its place
/// against another run of it for no longer: who lives sends several heartbeats in this time.
const HELD_UNHEARD_MS: u64 = 1_500;

/// A broker that says nothing for so long, and has no connection that would break, is probed; and
/// again after as long.
const PROBE_AFTER_MS: u64 = 500;

#[derive(Debug, Clone)]
struct Session {
    last_contact: MonotonicTime,
    last_probe: Option<MonotonicTime>,
    /// What it reported last; `None` before its first heartbeat here.
    metadata_end: Option<MetadataOffset>,
    /// Its last session connection broke, and no heartbeat came since.
    has_lost_connection: bool,
    following: Following,
    /// Partitions that it leads and that clients write to, as it said last.
    written: Vec<TopicIdPartition>,
}

impl Session {
    fn fresh(now: MonotonicTime) -> Self {
        Self {
            last_contact: now,
            last_probe: None,
            metadata_end: None,
            has_lost_connection: false,
            following: Following::default(),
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
    /// Partitions may be without a leader although somebody could lead them.
    elections_due: bool,
    lacking_space: LackingSpace,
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
            lacking_space: LackingSpace::default(),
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
        self.lacking_space.forget_all();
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
        self.lacking_space.said(broker, &[]);
        self.reported_peers(broker, &PeerReachability::default());
    }

    /// A heartbeat came, however late.
    pub(crate) fn heard(
        &mut self,
        broker: BrokerId,
        metadata_end: MetadataOffset,
        now: MonotonicTime,
    ) {
        let known = self.by_broker.remove(&broker);
        let session = Session {
            metadata_end: Some(metadata_end),
            following: known.map_or_else(Following::default, |known| known.following),
            ..Session::fresh(now)
        };
        self.by_broker.insert(broker, session);
    }

    /// What the heartbeat just heard means for how the broker follows the log, which ends at `log_end`.
    pub(crate) fn follows(
        &mut self,
        broker: BrokerId,
        log_end: MetadataOffset,
        problem: Option<&str>,
        now: MonotonicTime,
    ) {
        if let Some(session) = self.by_broker.get_mut(&broker) {
            let reached = session.metadata_end.unwrap_or(MetadataOffset::ZERO);
            session.following.note(reached, log_end, problem, now);
        }
    }

    /// A heartbeat said of which replicas the broker has no free space for.
    pub(crate) fn reported_without_space(
        &mut self,
        broker: BrokerId,
        partitions: &[TopicIdPartition],
    ) {
        self.lacking_space.said(broker, partitions);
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

    /// A heartbeat said which of the partitions that the broker leads are written to.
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

    /// The partitions that clients write to, as all brokers said last.
    #[must_use]
    pub(crate) fn written(&self) -> Vec<TopicIdPartition> {
        let sessions = self.by_broker.values();
        sessions.flat_map(|it| it.written.iter().copied()).collect()
    }

    /// Which replicas lack free space, as their brokers last said in this term.
    #[must_use]
    pub(crate) fn lacking_space(&self) -> LackingSpace {
        self.lacking_space.clone()
    }

    /// The broker's last session connection broke. It is not out of service for that, but another
    /// run may take its place at once: a process that is restarted need not wait for its own past.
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

    /// Whether the broker was heard of within the timeout and nothing speaks against it since: no
    /// other run may take its place.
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
            None => self.timeout_ms.min(HELD_UNHEARD_MS),
        };
        now.ms_since(session.last_contact) < timeout
    }

    /// The brokers in service that may be gone without anybody having seen it: silent, and without a
    /// connection by `is_connected`. Each is told again only after a while.
    #[must_use]
    pub(crate) fn absent(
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

    /// Whether elections were asked for.
    #[must_use]
    pub(crate) fn are_elections_due(&self) -> bool {
        self.elections_due
    }

    /// Takes on the elections that were asked for, if any. Whoever takes them gives them back when they failed.
    #[must_use]
    pub(crate) fn take_requested_elections(&mut self) -> bool {
        std::mem::take(&mut self.elections_due)
    }

    /// Whether the broker was heard of within the timeout.
    #[must_use]
    pub(crate) fn is_valid(&self, broker: BrokerId, now: MonotonicTime) -> bool {
        self.by_broker
            .get(&broker)
            .is_some_and(|session| now.ms_since(session.last_contact) < self.timeout_ms)
    }

    /// The brokers that were not heard of within the timeout.
    #[must_use]
    pub(crate) fn silent(&self, now: MonotonicTime) -> BTreeSet<BrokerId> {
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

    /// Gives everybody a fresh session: this process itself was silent, they may not have been.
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

/// When a broker was heard of last, and what it reported then.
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
