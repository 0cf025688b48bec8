//! Keeps slow and silent followers from delaying the partition (ADR 0050).
//!
//! The leader times one offset at a time, the *sample*. The *peers* are the quickest ISR members that
//! could continue alone. A follower is *late* if it reaches the sample long after them, so none is late
//! while all are slow. The broker judges its followers by the samples of all partitions. The leader
//! itself only finds *stragglers*: followers that do not reach a sample at all.
//!
//! A straggler or a bypassed follower leaves the ISR by an ordinary proposal, so the rule for the high
//! watermark is unchanged.

use std::collections::BTreeMap;

use trimaran_types::{BrokerId, MonotonicTime, Offset, Probation};

use super::progress::FollowerProgress;
use super::{Action, Leader};
use crate::Bypass;

/// A replica is late after `LATE_FACTOR` times its peers' time, but not before `LATE_MS_MIN`.
const LATE_MS_MIN: u64 = 200;
const LATE_FACTOR: u64 = 8;
/// At saturation, all queued appends wait at the slowest replica, however small its disadvantage. It
/// therefore also gets the time to work through that queue at this rate, which is 20 MB/s.
const QUEUE_BYTES_PER_MS: u64 = 20_000;
/// How long a follower must stay late for one sample.
const STUCK_MS: u64 = 3_000;
/// How long a late follower must also have sent nothing to count as silent.
const SILENT_MS: u64 = 600;
/// A follower that has not fetched in this epoch may be the previous leader, whose lease ends within
/// this time (ADR 0015).
const LEASE_END_MS: u64 = 2_000;

/// The finding that a replica delays its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Straggler {
    /// The follower.
    pub replica: BrokerId,
    /// Whether its broker has sent nothing at all.
    pub is_silent: bool,
    /// When the finding expires, unless it is repeated.
    pub until: MonotonicTime,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    end: Offset,
    began: MonotonicTime,
    queue_ms: u64,
    /// When the other replicas become late. It is known once the peers have reached `end`.
    late_at: Option<MonotonicTime>,
}

impl Sample {
    fn set_peers_time(&mut self, peers_ms: u64) {
        self.late_at = Some(
            self.began
                .plus_ms(LATE_MS_MIN.max(LATE_FACTOR * peers_ms) + self.queue_ms),
        );
    }
}

/// A follower that is late for one sample. Its entries end when it becomes a straggler, which bounds their number.
#[derive(Debug, Clone, Copy)]
struct Suspect {
    replica: BrokerId,
    end: Offset,
    late_at: MonotonicTime,
    last_contact: MonotonicTime,
    /// Whether it had fetched when it became late. Otherwise it may still have been creating its log.
    had_fetched: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Pace {
    sample: Option<Sample>,
    /// When the log last grew, unless a sample has covered that append.
    unsampled_append: Option<MonotonicTime>,
    /// The peers' time for the last sample that was taken before they reached it.
    peers_ms: u64,
    suspects: Vec<Suspect>,
    exclusions: BTreeMap<BrokerId, Probation>,
    epoch_began: MonotonicTime,
}

impl Pace {
    pub(super) fn new(epoch_began: MonotonicTime) -> Self {
        Self {
            epoch_began,
            ..Self::default()
        }
    }

    pub(super) const fn on_append(&mut self, now: MonotonicTime) {
        self.unsampled_append = Some(now);
    }

    /// Clears the record of a replica whose broker has changed its state.
    pub(super) fn forget(&mut self, replica: BrokerId) {
        self.suspects.retain(|suspect| suspect.replica != replica);
        self.exclusions.remove(&replica);
    }

    /// Starts or extends an exclusion, and returns its end.
    fn exclude(&mut self, now: MonotonicTime, replica: BrokerId) -> MonotonicTime {
        self.suspects.retain(|suspect| suspect.replica != replica);
        self.exclusions.entry(replica).or_default().renew(now)
    }
}

impl Leader {
    /// Times the appends that wait for the ISR, unless a sample is running. `queued_bytes` is the size of all
    /// unacknowledged appends of this broker. Without these calls, no replica becomes a straggler.
    pub fn sample_pace(&mut self, queued_bytes: u64) {
        let end = self.positions.log_end;
        if self.pace.sample.is_none()
            && self.waiter_count() > 0
            && self.committed.replicas.len() > self.peers_min()
            && let Some(began) = self.pace.unsampled_append.take()
        {
            let mut sample = Sample {
                end,
                began,
                queue_ms: queued_bytes / QUEUE_BYTES_PER_MS,
                late_at: None,
            };
            if self.have_peers_reached(end) {
                sample.set_peers_time(self.pace.peers_ms);
            }
            self.pace.sample = Some(sample);
        }
    }

