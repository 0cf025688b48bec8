//! Chooses the metadata from which a recovery continues, when controllers have run with older copies of their disks.
//!
//! There are then two histories: the lost one, and the continuation that the restored controllers have written. They
//! use the same indexes and terms, but every change of the continuation is later than all changes of the lost history.
//! A recovery keeps the lost history, because clients have relied on it for longer.

use trimaran_metadata::{ImagePosition, MetadataImage};
use trimaran_types::Timestamp;

/// The index and time of each change in a controller's log.
#[derive(Debug, Clone, Default)]
pub(super) struct Changes {
    /// The last index that the snapshot covers. No change up to it is listed.
    pub(super) snapshot_index: u64,
    pub(super) times: Vec<(u64, Timestamp)>,
}

/// What is known about the history of one node.
#[derive(Debug, Clone)]
pub(super) struct Timeline {
    position: ImagePosition,
    changes: Changes,
}

impl Timeline {
    /// Describes an image, and the log that has led to it. A broker has no log.
    pub(super) fn new(image: &MetadataImage, changes: Option<Changes>) -> Self {
        let position = image.position;
        let changes = changes.unwrap_or(Changes {
            snapshot_index: position.index,
            times: Vec::new(),
        });
        Self { position, changes }
    }

    /// Returns the index and time of the last change, if they are known.
    fn last_change(&self) -> Option<(u64, Timestamp)> {
        let time = self.position.entry_time.filter(|it| *it != Timestamp(0));
        let of_image = time.map(|time| (self.position.index, time));
        self.changes.times.last().copied().or(of_image)
    }

    fn time(&self) -> Option<Timestamp> {
        self.last_change().map(|(_, time)| time)
    }

    /// Returns the time of a change that this node has made after it lost the last change of `other`.
    fn continued_without(&self, other: &Self) -> Option<Timestamp> {
        let (index, time) = other.last_change()?;
        let mut in_log = self.changes.times.iter().filter(|(at, _)| *at >= index);
        let replacement = in_log
            .next()
            .filter(|_| self.changes.snapshot_index < index);
        let is_shorter =
            self.position.index <= index || self.position.next_offset < other.position.next_offset;
        let later = replacement.map(|(_, time)| *time);
        later
            .or(self.time().filter(|_| is_shorter))
            .filter(|it| *it > time)
    }
}

/// Returns for each of the committed `copies` whether it is known to belong to a continuation after the loss of another.
pub(super) fn find_continuations(copies: &[Timeline]) -> Vec<bool> {
    let pairs = copies
        .iter()
        .flat_map(|copy| copies.iter().map(move |other| (copy, other)));
    let start = pairs
        .filter_map(|(copy, other)| copy.continued_without(other))
        .min();
    let is_since = |copy: &Timeline| {
        copy.time()
            .zip(start)
            .is_some_and(|(time, start)| time >= start)
    };
    copies.iter().map(is_since).collect()
}

/// A copy with entries that the recovering controller's log lacks.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) timeline: Timeline,
    /// Whether it is known not to extend that log.
    pub(super) has_diverged: bool,
}

/// The result of [`choose`]. The numbers are indexes of candidates.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Choice {
    /// The copy to continue from, unless the controller's own log is best.
    pub(super) best: Option<usize>,
    /// Whether that copy lacks changes of the log.
    pub(super) has_diverged: bool,
    /// The copies that belong to a continuation after the loss of the controller's own committed changes.
    pub(super) ignored: Vec<usize>,
}

