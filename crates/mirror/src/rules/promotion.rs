//! [`PromotionAttempt`]: the state machine that decides when mirrored topics may become writable (P-MIRROR).
//!
//! It waits until the source is quiet and all its records are here, has everything else copied, and then observes
//! both clusters once more. A record that arrived in between would make the copied offsets and schemas outdated.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_types::Offset;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a source with open transactions may change, as their markers arrive, before it counts as written to.
const MARKER_CHANGES_MAX: u32 = 5;

/// What is known about a partition before its promotion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PromotionFacts {
    /// The source's high watermark, read last.
    pub source_end: Option<Offset>,
    /// The source's last stable offset.
    pub source_stable: Option<Offset>,
    /// The source's high watermark as the fetcher saw it, after it had confirmed the last batch.
    pub confirmed_end: Option<Offset>,
    /// The local high watermark.
    pub committed_end: Option<Offset>,
    /// Whether a salvage has lost records of the copy.
    pub has_hole: bool,
}

impl PromotionFacts {
    /// Returns why the partition cannot be promoted yet (P-MIRROR).
    pub fn obstacle(self) -> Option<String> {
        let (Some(end), Some(stable)) = (self.source_end, self.source_stable) else {
            return Some("the source does not report its end".to_owned());
        };
        match self.committed_end {
            _ if stable < end => Some(format!(
                "the source has an open transaction at offset {stable}"
            )),
            None => Some("its leader in this cluster does not respond".to_owned()),
            _ if self.has_hole => {
                Some("a salvage has lost records here, which have not been copied again".to_owned())
            }
            Some(copied) if copied != end => Some(format!(
                "the copy ends at offset {copied}, and the source at {end}"
            )),
            _ if self.confirmed_end != Some(end) => {
                Some("the copy has not been compared with the source yet".to_owned())
            }
            _ => None,
        }
    }
}

/// What the caller must do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Deny writing to the source's topics.
    Fence,
    /// Wait, and then read this cluster's offsets and the source's, in that order.
    Observe(Duration),
    /// Copy and compare everything but the records.
    Complete,
    /// Make the topics writable.
    Commit,
    /// Remove the fence, if there is one, and report this cause.
    Reject(String),
}

/// The result of an [`Action`].
#[derive(Debug, Clone)]
pub enum Event {
    /// `Fence` or `Complete` has succeeded.
    Done,
    /// The facts about every partition, by name.
    Observed(BTreeMap<String, PromotionFacts>),
    /// The action has failed for a cause that may end by itself.
    Delayed(String),
    /// The action has failed for a cause that needs an operator.
    Failed(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Fencing,
    Waiting,
    Completing,
    Confirming,
    Ended,
}

/// A promotion that has not changed any topic yet. Its times are durations since its start.
#[derive(Debug)]
pub struct PromotionAttempt {
    stage: Stage,
    is_fenced: bool,
    quiet: Duration,
    deadline: Duration,
    /// The earliest start of the current observation.
    observed_from: Duration,
    source_ends: BTreeMap<String, Offset>,
    changed_at: Duration,
    /// The partition that grew last, and the number of observations in which any grew.
    writes: Option<(String, u32)>,
    has_seen_transactions: bool,
}

impl PromotionAttempt {
    /// Starts an attempt in which the source must stay unchanged for `quiet`, and obstacles may last for `timeout`.
    pub fn start(is_fenced: bool, quiet: Duration, timeout: Duration) -> (Self, Action) {
        let mut attempt = Self {
            stage: Stage::Fencing,
            is_fenced,
            quiet,
            deadline: quiet + timeout,
            observed_from: Duration::ZERO,
            source_ends: BTreeMap::new(),
            changed_at: Duration::ZERO,
            writes: None,
            has_seen_transactions: false,
        };
        let action = if is_fenced {
            Action::Fence
        } else {
            attempt.observe(Stage::Waiting, Duration::ZERO, Duration::ZERO)
        };
        (attempt, action)
    }

    /// Handles the result of the previous action.
    ///
    /// # Panics
    /// Panics if the attempt has ended, or the event is not a result of that action.
    pub fn on_event(&mut self, event: Event, now: Duration) -> Action {
        assert_ne!(self.stage, Stage::Ended, "the promotion has ended");
        match (self.stage, event) {
            (_, Event::Failed(cause)) | (Stage::Fencing, Event::Delayed(cause)) => {
                self.end(Action::Reject(cause))
            }
            (_, Event::Delayed(cause)) => self.retry(&cause, now),
            (Stage::Fencing, Event::Done) => self.observe(Stage::Waiting, Duration::ZERO, now),
            (Stage::Completing, Event::Done) => {
                self.observe(Stage::Confirming, Duration::ZERO, now)
            }
            (Stage::Waiting | Stage::Confirming, Event::Observed(partitions)) => {
                self.on_observation(&partitions, now)
            }
            (stage, event) => panic!("{event:?} is not a result of the stage {stage:?}"),
        }
    }