    fn have_peers_reached(&self, offset: Offset) -> bool {
        self.committed
            .isr
            .iter()
            .filter(|id| self.has_reached(**id, offset))
            .count()
            >= self.peers_min()
    }

    /// Tells the leader when each follower last sent a request for any partition. The owner calls this before `tick`.
    pub fn update_contacts(&mut self, last_contact: impl Fn(BrokerId) -> MonotonicTime) {
        for suspect in &mut self.pace.suspects {
            suspect.last_contact = last_contact(suspect.replica);
        }
    }

    /// Restarts the running measurements, because this broker has stalled and may not have read all acknowledgements.
    pub fn discard_pace(&mut self, now: MonotonicTime) {
        self.pace.on_append(now);
        self.pace.sample = None;
        self.pace.suspects.clear();
    }

    /// The number of ISR members that must remain. The leader alone is no measure, because it needs no network.
    fn peers_min(&self) -> usize {
        self.settings
            .min_isr
            .max(self.committed.replicas.len() / 2 + 1)
            .max(2)
    }

    fn has_reached(&self, replica: BrokerId, offset: Offset) -> bool {
        let durability = self.settings.durability;
        if replica == self.local_id {
            return durability.effective_end(self.positions.flushed_end, self.positions.log_end)
                >= offset;
        }
        self.followers
            .get(&replica)
            .and_then(|it| it.effective_end(durability))
            >= Some(offset)
    }

    fn bypass_of(&self, replica: BrokerId) -> Option<Bypass> {
        self.peers.get(&replica)?.bypass
    }

    /// Returns how much a follower with a verdict would delay appends, on the scale of [`Bypass::Disk`].
    fn severity(&self, now: MonotonicTime, replica: BrokerId) -> Option<u32> {
        const OF_SLOW_BROKER: u32 = 1;
        const OF_STRAGGLER: u32 = 2;
        let of_bypass = self.bypass_of(replica).map(|bypass| match bypass {
            Bypass::Disk { severity } => severity,
            Bypass::Broker => OF_SLOW_BROKER,
        });
        let exclusion = self.pace.exclusions.get(&replica);
        let is_straggler = exclusion.is_some_and(|period| period.is_running(now));
        let severity = of_bypass.max(is_straggler.then_some(OF_STRAGGLER));
        severity.filter(|_| replica != self.local_id)
    }

    /// Returns the followers that delay the high watermark, or would if they were not excluded. One with
    /// a bypassed disk is omitted, because its times say nothing about the rest of its broker.
    fn timed_followers(&self, now: MonotonicTime) -> impl Iterator<Item = BrokerId> {
        self.followers.iter().filter_map(move |(id, follower)| {
            let matters = self.is_in_maximal_isr(*id)
                || self.severity(now, *id).is_some()
                || self.is_joining_isr(now, *id, follower);
            (matters && !matches!(self.bypass_of(*id), Some(Bypass::Disk { .. }))).then_some(*id)
        })
    }

    /// Returns whether a follower must stay out of the ISR. If the partition needs a follower with a verdict,
    /// it uses the least affected one. Among equals, the ISR stays as it is.
    pub(super) fn is_excluded(&self, now: MonotonicTime, replica: BrokerId) -> bool {
        let severity = self.severity(now, replica);
        let isr = &self.committed.isr;
        let preferred = isr.iter().filter(|member| {
            let of_member = self.severity(now, **member);
            of_member < severity || (of_member == severity && !isr.contains(&replica))
        });
        severity.is_some() && preferred.count() >= self.peers_min()
    }

