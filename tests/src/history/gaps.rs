//! [`longest_gap`]: how long a producer went without an acknowledgement.

use std::time::Duration;

use trimaran_types::PartitionIndex;

use super::Attempt;

/// The interval between two consecutive acknowledgements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The time of the earlier acknowledgement.
    pub from: Duration,
    /// The time of the later acknowledgement.
    pub to: Duration,
}

impl Gap {
    /// Returns the duration of the gap.
    pub const fn length(&self) -> Duration {
        self.to.saturating_sub(self.from)
    }
}

/// Returns the longest interval between consecutive acknowledgements in `partition`, or across all
/// partitions if none is given. Returns `None` if there are fewer than two acknowledgements.
pub fn longest_gap(attempts: &[Attempt], partition: Option<PartitionIndex>) -> Option<Gap> {
    let mut times: Vec<Duration> = attempts
        .iter()
        .filter(|attempt| attempt.acked_offset().is_some())
        .filter(|attempt| partition.is_none_or(|target| attempt.partition == target))
        .map(|attempt| attempt.completed)
        .collect();
    times.sort_unstable();
    let pairs = times.windows(2).map(|pair| Gap {
        from: pair[0],
        to: pair[1],
    });
    pairs.max_by_key(Gap::length)
}

#[cfg(test)]
mod tests {
    use trimaran_types::Offset;

    use super::*;
    use crate::history::{AttemptOutcome, ValueId};

    fn acked(partition: u32, completed_ms: u64) -> Attempt {
        Attempt {
            value: ValueId {
                producer: 0,
                sequence: completed_ms,
            },
            partition: PartitionIndex(partition),
            invoked: Duration::ZERO,
            completed: Duration::from_millis(completed_ms),
            outcome: AttemptOutcome::Acked(Offset(0)),
            ..Attempt::default()
        }
    }

    #[test]
    fn longest_gap_ignores_rejected_attempts() {
        let mut rejected = acked(0, 50);
        rejected.outcome = AttemptOutcome::Rejected(String::new());
        let attempts = [
            acked(0, 0),
            acked(1, 10),
            rejected,
            acked(0, 100),
            acked(1, 105),
        ];
        let gap = |partition| longest_gap(&attempts, partition).map(|gap| gap.length().as_millis());
        assert_eq!(gap(None), Some(90));
        assert_eq!(gap(Some(PartitionIndex(0))), Some(100));
        assert_eq!(gap(Some(PartitionIndex(7))), None);
    }
}