    fn on_observation(
        &mut self,
        partitions: &BTreeMap<String, PromotionFacts>,
        now: Duration,
    ) -> Action {
        let has_changed = self.track_source(partitions);
        if has_changed {
            self.changed_at = now;
        }
        let is_quiet = !has_changed && self.observed_from >= self.changed_at + self.quiet;
        if let Some((name, count)) = self.writes.as_ref().filter(|_| !is_quiet) {
            let cause =
                format!("the source's partition {name} is still written to; stop its producers");
            let is_tolerated =
                self.is_fenced || (self.has_seen_transactions && *count <= MARKER_CHANGES_MAX);
            return if is_tolerated {
                self.retry(&cause, now)
            } else {
                self.end(Action::Reject(cause))
            };
        }
        let obstacle = partitions
            .iter()
            .find_map(|(name, facts)| Some(format!("in {name}, {}", facts.obstacle()?)));
        match (obstacle, self.stage) {
            (Some(cause), _) => self.retry(&cause, now),
            _ if !is_quiet => self.observe(Stage::Waiting, POLL_INTERVAL, now),
            (None, Stage::Confirming) => self.end(Action::Commit),
            (None, _) => {
                self.stage = Stage::Completing;
                Action::Complete
            }
        }
    }

    /// Returns whether an end of the source is new, or has moved.
    fn track_source(&mut self, partitions: &BTreeMap<String, PromotionFacts>) -> bool {
        let count = self.writes.as_ref().map_or(0, |(_, count)| *count) + 1;
        let mut has_changed = false;
        for (name, facts) in partitions {
            let Some(end) = facts.source_end else {
                continue;
            };
            self.has_seen_transactions |= facts.source_stable.is_some_and(|stable| stable < end);
            let previous = self.source_ends.insert(name.clone(), end);
            has_changed |= previous != Some(end);
            if previous.is_some_and(|previous| previous != end) {
                self.writes = Some((name.clone(), count));
            }
        }
        has_changed
    }

    fn retry(&mut self, cause: &str, now: Duration) -> Action {
        if now >= self.deadline {
            return self.end(Action::Reject(format!("nothing was promoted: {cause}")));
        }
        self.observe(Stage::Waiting, POLL_INTERVAL, now)
    }

    fn observe(&mut self, stage: Stage, delay: Duration, now: Duration) -> Action {
        self.stage = stage;
        self.observed_from = now + delay;
        Action::Observe(delay)
    }

    const fn end(&mut self, action: Action) -> Action {
        self.stage = Stage::Ended;
        action
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Action = Action::Observe(POLL_INTERVAL);
    const CONFIRM: Action = Action::Observe(Duration::ZERO);

    fn seen(stable: i64, end: i64) -> Event {
        let end = Some(Offset(end));
        let facts = PromotionFacts {
            source_end: end,
            source_stable: Some(Offset(stable)),
            confirmed_end: end,
            committed_end: end,
            has_hole: false,
        };
        Event::Observed([("t-0".to_owned(), facts)].into())
    }

    /// Delivers one event in each second.
    fn run(is_fenced: bool, events: &[Event]) -> Vec<Action> {
        let (mut attempt, _) =
            PromotionAttempt::start(is_fenced, Duration::from_secs(1), Duration::from_secs(9));
        events
            .iter()
            .zip(0..)
            .map(|(event, second)| attempt.on_event(event.clone(), Duration::from_secs(second)))
            .collect()
    }

    #[test]
    fn a_record_after_the_final_copy_makes_the_promotion_repeat_it() {
        let quiet_at = |end| [seen(end, end), seen(end, end), seen(end, end), Event::Done];
        let events = [
            &[Event::Done][..],
            &quiet_at(5),
            &quiet_at(6),
            &[seen(6, 6)],
        ]
        .concat();
        let round = [WAIT, WAIT, Action::Complete, CONFIRM];
        assert_eq!(
            run(true, &events),
            [&[CONFIRM][..], &round, &round, &[Action::Commit]].concat()
        );
    }

    #[test]
    fn only_markers_may_arrive_in_a_source_without_a_fence() {
        assert!(matches!(
            run(false, &[seen(5, 5), seen(6, 6)])[1],
            Action::Reject(_)
        ));
        assert_eq!(run(false, &[seen(4, 5), seen(6, 6)]), [WAIT, WAIT]);
    }

    #[test]
    fn a_failed_final_copy_is_repeated_and_a_lasting_obstacle_rejects() {
        let events = [
            seen(5, 5),
            seen(5, 5),
            seen(5, 5),
            Event::Delayed("busy".to_owned()),
            seen(5, 5),
        ];
        assert_eq!(
            run(false, &events)[2..],
            [Action::Complete, WAIT, Action::Complete]
        );
        let cause = "nothing was promoted: in t-0, the source has an open transaction at offset 4";
        assert_eq!(
            run(false, &vec![seen(4, 5); 11])[9..],
            [WAIT, Action::Reject(cause.to_owned())]
        );
    }

    #[test]
    fn a_promotion_needs_every_record_committed_and_confirmed() {
        let at = |offset| Some(Offset(offset));
        let ready = PromotionFacts {
            source_end: at(9),
            source_stable: at(9),
            confirmed_end: at(9),
            committed_end: at(9),
            has_hole: false,
        };
        assert_eq!(ready.obstacle(), None);
        assert!(
            PromotionFacts {
                has_hole: true,
                ..ready
            }
            .obstacle()
            .is_some()
        );
        for other in [None, at(8)] {
            for facts in [
                PromotionFacts {
                    source_end: other,
                    ..ready
                },
                PromotionFacts {
                    source_stable: other,
                    ..ready
                },
                PromotionFacts {
                    confirmed_end: other,
                    ..ready
                },
                PromotionFacts {
                    committed_end: other,
                    ..ready
                },
            ] {
                assert!(facts.obstacle().is_some(), "{facts:?}");
            }
        }
    }
}