    /// Returns from when an excluded follower may be removed, which is once no other member can hold a lease.
    pub(super) fn earliest_removal(&self) -> MonotonicTime {
        if self.all_isr_members_have_fetched() {
            return self.pace.epoch_began;
        }
        self.pace.epoch_began.plus_ms(LEASE_END_MS)
    }

    /// Compares the followers' positions with the samples.
    pub(super) fn observe_pace(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        let mut suspects = std::mem::take(&mut self.pace.suspects);
        let arrived =
            suspects.extract_if(.., |suspect| self.has_reached(suspect.replica, suspect.end));
        for suspect in arrived.filter(|suspect| suspect.had_fetched) {
            actions.push(Action::RecordPace {
                follower: suspect.replica,
                is_late: true,
            });
        }
        self.pace.suspects = suspects;
        let Some(mut sample) = self.pace.sample.take() else {
            return;
        };
        if sample.late_at.is_none() && self.have_peers_reached(sample.end) {
            self.pace.peers_ms = now.ms_since(sample.began);
            sample.set_peers_time(self.pace.peers_ms);
        }
        let is_complete = self
            .timed_followers(now)
            .all(|id| self.has_reached(id, sample.end));
        if is_complete {
            self.end_sample(now, sample.end, actions);
        } else {
            self.pace.sample = Some(sample);
        }
    }

    /// Records the followers that have reached `end` as timely, and makes the others suspects.
    fn end_sample(&mut self, now: MonotonicTime, end: Offset, actions: &mut Vec<Action>) {
        let mut suspects = Vec::new();
        for replica in self.timed_followers(now) {
            if self.has_reached(replica, end) {
                actions.push(Action::RecordPace {
                    follower: replica,
                    is_late: false,
                });
                continue;
            }
            let earlier = self.pace.suspects.iter();
            suspects.extend(
                earlier
                    .filter(|suspect| suspect.replica == replica)
                    .copied(),
            );
            suspects.push(Suspect {
                replica,
                end,
                late_at: now,
                last_contact: now,
                had_fetched: self.has_fetched(replica),
            });
        }
        self.pace.suspects = suspects;
    }

    /// Ends a sample whose time is up, and reports the followers that have become stragglers.
    pub(super) fn judge_pace(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        let is_overdue = |sample: &mut Sample| sample.late_at.is_some_and(|at| at <= now);
        if let Some(sample) = self.pace.sample.take_if(is_overdue) {
            self.end_sample(now, sample.end, actions);
        }
        while let Some(suspect) = self.first_straggler(now) {
            let replica = suspect.replica;
            actions.push(Action::ReportStraggler(Straggler {
                replica,
                is_silent: self.silent_at(&suspect) <= now,
                until: self.pace.exclude(now, replica),
            }));
        }
    }

    fn first_straggler(&self, now: MonotonicTime) -> Option<Suspect> {
        let mut suspects = self.pace.suspects.iter().copied();
        suspects.find(|suspect| self.verdict_at(suspect).is_some_and(|at| at <= now))
    }

    fn has_fetched(&self, replica: BrokerId) -> bool {
        self.followers
            .get(&replica)
            .is_some_and(FollowerProgress::has_fetched)
    }

    fn silent_at(&self, suspect: &Suspect) -> MonotonicTime {
        let limit_ms = if self.has_fetched(suspect.replica) {
            SILENT_MS
        } else {
            LEASE_END_MS
        };
        suspect.late_at.max(suspect.last_contact).plus_ms(limit_ms)
    }

    /// Returns when a suspect becomes a straggler if nothing changes. None does while the peers are waiting too.
    fn verdict_at(&self, suspect: &Suspect) -> Option<MonotonicTime> {
        if self
            .pace
            .sample
            .is_some_and(|sample| sample.late_at.is_none())
        {
            return None;
        }
        Some(
            self.silent_at(suspect)
                .min(suspect.late_at.plus_ms(STUCK_MS)),
        )
    }

    pub(super) fn pace_deadline(&self) -> Option<MonotonicTime> {
        let verdicts = self
            .pace
            .suspects
            .iter()
            .filter_map(|it| self.verdict_at(it));
        verdicts
            .chain(self.pace.sample.and_then(|it| it.late_at))
            .min()
    }
}
