//! State machines for consumer, streams and share groups, committed offsets and transactions.
//!
//! A [`Coordinator`] holds the groups of one partition of `__consumer_offsets`. Its state is
//! derived from the records in that partition, so a new leader rebuilds it by replaying them. It
//! does no I/O: time, topic metadata and generated ids are arguments, and the records to append and
//! the replies are return values.
//!
//! The task that owns a [`Coordinator`] must:
//! 1. **Load.** Call [`Coordinator::new`], then [`Coordinator::replay`] for every record up to the
//!    high watermark at the election, then [`Coordinator::start`]. No request may run before that.
//! 2. **Run operations.** Each operation returns a [`Decision`] with records and a reply. The
//!    records are already applied to the state, so the next operation need not wait for them.
//! 3. **Append.** Write the records of each decision as one record batch, in decision order.
//! 4. **Reply.** Send a reply once all records decided so far are committed. A reply without
//!    records also waits, so that no client sees state that a failure could roll back.
//! 5. **Unload on failure.** If an append is rejected or its outcome is unknown, drop the
//!    coordinator and fail its pending replies. The partition's leader then loads it again.
//! 6. **Run timers.** Call [`Coordinator::tick`] at or after [`Coordinator::next_deadline`].
//! 7. **Report topic changes** with [`Coordinator::topics_changed`].
//!
//! [`Transactions`] follows the same contract for one partition of `__transaction_state`.
//! [`ShareGroups`] holds the queues of a partition of `__consumer_offsets`, and [`ConsumerProgress`]
//! the deliveries of one HTTP consumer.
//!
//! Reading order: `coordinator` (the operations), `consumer` (server-side assignment, KIP-848),
//! `reconcile`, `offsets`, `classic` (assignment by the group leader), `streams`, `share`,
//! `http_consumer`, `transactions`, `records` (encoding).

mod assignor;
mod classic;
mod client;
mod committed_offset;
mod consumer;
mod context;
mod coordinator;
mod decision;
mod description;
mod error;
mod groups;
mod http_consumer;
mod ids;
mod instance;
mod member_epoch;
mod offset_commit;
mod offsets;
mod pattern;
mod pending_offsets;
mod reconcile;
mod records;
mod settings;
mod share;
mod skipped_record;
mod streams;
mod subscription;
mod timers;
mod transactions;

#[cfg(test)]
mod test_clients;
#[cfg(test)]
mod test_world;

pub use assignor::AssignorName;
pub use classic::{
    ClassicJoin, ClassicLeave, ClassicResponse, ClassicSender, ClassicSync, Completion, Join, Sync,
    WaiterId,
};
pub use client::Client;
pub use committed_offset::CommittedOffset;
pub use consumer::{Heartbeat, HeartbeatReply, Leave};
pub use context::Context;
pub use coordinator::Coordinator;
pub use decision::{Decision, EncodedRecord};
pub use description::{GroupDescription, GroupKind, GroupState, MemberDescription};
pub use error::GroupError;
pub use http_consumer::{
    Checkpoint, CheckpointDue, CheckpointScope, ConsumerProgress, DeliveryId, DeliveryRanges,
    DeliveryVerdict, OffsetsByPartition, PollConflict, ReadAttempt, ReadError, ReadKind,
    UnknownDeliveries,
};
pub use ids::{GroupId, InstanceId, InvalidId, MemberId, TransactionalId};
pub use member_epoch::MemberEpoch;
pub use offset_commit::{CommitOptions, Committer, OffsetCommit, OffsetToCommit, RejectedOffset};
pub use pattern::{InvalidPattern, Pattern};
pub use settings::{CoordinatorSettings, MigrationPolicy};
pub use share::{
    AcknowledgeError, Acknowledgement, Acquire, DELAY_MS_MAX, DeadLetter, DeadLetterCause,
    Disposition, Holder, Lease, LogBounds, LogEpochs, Losses, OffsetRange, ShareGroupDescription,
    ShareGroups, ShareHeartbeat, ShareHeartbeatReply, ShareMember, SharePartitionDescription,
    ShareTotals, UNFINISHED_RECORDS_MAX,
};
pub use skipped_record::SkippedRecord;
pub use streams::{
    CopartitionGroup, Endpoint, EndpointPartitions, InternalTopic, StatusCode,
    StreamsGroupDescription, StreamsHeartbeat, StreamsHeartbeatReply, StreamsLeave, StreamsMember,
    StreamsMemberDescription, StreamsStatus, Subtopology, SubtopologyId, Task, TaskId, TaskOffsets,
    TaskPositions, TaskRole, Tasks, Topology,
};
pub use subscription::{Subscription, TopicPattern, VisibleTopics};
pub use transactions::{
    EndTransaction, Initialize, OutcomeKey, Outcomes, PendingMarkers, ProducerIdentity,
    StoredOutcome, Transaction, TransactionDecision, TransactionError, TransactionSettings,
    TransactionState, TransactionVersion, Transactions,
};
