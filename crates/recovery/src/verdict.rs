//! [`judge`]: whether a restore accepts a checkpoint, and otherwise which one it accepts.

use trimaran_types::{Timestamp, TopicId};

use crate::checkpoint::Inconsistency;

/// A checkpoint in the backup's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Point {
    /// The time by which a restore selects it.
    pub at: Timestamp,
    /// It has everything that was committed before this time.
    pub complete_at: Timestamp,
    /// The parts that missed its cut.
    pub inconsistencies: Vec<Inconsistency>,
}

/// What a restore of some topics can get.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Why a restore rejects the selected checkpoint.
    pub objection: Option<String>,
    /// The newest checkpoint up to the selected one that is consistent for these topics.
    pub consistent: Option<Point>,
}

impl Verdict {
    /// Returns how many milliseconds of changes a restore of the consistent checkpoint would lose.
    pub fn age_ms(&self, now: Timestamp) -> Option<u64> {
        let complete_at = self.consistent.as_ref()?.complete_at;
        Some(now.0.saturating_sub(complete_at.0).max(0).unsigned_abs())
    }
}

/// Judges the first of the `points`, which go back in time, for the topics that are `is_selected`.
pub fn judge(
    points: impl IntoIterator<Item = Point>,
    is_selected: impl Fn(TopicId) -> bool,
) -> Verdict {
    let mut verdict = Verdict::default();
    for point in points {
        let mut inconsistencies = point.inconsistencies.iter();
        let Some(first) = inconsistencies.find(|it| it.topic.is_none_or(&is_selected)) else {
            verdict.consistent = Some(point);
            break;
        };
        verdict.objection.get_or_insert_with(|| first.cause.clone());
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic;

    #[test]
    fn stuck_topic_spoils_only_the_restores_that_include_it() {
        // Each checkpoint has the topics that missed it, where 0 stands for all. The newest is at time 30.
        let table: [(&[&[u128]], _, _); 8] = [
            (&[], None, None),
            (&[&[], &[0]], None, Some(30)),
            (&[&[2], &[]], None, Some(30)),
            (&[&[2, 1], &[]], Some("30: 1"), Some(20)),
            (&[&[0], &[2]], Some("30: 0"), Some(20)),
            (&[&[1], &[0], &[]], Some("30: 1"), Some(10)),
            (&[&[1], &[], &[]], Some("30: 1"), Some(20)),
            (&[&[1], &[1]], Some("30: 1"), None),
        ];
        for (history, objection, consistent_at) in table {
            let points = history.iter().zip([30, 20, 10]).map(|(missed, at)| {
                let inconsistencies = missed.iter().map(|&number| Inconsistency {
                    topic: (number > 0).then(|| topic(number)),
                    cause: format!("{at}: {number}"),
                });
                Point {
                    at: Timestamp(at),
                    complete_at: Timestamp(at + 5),
                    inconsistencies: inconsistencies.collect(),
                }
            });
            let verdict = judge(points, |id| id == topic(1));
            assert_eq!(verdict.objection.as_deref(), objection, "{history:?}");
            assert_eq!(verdict.consistent.as_ref().map(|it| it.at.0), consistent_at);
            let ages = [100, 0].map(|now| verdict.age_ms(Timestamp(now)));
            let expected = consistent_at.map(|at| (95 - at).unsigned_abs());
            assert_eq!(ages, [expected, consistent_at.map(|_| 0)]);
        }
    }
}
