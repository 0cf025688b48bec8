//! Operations on topics and their partitions: look up, describe, create, grow and delete.

mod lookup;

pub(crate) use lookup::{ResolvedTopic, check_writable};
