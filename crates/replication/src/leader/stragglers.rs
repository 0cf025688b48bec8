//! Finds replicas that are far slower than their peers, or silent (ADR 0050).
//!
//! The leader times one offset at a time, the *sample*. The *peers* are the quickest ISR members that
//! could continue alone. A replica is *late* if it reaches the sample long after them, so none is late
//! while all are slow. It becomes a *straggler* if it is late repeatedly, or stays behind one sample.
//!
//! A straggling follower leaves the ISR by an ordinary proposal, so the rule for the high watermark
//! is unchanged. A straggling leader only reports itself, and the controllers replace it.

use trimaran_types::{BrokerId, MonotonicTime, Offset};

use super::{Action, Leader};

/// A replica is late after `LATE_FACTOR` times its peers' time, but not before `LATE_MS_MIN`.
const LATE_MS_MIN: u64 = 200;
const LATE_FACTOR: u64 = 8;
/// At saturation, all queued appends wait at the slowest replica, however small its disadvantage. It
/// therefore also gets the time to work through that queue at this rate, which is 20 MB/s.
const QUEUE_BYTES_PER_MS: u64 = 20_000;
/// How long a replica must stay late.
const SLOW_MS: u64 = 3_000;
const SLOW_SAMPLES_MIN: u32 = 5;
/// How long a late follower must also have sent nothing to count as silent.
const SILENT_MS: u64 = 600;
/// A follower that has not fetched in this epoch may be the previous leader, whose lease ends within
/// this time (ADR 0015).
const LEASE_END_MS: u64 = 2_000;
/// How long a straggler stays out of the ISR after its last verdict. The time doubles with each return
/// that fails.
const EXCLUSION_MS_MIN: u64 = 5_000;
const EXCLUSION_MS_MAX: u64 = 80_000;
const FORGET_AFTER_MS: u64 = 600_000;

/// The finding that a replica delays its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Straggler {
    /// The replica, which may be the leader.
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

/// A replica that was late for the latest samples.
#[derive(Debug, Clone)]
struct Suspect {
    replica: BrokerId,
    since: MonotonicTime,
    samples: u32,
    /// The oldest of those samples that it has not reached, and when it became late for that.
    behind: Option<(Offset, MonotonicTime)>,
    last_contact: MonotonicTime,
}

#[derive(Debug, Clone)]
struct Exclusion {
    replica: BrokerId,
    until: MonotonicTime,
    length_ms: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Pace {
    sample: Option<Sample>,
    /// When the log last grew, unless a sample has covered that append.
    unsampled_append: Option<MonotonicTime>,
    /// The peers' time for the last sample that was taken before they reached it.
    peers_ms: u64,
    suspects: Vec<Suspect>,
    exclusions: Vec<Exclusion>,
}

impl Pace {
    pub(super) const fn on_append(&mut self, now: MonotonicTime) {
        self.unsampled_append = Some(now);
    }

    /// Clears the record of a replica whose broker has left service or restarted.
    pub(super) fn forget(&mut self, replica: BrokerId) {
        self.suspects.retain(|it| it.replica != replica);
        self.exclusions.retain(|it| it.replica != replica);
    }

    fn excludes(&self, now: MonotonicTime, replica: BrokerId) -> bool {
        self.exclusions
            .iter()
            .any(|it| it.replica == replica && now < it.until)
    }

