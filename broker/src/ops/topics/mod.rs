//! Operations on topics and their partitions: look up, describe, create, grow and delete.

mod create;
mod delete;
mod describe;
mod lookup;
mod permissions;

pub(crate) use delete::TopicIdentifier;
pub(crate) use describe::{
    MetadataQuery, PageCursor, PageRequest, Replica, TopicPage, is_internal_topic,
};
pub(super) use lookup::check_writable;
