//! Share groups (KIP-932): queues in which any number of workers lease and acknowledge single records.
//!
//! [`ShareGroups`] follows the contract of [`Coordinator`](crate::Coordinator), with one difference:
//! operations return no records. The owner collects them with [`ShareGroups::take_writes`] before it
//! replies, so that all operations of a round share one write for each partition.
//!
//! Leases and delivery counts are persisted like acknowledgements. Members are not: they only
//! receive assignments, and join again after a failover.
//!
//! Reading order: `messages`, `runs` (the unfinished records of a partition), `partition` (their
//! transitions), `outcomes`, `members`, `groups`, `storage`.

mod groups;
mod members;
mod messages;
mod outcomes;
mod partition;
mod runs;
mod storage;

#[cfg(test)]
mod fixture_test;
#[cfg(test)]
mod groups_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod partition_test;
#[cfg(test)]
mod storage_test;

pub use groups::ShareGroups;
pub use members::{ShareHeartbeat, ShareHeartbeatReply, ShareMember};
pub use messages::{
    AcknowledgeError, Acknowledgement, Acquire, DELAY_MS_MAX, DeadLetter, DeadLetterCause,
    Disposition, Holder, Lease, LogBounds, LogEpochs, Losses, OffsetRange, ShareGroupDescription,
    SharePartitionDescription, ShareTotals, UNFINISHED_RECORDS_MAX,
};
pub(crate) use outcomes::Outcomes;
pub(crate) use partition::Progress;
pub(crate) use runs::{RecordState, Run};
