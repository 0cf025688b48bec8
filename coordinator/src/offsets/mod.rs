//! Committed offsets: who may set them, and how long they are kept.

mod commit;
mod expiry;
mod forget;
mod validate;

#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod transactional_test;
#[cfg(test)]
mod validation_test;

pub(crate) use commit::commit;
pub(crate) use expiry::expire;
pub(crate) use forget::{delete_group, delete_offsets, forget_membership, topic_removed};
pub(crate) use validate::{CommitKind, check_consumer_commit, check_epoch};
