//! Operations on topics and their partitions: look up, describe, create, grow and delete. The
//! brokers that host the partitions are listed here too.

mod brokers;
mod create;
mod delete;
mod describe;
mod lookup;

pub(crate) use delete::TopicIdentifier;
pub(crate) use describe::{
    MetadataQuery, PageCursor, PageRequest, Replica, TopicPage, TopicSelector, is_internal_topic,
};
pub(crate) use lookup::check_writable;