    /// Starts or extends an exclusion, and returns its end.
    fn exclude(&mut self, now: MonotonicTime, replica: BrokerId) -> MonotonicTime {
        let length_ms = match self.exclusions.iter().find(|it| it.replica == replica) {
            Some(last) if now < last.until => last.length_ms,
            Some(last) if now < last.until.plus_ms(FORGET_AFTER_MS) => {
                EXCLUSION_MS_MAX.min(2 * last.length_ms)
            }
            _ => EXCLUSION_MS_MIN,
        };
        let until = now.plus_ms(length_ms);
        self.forget(replica);
        self.exclusions.push(Exclusion {
            replica,
            until,
            length_ms,
        });
        until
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

    /// Returns the replicas below `offset` that delay the high watermark, or would if they were not excluded.
    fn timed_replicas_below(
        &self,
        now: MonotonicTime,
        offset: Offset,
    ) -> impl Iterator<Item = BrokerId> {
        self.committed.replicas.iter().copied().filter(move |id| {
            !self.has_reached(*id, offset)
                && (self.is_in_maximal_isr(*id)
                    || self.pace.excludes(now, *id)
                    || self
                        .followers
                        .get(id)
                        .is_some_and(|it| self.is_joining_isr(now, *id, it)))
        })
    }

    /// Returns whether a follower must stay out of the ISR. It may return early if the partition needs it.
    pub(super) fn is_excluded(&self, now: MonotonicTime, replica: BrokerId) -> bool {
        let remaining = self
            .committed
            .isr
            .iter()
            .filter(|id| **id == self.local_id || !self.pace.excludes(now, **id));
        replica != self.local_id
            && self.pace.excludes(now, replica)
            && remaining.count() >= self.peers_min()
    }

    /// Compares the replicas' positions with the sample.
    pub(super) fn observe_pace(&mut self, now: MonotonicTime) {
        let mut suspects = std::mem::take(&mut self.pace.suspects);
        for suspect in &mut suspects {
            suspect
                .behind
                .take_if(|(end, _)| self.has_reached(suspect.replica, *end));
        }
        if let Some(mut sample) = self.pace.sample {
            suspects.retain(|it| !self.has_reached(it.replica, sample.end));
            if sample.late_at.is_none() && self.have_peers_reached(sample.end) {
                self.pace.peers_ms = now.ms_since(sample.began);
                sample.set_peers_time(self.pace.peers_ms);
            }
            let is_running = self.timed_replicas_below(now, sample.end).next().is_some();
            self.pace.sample = is_running.then_some(sample);
        }
        self.pace.suspects = suspects;
    }

    /// Ends a sample whose time is up, and reports the replicas that have become stragglers.
    pub(super) fn judge_pace(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        if let Some(sample) = self
            .pace
            .sample
            .take_if(|it| it.late_at.is_some_and(|at| at <= now))
        {
            let earlier = std::mem::take(&mut self.pace.suspects);
            self.pace.suspects = self
                .timed_replicas_below(now, sample.end)
                .map(|replica| {
                    let new = Suspect {
                        replica,
                        since: now,
                        samples: 0,
                        behind: None,
                        last_contact: now,
                    };
                    let mut suspect = earlier
                        .iter()
                        .find(|it| it.replica == replica)
                        .cloned()
                        .unwrap_or(new);
                    suspect.samples += 1;
                    suspect.behind.get_or_insert((sample.end, now));
                    suspect
                })
                .collect();
        }
        for suspect in self.pace.suspects.clone() {
            if self.verdict_at(&suspect).is_some_and(|at| at <= now) {
                let replica = suspect.replica;
                actions.push(Action::ReportStraggler(Straggler {
                    replica,
                    is_silent: self.silent_at(&suspect).is_some_and(|at| at <= now),
                    until: self.pace.exclude(now, replica),
                }));
            }
        }
    }

    fn silent_at(&self, suspect: &Suspect) -> Option<MonotonicTime> {
        let (_, late_at) = suspect.behind?;
        let limit_ms = if self.followers.get(&suspect.replica)?.has_fetched() {
            SILENT_MS
        } else {
            LEASE_END_MS
        };
        Some(late_at.max(suspect.last_contact).plus_ms(limit_ms))
    }

    /// Returns when a suspect becomes a straggler if nothing changes. None does while the peers are waiting too.
    fn verdict_at(&self, suspect: &Suspect) -> Option<MonotonicTime> {
        if self.pace.sample.is_some_and(|it| it.late_at.is_none()) {
            return None;
        }
        let (_, late_at) = suspect.behind?;
        let since = if suspect.samples >= SLOW_SAMPLES_MIN {
            suspect.since
        } else {
            late_at
        };
        self.silent_at(suspect)
            .into_iter()
            .chain([since.plus_ms(SLOW_MS)])
            .min()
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
