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
mod internal_topic;
mod loading;
mod owner;
mod partition_log;
mod replica_growth;
mod state;

pub use coordinators::{CoordinatorLocation, Coordinators};
pub use error::CoordinationError;
pub use handle::{Handle, Request};
pub use internal_topic::{InternalTopicConfig, partition_of_key};
pub use loading::LoadingGauge;
pub use partition_log::{LogRecord, PendingWrite};
pub use replica_growth::ReplicaGrowth;
pub use state::{CoordinatedState, ShardContext};

use crate::coordinators::groups::OFFSETS_TOPIC;
use crate::coordinators::transactions::TRANSACTIONS_TOPIC;

/// Returns what an internal topic stores, for use in messages, or `None` for any other topic.
pub fn internal_topic_kind(topic: &str) -> Option<&'static str> {
    match topic {
        OFFSETS_TOPIC => Some("consumer groups"),
        TRANSACTIONS_TOPIC => Some("transactions"),
        _ => None,
    }
}
