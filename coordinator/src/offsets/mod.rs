//! Validation, expiry and deletion of committed offsets.

mod commit;
mod expiry;
mod delete;
mod validate;

#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod transactional_test;
#[cfg(test)]
mod validation_test;

pub(crate) use commit::commit;
pub(crate) use expiry::expire;
pub(crate) use delete::{delete_group, delete_offsets, delete_group_metadata, delete_topic_offsets};
pub(crate) use validate::{CommitKind, check_consumer_commit, check_epoch};
