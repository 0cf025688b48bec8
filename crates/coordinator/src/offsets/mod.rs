//! Validation, expiry and deletion of committed offsets.

mod commit;
mod delete;
mod expiry;
mod validate;

#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod transactional_test;
#[cfg(test)]
mod validation_test;

pub(crate) use commit::{commit, restore};
pub(crate) use delete::{
    delete_group, delete_group_metadata, delete_offsets, delete_topic_offsets,
    park_or_restore_offsets,
};
pub(crate) use expiry::expire;
pub(crate) use validate::{CommitKind, check_consumer_commit, check_epoch};
