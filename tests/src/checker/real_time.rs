//! P-ORDER in real time: a write that starts after another was acknowledged must get a higher
//! offset.
//!
//! Only acknowledged writes are compared, because a write with an unknown outcome may be appended
//! late. A retried value counts from its first attempt, because the final response may refer to
//! that attempt's record.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::Anomaly;
use crate::history::{Attempt, AttemptOutcome, History, ValueId};

struct Acked {
    invoked: Duration,
    completed: Duration,
    offset: Offset,
    value: ValueId,
}

pub(super) fn out_of_order(history: &History) -> Vec<Anomaly> {
    let mut by_partition: BTreeMap<PartitionIndex, Vec<Acked>> = BTreeMap::new();
    let mut first_invoked: BTreeMap<ValueId, Duration> = BTreeMap::new();
    let maybe_written = |it: &&Attempt| !matches!(it.outcome, AttemptOutcome::Rejected(_));
    for attempt in history.attempts.iter().filter(maybe_written) {
        let first = first_invoked
            .entry(attempt.value)
            .or_insert(attempt.invoked);
        *first = attempt.invoked.min(*first);
    }
    for attempt in &history.attempts {
        if let Some(acked) = acked(attempt, &first_invoked) {
            by_partition
                .entry(attempt.partition)
                .or_default()
                .push(acked);
        }
    }
    by_partition
        .into_iter()
        .flat_map(|(partition, acked)| sweep(partition, &acked))
        .collect()
}

fn acked(attempt: &Attempt, first_invoked: &BTreeMap<ValueId, Duration>) -> Option<Acked> {
    Some(Acked {
        invoked: *first_invoked.get(&attempt.value)?,
        completed: attempt.completed,
        offset: attempt.acked_offset()?,
        value: attempt.value,
    })
}

/// Scans the writes in order of start time, and compares each with the highest offset acknowledged
/// before it started.
fn sweep(partition: PartitionIndex, acked: &[Acked]) -> Vec<Anomaly> {
    let mut by_start: Vec<&Acked> = acked.iter().collect();
    by_start.sort_by_key(|it| it.invoked);
    let mut by_end: Vec<&Acked> = acked.iter().collect();
    by_end.sort_by_key(|it| it.completed);
    let mut ended = by_end.into_iter().peekable();
    let mut highest: Option<&Acked> = None;
    let mut anomalies = Vec::new();
    for write in by_start {
        while let Some(earlier) = ended.next_if(|it| it.completed < write.invoked) {
            if highest.is_none_or(|current| current.offset < earlier.offset) {
                highest = Some(earlier);
            }
        }
        if let Some(earlier) = highest
            && earlier.offset >= write.offset
        {
            anomalies.push(Anomaly::OutOfOrder {
                partition,
                earlier: (earlier.value, earlier.offset),
                later: (write.value, write.offset),
            });
        }
    }
    anomalies
}
