//! `/consumers/{group}/…`: consumer instances that share topics as a group.

mod create;
#[cfg(test)]
mod forwarding_test;
mod offsets;
mod records;
mod request;
mod subscription;

pub(in crate::rest) use create::{create, delete, encode_path_segment};
pub(in crate::rest) use offsets::{commit, committed, seek, seek_to_beginning, seek_to_end};
pub(in crate::rest) use records::{records, records_of_topic};
pub(in crate::rest) use request::group_id;
pub(in crate::rest) use subscription::{assign, assignments, subscribe, subscription, unsubscribe};
