//! [`Anomaly`]: a violated guarantee and its evidence.

use std::fmt;

use trimaran_types::{Offset, PartitionIndex};

use crate::history::ValueId;

/// A violation of a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// P-ACKED: the acknowledged value is not at its offset in the end.
    Lost {
        /// Where it should be.
        partition: PartitionIndex,
        /// The offset acknowledged.
        offset: Offset,
        /// What was acknowledged.
        value: ValueId,
        /// The offset where it is instead, if anywhere.
        found_at: Option<Offset>,
    },
    /// P-ORDER: two values were seen or acknowledged at one offset. `None` is a value of no producer.
    TwoValues {
        /// The partition.
        partition: PartitionIndex,
        /// The offset.
        offset: Offset,
        /// One of them.
        first: Option<ValueId>,
        /// The other one.
        second: Option<ValueId>,
    },
    /// P-ORDER: a write that began after another was acknowledged got a lower offset.
    OutOfOrder {
        /// The partition.
        partition: PartitionIndex,
        /// Acknowledged first, and where.
        earlier: (ValueId, Offset),
        /// Begun after that, and where it went.
        later: (ValueId, Offset),
    },
    /// P-VISIBLE: a read response skips or repeats an offset.
    Skipped {
        /// The consumer's id.
        consumer: u32,
        /// The partition.
        partition: PartitionIndex,
        /// The offset that should have come.
        expected: Offset,
        /// The one that came.
        found: Offset,
    },
    /// P-VISIBLE: a record that was read is gone in the end.
    Vanished {
        /// The consumer's id.
        consumer: u32,
        /// The partition.
        partition: PartitionIndex,
        /// Its offset.
        offset: Offset,
    },
    /// P-VISIBLE: a position reached by reading was later rejected as out of range.
    PositionRejected {
        /// The consumer's id.
        consumer: u32,
        /// The partition.
        partition: PartitionIndex,
        /// The position.
        position: Offset,
        /// The error message.
        message: String,
    },
    /// The log contains a value that no producer sent, or that the cluster rejected on every
    /// attempt.
    NeverWritten {
        /// The partition.
        partition: PartitionIndex,
        /// Its offset.
        offset: Offset,
        /// The value, if it is one of a run's.
        value: Option<ValueId>,
    },
    /// A value is there more often than it was sent in requests that may have been carried out.
    Duplicated {
        /// The partition.
        partition: PartitionIndex,
        /// What is there twice.
        value: ValueId,
        /// The offsets of the copies.
        offsets: Vec<Offset>,
    },
    /// The partition has no complete final read, so it cannot be checked.
    Unproven {
        /// The partition.
        partition: PartitionIndex,
        /// What is missing.
        why: String,
    },
}

/// Formats a value that may not come from any producer in the run.
struct DisplayValue(Option<ValueId>);

impl fmt::Display for DisplayValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "value {value}"),
            None => f.write_str("a value of no producer"),
        }
    }
}

impl Anomaly {
    /// Returns the violated invariant's name as a message prefix, if it has one.
    const fn invariant(&self) -> &'static str {
        match self {
            Self::Lost { .. } => "P-ACKED: ",
            Self::TwoValues { .. } | Self::OutOfOrder { .. } => "P-ORDER: ",
            Self::Skipped { .. } | Self::Vanished { .. } | Self::PositionRejected { .. } => {
                "P-VISIBLE: "
            }
            Self::NeverWritten { .. } | Self::Duplicated { .. } | Self::Unproven { .. } => "",
        }
    }

    const fn partition(&self) -> PartitionIndex {
        match self {
            Self::Lost { partition, .. }
            | Self::TwoValues { partition, .. }
            | Self::OutOfOrder { partition, .. }
            | Self::Skipped { partition, .. }
            | Self::Vanished { partition, .. }
            | Self::PositionRejected { partition, .. }
            | Self::NeverWritten { partition, .. }
            | Self::Duplicated { partition, .. }
            | Self::Unproven { partition, .. } => *partition,
        }
    }

    fn evidence(&self) -> String {
        match self {
            Self::Lost {
                offset,
                value,
                found_at: Some(actual_offset),
                ..
            } => {
                format!("value {value} was acknowledged at {offset} and is at {actual_offset}")
            }
            Self::Lost {
                offset,
                value,
                found_at: None,
                ..
            } => {
                format!("value {value} was acknowledged at {offset} and is gone")
            }
            Self::TwoValues {
                offset,
                first,
                second,
                ..
            } => {
                format!(
                    "{offset} held {} and {}",
                    DisplayValue(*first),
                    DisplayValue(*second)
                )
            }
            Self::OutOfOrder { earlier, later, .. } => format!(
                "value {} began after {} was acknowledged at {} and went to {}",
                later.0, earlier.0, earlier.1, later.1
            ),
            Self::Skipped {
                consumer,
                expected,
                found,
                ..
            } => {
                format!("consumer {consumer} expected {expected} and got {found}")
            }
            Self::Vanished {
                consumer, offset, ..
            } => {
                format!("consumer {consumer} read {offset}, which is gone")
            }
            Self::PositionRejected {
                consumer,
                position,
                message,
                ..
            } => {
                format!("consumer {consumer} was at {position}, which was rejected: {message}")
            }
            Self::NeverWritten { offset, value, .. } => {
                format!(
                    "{offset} holds {}, which was never accepted",
                    DisplayValue(*value)
                )
            }
            Self::Duplicated { value, offsets, .. } => {
                let offsets: Vec<i64> = offsets.iter().map(|offset| offset.0).collect();
                format!("value {value} is at {offsets:?}")
            }
            Self::Unproven { why, .. } => format!("nothing is proven: {why}"),
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (invariant, partition) = (self.invariant(), self.partition());
        write!(f, "{invariant}partition {partition}: {}", self.evidence())
    }
}
