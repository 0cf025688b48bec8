//! [`Failures`]: the failures of the data plane that persist, for the broker's problem report.
//!
//! A component records each failed attempt and resolves the failure when an attempt succeeds. A failure is
//! reported only after it has persisted for [`REPORT_AFTER`], so a failover or a restart reports nothing.
//!
//! Bounds: one entry for each kind and each local replica or leader broker.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_types::{BrokerId, TopicIdPartition};

/// How long attempts must keep failing before the failure is reported. Failover takes less.
pub const REPORT_AFTER: Duration = Duration::from_secs(10);

/// A failure that is retried continuously counts as resolved when it has not recurred for this long.
const EXPIRE_AFTER: Duration = Duration::from_secs(15);

/// The kind of failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureKind {
    /// A leader has uncommitted records, and its high watermark does not advance.
    CommitStalled,
    /// Appends to a leader time out, and none with `acks=all` succeeds.
    AppendsTimingOut,
    /// The log cleaner fails on a log and retries.
    CompactionFailing,
    /// The log cleaner has given up on a log.
    CompactionAbandoned,
    /// A log is damaged and stays in service, because no other replica is in sync.
    LastReplicaDamaged,
    /// A follower cannot append what it fetches.
    FollowerStalled,
    /// Fetch requests to a leader broker fail.
    FetchFailing,
}

impl FailureKind {
    /// Whether a single occurrence is final, because nothing retries it.
    const fn is_final(self) -> bool {
        matches!(self, Self::CompactionAbandoned | Self::LastReplicaDamaged)
    }

    /// Whether the failure ends when it stops recurring. The cleaner's retry interval is a setting, so its
    /// failures last until a pass succeeds.
    const fn expires(self) -> bool {
        !self.is_final() && !matches!(self, Self::CompactionFailing)
    }
}

/// The replica or leader broker that a failure affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureSubject {
    /// This broker's replica of a partition.
    Replica(TopicIdPartition),
    /// Every partition that this broker replicates from a leader broker.
    Leader(BrokerId),
}

impl From<TopicIdPartition> for FailureSubject {
    fn from(partition: TopicIdPartition) -> Self {
        Self::Replica(partition)
    }
}

impl From<BrokerId> for FailureSubject {
    fn from(leader: BrokerId) -> Self {
        Self::Leader(leader)
    }
}

/// A failure that persists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The kind of failure.
    pub kind: FailureKind,
    /// The affected replica or leader broker.
    pub subject: FailureSubject,
    /// The error of the latest attempt.
    pub cause: String,
    /// The time since the first failed attempt.
    pub duration: Duration,
}

#[derive(Debug)]
struct Entry {
    cause: String,
    first: Instant,
    last: Instant,
}

impl Entry {
    fn has_expired(&self, kind: FailureKind, now: Instant) -> bool {
        kind.expires() && now.duration_since(self.last) > EXPIRE_AFTER
    }
}

/// The current failures of one broker's data plane.
#[derive(Debug, Default)]
pub struct Failures {
    entries: Mutex<BTreeMap<(FailureKind, FailureSubject), Entry>>,
    /// Lets [`Failures::resolve`] skip the lock on the paths of successful appends and fetches.
    has_entries: AtomicBool,
}

impl Failures {
    /// Records a failed attempt.
    pub fn record(
        &self,
        kind: FailureKind,
        subject: impl Into<FailureSubject>,
        cause: &dyn Display,
    ) {
        self.record_since(kind, subject.into(), cause, Instant::now());
    }

    /// Records an attempt that began at `started` and has failed now.
    pub(crate) fn record_since(
        &self,
        kind: FailureKind,
        subject: FailureSubject,
        cause: &dyn Display,
        started: Instant,
    ) {
        let (cause, last) = (cause.to_string(), Instant::now());
        let mut entries = self.entries.lock();
        let earlier = entries.get(&(kind, subject));
        let earlier = earlier.filter(|entry| !entry.has_expired(kind, last));
        let first = earlier.map_or(started, |entry| entry.first);
        entries.insert((kind, subject), Entry { cause, first, last });
        self.has_entries.store(true, Ordering::Relaxed);
    }

    /// Records a successful attempt, which ends the failure if there is one.
    pub fn resolve(&self, kind: FailureKind, subject: impl Into<FailureSubject>) {
        if self.has_entries.load(Ordering::Relaxed) {
            self.entries.lock().remove(&(kind, subject.into()));
        }
    }

