//! Coordinators: what this broker keeps in the internal topics of which it leads partitions.
//!
//! Consumer groups live in `__consumer_offsets`, transactional ids in `__transaction_state`. Who coordinates
//! one of them is whoever leads its partition; the state is a function of that partition's log alone. One task
//! owns each, whatever it keeps.
//!
//! Reading order: `state` (what a coordinator is to be), `coordinators` (who coordinates what), `owner` (the
//! task), `partition_log`.

mod coordinators;
mod error;
mod handle;
mod internal_topic;
mod loading;
mod owner;
mod partition_log;
mod replica_growth;
mod state;

pub use coordinators::{Coordinator, Coordinators};
pub use error::CoordinationError;
pub use handle::Handle;
pub use internal_topic::{InternalTopicConfig, partition_of_key};
pub use loading::Loading;
pub use partition_log::{LogRecord, Written};
pub use replica_growth::ReplicaGrowth;
pub use state::{CoordinatedState, Place};

use crate::groups::OFFSETS_TOPIC;
use crate::transactions::TRANSACTIONS_TOPIC;

/// What coordinators keep in the topic of this name; nothing in the others.
pub fn kept_in(topic: &str) -> Option<&'static str> {
    match topic {
        OFFSETS_TOPIC => Some("consumer groups"),
        TRANSACTIONS_TOPIC => Some("transactions"),
        _ => None,
    }
}