/// Chooses among `candidates` for a controller with the log `own`, of which `committed` is known to be committed.
pub(super) fn choose(own: &Timeline, committed: &Timeline, candidates: &[Candidate]) -> Choice {
    let continuations = candidates.iter();
    let continued_at = continuations
        .filter_map(|it| it.timeline.continued_without(committed))
        .min();
    let is_since = |copy: &Candidate, start: Option<Timestamp>| {
        let times = copy.timeline.time().zip(start);
        times.map(|(time, start)| time >= start)
    };
    let (ignored, kept): (Vec<_>, Vec<_>) = candidates.iter().enumerate().partition(|(_, it)| {
        is_since(it, continued_at).unwrap_or(continued_at.is_some() && it.has_diverged)
    });
    let has_no_more =
        |copy: &Candidate| copy.timeline.position.next_offset <= own.position.next_offset;
    let predates_own = |copy: &Candidate| is_since(copy, own.time()) == Some(false);
    let is_own_continuation = kept.iter().any(|(_, it)| {
        predates_own(it) || it.timeline.position.next_offset < own.position.next_offset
    });
    let extends_continuation = |copy: &Candidate| {
        is_own_continuation
            && !copy.has_diverged
            && is_since(copy, own.time()).unwrap_or_else(|| has_no_more(copy))
    };
    let best = kept.into_iter().max_by_key(|(_, it)| {
        let position = it.timeline.position;
        (
            !extends_continuation(it),
            position.next_offset,
            position.term,
            position.index,
        )
    });
    Choice {
        best: best.map(|(index, _)| index),
        has_diverged: best.is_some_and(|(_, it)| it.has_diverged || predates_own(it)),
        ignored: ignored.into_iter().map(|(index, _)| index).collect(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::MetadataOffset;

    use super::*;

    /// Returns a log whose entries have these times. An entry with the time 0 is blank.
    fn log(times: &[i64]) -> Timeline {
        let changes = (1..).zip(times.iter().map(|it| Timestamp(*it)));
        let changes: Vec<_> = changes.filter(|(_, time)| time.0 != 0).collect();
        Timeline {
            position: ImagePosition {
                index: times.len() as u64,
                term: 1,
                next_offset: MetadataOffset(changes.len().try_into().unwrap()),
                entry_time: times.last().map(|it| Timestamp(*it)),
            },
            changes: Changes {
                snapshot_index: 0,
                times: changes,
            },
        }
    }

    fn image(times: &[i64]) -> Timeline {
        let image = MetadataImage {
            position: log(times).position,
            ..MetadataImage::default()
        };
        Timeline::new(&image, None)
    }

    fn best(own: &[i64], committed: usize, copies: Vec<Timeline>) -> Option<usize> {
        let candidate = |timeline: Timeline| Candidate {
            has_diverged: timeline.position.index <= own.len() as u64,
            timeline,
        };
        let candidates: Vec<_> = copies.into_iter().map(candidate).collect();
        choose(&log(own), &log(&own[..committed]), &candidates).best
    }

    #[test]
    fn newest_copy_of_the_lost_history_wins() {
        for own in [&[1, 0, 50][..], &[1, 0, 0], &[1, 0, 50, 51]] {
            for newest in [&[1, 2, 3, 4, 5, 6][..], &[1, 2, 3, 4, 5, 0]] {
                let copies = vec![image(&[1, 2]), image(newest), image(&[1, 2, 3])];
                assert_eq!(best(own, own.len(), copies), Some(1), "{own:?} {newest:?}");
            }
        }
    }

    #[test]
    fn lost_history_wins_over_a_longer_continuation() {
        for continuation in [&[1, 0, 50, 51, 52][..], &[1, 0, 50, 0]] {
            let copies = vec![image(&[1, 2]), image(continuation), log(continuation)];
            assert_eq!(best(&[1, 0, 50], 3, copies), Some(0), "{continuation:?}");
        }
    }

    #[test]
    fn controller_with_the_lost_history_keeps_it() {
        let (own, long) = ([1, 2, 3, 4], [1, 0, 50, 51, 52, 53]);
        assert_eq!(best(&own, 4, vec![image(&[1, 0, 50])]), None);
        assert_eq!(best(&own, 4, vec![image(&long), log(&long)]), None);
        assert_eq!(
            best(&own, 4, vec![log(&long), image(&[1, 2, 3, 4, 5])]),
            Some(1)
        );
    }

    #[test]
    fn later_image_with_fewer_changes_is_a_continuation() {
        let copies = [
            &[1, 0, 50][..],
            &[1, 2, 3, 4],
            &[1],
            &[1, 0, 50, 51, 52, 53],
        ]
        .map(image);
        assert_eq!(find_continuations(&copies), [true, false, false, true]);
        assert_eq!(find_continuations(&copies[1..3]), [false, false]);
    }

    #[test]
    fn committed_changes_of_others_win_over_an_uncommitted_tail() {
        assert_eq!(best(&[1, 2, 3, 4], 1, vec![log(&[1, 0, 50])]), Some(0));
        assert_eq!(
            best(&[1, 2], 2, vec![image(&[1, 2, 3]), log(&[1, 2, 3, 4])]),
            Some(1)
        );
    }
}
