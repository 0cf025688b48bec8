//! The runtime shared by the group and transaction coordinators.
//!
//! Groups are stored in `__consumer_offsets` and transactional ids in `__transaction_state`. The
//! leader of a partition of these topics is the coordinator for its keys, and derives its state
//! solely from that partition's log. One task owns the state of each partition.
//!
//! Reading order: `state` (the trait that a coordinator implements), `coordinators` (locating and
//! starting coordinators), `owner` (the task), `partition_log`.

mod coordinators;
mod error;
mod handle;
mod held_jobs;
mod internal_topic;
mod owner;
mod partition_log;
mod replica_growth;
mod state;

pub use coordinators::{CoordinatorLocation, Coordinators};
pub use error::CoordinationError;
pub use handle::{Handle, Obstacle, Request};
pub use internal_topic::{
    InternalTopicConfig, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, batch_bytes_max, internal_topic_kind,
    partition_of_key,
};
pub use owner::LoadingGauge;
pub use partition_log::{LogRecord, PendingWrite};
pub use replica_growth::ReplicaGrowth;
pub use state::{CoordinatedState, ShardContext};
