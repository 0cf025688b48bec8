//! `/consumers/{group}/…`: consumer instances that share topics as a group.

mod create;
#[cfg(test)]
mod forwarding_test;
mod offsets;
mod records;
mod request;
mod subscription;

pub(crate) use create::{create, delete};
pub(crate) use offsets::{commit, committed, seek, seek_to_beginning, seek_to_end};
pub(crate) use records::{records, records_of_topic};
pub(crate) use subscription::{assign, assignments, subscribe, subscription, unsubscribe};
