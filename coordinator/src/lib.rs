//! Consumer groups, committed offsets and transactions, as functions of events.
//!
//! A [`Coordinator`] holds the groups of one partition of `__consumer_offsets`. Its state is a
//! function of the records in that partition: a new leader replays them and goes on. It is pure: time,
//! topics and drawn ids come in as arguments, records to append and answers go out as values.
//!
//! What the owner of a [`Coordinator`] does:
//! 1. **Load.** [`Coordinator::new`], then [`Coordinator::replay`] for every record up to the high
//!    watermark at the election, then [`Coordinator::start`]. Nothing is asked before that.
//! 2. **Ask.** Each operation returns a [`Decision`]: records and a reply. The state has the records
//!    already, so the next operation need not wait for them.
//! 3. **Append.** The records of one decision go into one record batch, in the order of the decisions.
//! 4. **Answer.** A reply leaves once every record decided so far is committed; a reply without records
//!    waits for the earlier ones too, so nobody sees what a failure may take back.
//! 5. **Give up.** When an append is refused or its fate is unknown, the coordinator is dropped, its
//!    waiting replies fail, and the partition is loaded again, here or wherever it is led.
//! 6. **Keep time.** [`Coordinator::tick`] is called at [`Coordinator::next_deadline`] or later.
//! 7. **Tell of topics.** [`Coordinator::topics_changed`] is called with each change of them.
//!
//! [`Transactions`] are the same for one partition of `__transaction_state`.
//!
//! Reading order: `coordinator` (the operations), `consumer` (groups whose assignment is computed
//! here, KIP-848), `offsets`, `classic` (groups whose leader computes it), `transactions`, `records` (bytes).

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
mod ids;
mod instance;
mod member_epoch;
mod offset_commit;
mod offsets;
mod pattern;
mod pending_offsets;
mod records;
mod settings;
mod skipped_record;
mod subscription;
mod timers;
mod transactions;

#[cfg(test)]
mod test_clients;
#[cfg(test)]
mod test_world;

pub use assignor::AssignorName;
pub use classic::{
    ClassicAnswer, ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, Joined, Synced, WaiterId,
    Woken,
};
pub use client::Client;
pub use committed_offset::CommittedOffset;
pub use consumer::{Heartbeat, HeartbeatReply, Leave};
pub use context::Context;
pub use coordinator::Coordinator;
pub use decision::{Decision, EncodedRecord};
pub use description::{GroupDescription, GroupKind, GroupState, MemberDescription};
pub use error::GroupError;
pub use ids::{GroupId, InstanceId, InvalidId, MemberId, TransactionalId};
pub use member_epoch::MemberEpoch;
pub use offset_commit::{CommitOptions, Committer, OffsetCommit, OffsetToCommit, RefusedOffset};
pub use pattern::{InvalidPattern, Pattern};
pub use settings::CoordinatorSettings;
pub use skipped_record::SkippedRecord;
pub use subscription::{Subscription, TopicPattern};
pub use transactions::{
    EndTransaction, Ending, Initialize, ProducerIdentity, Protocol, Step, Transaction,
    TransactionError, TransactionSettings, TransactionState, Transactions,
};