    /// Returns whether the latest attempt failed, however recently the failure began.
    pub(crate) fn is_failing(&self, kind: FailureKind, subject: impl Into<FailureSubject>) -> bool {
        self.has_entries.load(Ordering::Relaxed)
            && self.entries.lock().contains_key(&(kind, subject.into()))
    }

    /// Returns the leaders from which fetches began to fail less than `window` ago.
    pub fn leaders_lost_within(&self, window: Duration) -> Vec<BrokerId> {
        let entries = self.entries.lock();
        let first_key = (
            FailureKind::FetchFailing,
            FailureSubject::Leader(BrokerId(0)),
        );
        let lost = entries
            .range(first_key..)
            .filter_map(|(key, entry)| match key {
                (FailureKind::FetchFailing, FailureSubject::Leader(leader))
                    if entry.first.elapsed() < window =>
                {
                    Some(*leader)
                }
                _ => None,
            });
        lost.collect()
    }

    /// Removes the failures that have expired, and those for which `applies` returns false.
    pub(crate) fn retain(&self, applies: impl Fn(FailureKind, FailureSubject) -> bool) {
        let now = Instant::now();
        let mut entries = self.entries.lock();
        entries.retain(|(kind, subject), entry| {
            !entry.has_expired(*kind, now) && applies(*kind, *subject)
        });
        self.has_entries
            .store(!entries.is_empty(), Ordering::Relaxed);
    }

    /// The failures that are final or have persisted for [`REPORT_AFTER`], ordered by kind and subject.
    pub fn current(&self) -> Vec<Failure> {
        let now = Instant::now();
        let entries = self.entries.lock();
        let reported = entries.iter().filter(|((kind, _), entry)| {
            let persists = entry.last.duration_since(entry.first) >= REPORT_AFTER;
            (kind.is_final() || persists) && !entry.has_expired(*kind, now)
        });
        reported
            .map(|((kind, subject), entry)| Failure {
                kind: *kind,
                subject: *subject,
                cause: entry.cause.clone(),
                duration: now.duration_since(entry.first),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const LEADER: BrokerId = BrokerId(2);

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_reported_once_it_persists_and_until_an_attempt_succeeds() {
        let failures = Failures::default();
        failures.record(FailureKind::FetchFailing, LEADER, &"first");
        advance(REPORT_AFTER).await;
        assert_eq!(failures.current(), [], "one attempt does not persist");
        failures.record(FailureKind::FetchFailing, LEADER, &"second");
        let expected = Failure {
            kind: FailureKind::FetchFailing,
            subject: FailureSubject::Leader(LEADER),
            cause: "second".to_owned(),
            duration: REPORT_AFTER,
        };
        assert_eq!(failures.current(), [expected]);
        failures.resolve(FailureKind::FetchFailing, LEADER);
        assert_eq!(failures.current(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn only_failures_that_are_retried_expire() {
        let failures = Failures::default();
        failures.record(FailureKind::CompactionAbandoned, LEADER, &"final");
        failures.record(FailureKind::FetchFailing, LEADER, &"first");
        advance(EXPIRE_AFTER * 2).await;
        // The earlier attempt has expired, so this one begins a new failure.
        failures.record(FailureKind::FetchFailing, LEADER, &"second");
        failures.retain(|_, _| true);
        let kinds: Vec<_> = failures.current().iter().map(|it| it.kind).collect();
        assert_eq!(kinds, [FailureKind::CompactionAbandoned]);
        failures.retain(|_, _| false);
        assert_eq!(failures.current(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn leader_counts_as_lost_from_its_first_failed_fetch() {
        let (failures, window) = (Failures::default(), Duration::from_secs(1));
        failures.record(FailureKind::FetchFailing, BrokerId(0), &"refused");
        assert_eq!(failures.leaders_lost_within(window), [BrokerId(0)]);
        tokio::time::advance(window).await;
        for leader in [0, 1, 2] {
            failures.record(FailureKind::FetchFailing, BrokerId(leader), &"refused");
        }
        failures.resolve(FailureKind::FetchFailing, BrokerId(1));
        assert_eq!(failures.leaders_lost_within(window), [BrokerId(2)]);
    }
}
