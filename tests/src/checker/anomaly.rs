//! [`Anomaly`]: a violated guarantee and its evidence.

use std::fmt;

use trimaran_types::{Offset, PartitionIndex};

use crate::history::ValueId;

/// A violation of a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// P-ACKED: an acknowledged value is not at its offset in the final read.
    Lost {
        /// The partition.
        partition: PartitionIndex,
        /// The acknowledged offset.
        offset: Offset,
        /// The acknowledged value.
        value: ValueId,
        /// The offset at which the value was found instead, if any.
        found_at: Option<Offset>,
    },
    /// P-ORDER: two different values were read or acknowledged at the same offset. `None` denotes a
    /// value that no producer sent.
    TwoValues {
        /// The partition.
        partition: PartitionIndex,
        /// The offset.
        offset: Offset,
        /// The first value.
        first: Option<ValueId>,
        /// The conflicting value.
        second: Option<ValueId>,
    },
    /// P-ORDER: a write that started after another was acknowledged received a lower offset.
    OutOfOrder {
        /// The partition.
        partition: PartitionIndex,
        /// The value and offset of the write that was acknowledged first.
        earlier: (ValueId, Offset),
        /// The value and offset of the write that started afterwards.
        later: (ValueId, Offset),
    },
    /// P-VISIBLE: a read response skips or repeats an offset.
    Skipped {
        /// The consumer's id.
        consumer: u32,
        /// The partition.
        partition: PartitionIndex,
        /// The expected offset.
        expected: Offset,
        /// The offset that was returned.
        found: Offset,
    },
    /// P-VISIBLE: a record that a consumer read is missing from the final read.
    Vanished {
        /// The consumer's id.
        consumer: u32,
        /// The partition.
        partition: PartitionIndex,
        /// The record's offset.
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
        /// The record's offset.
        offset: Offset,
        /// The value, if it has the format that the run's producers use.
        value: Option<ValueId>,
    },
    /// The log contains more copies of a value than there were attempts that may have written it.
    Duplicated {
        /// The partition.
        partition: PartitionIndex,
        /// The duplicated value.
        value: ValueId,
        /// The offsets of the copies.
        offsets: Vec<Offset>,
    },
    /// The partition has no complete final read, so it cannot be checked.
    Unproven {
        /// The partition.
        partition: PartitionIndex,
        /// The reason why the partition cannot be checked.
        reason: String,
    },
}

/// Formats a value that may not come from any producer in the run.
struct DisplayValue(Option<ValueId>);

impl fmt::Display for DisplayValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "value {value}"),
            None => f.write_str("a value that no producer sent"),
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
                format!("value {value} was acknowledged at {offset} but is at {actual_offset}")
            }
            Self::Lost {
                offset,
                value,
                found_at: None,
                ..
            } => {
                format!("value {value} was acknowledged at {offset} but is missing")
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
                "value {} was sent after {} was acknowledged at {}, but was written at {}",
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
                format!("consumer {consumer} read {offset}, which is missing from the final read")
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
                format!("value {value} is duplicated at offsets {offsets:?}")
            }
            Self::Unproven { reason, .. } => format!("cannot be checked: {reason}"),
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (invariant, partition) = (self.invariant(), self.partition());
        write!(f, "{invariant}partition {partition}: {}", self.evidence())
    }
}
