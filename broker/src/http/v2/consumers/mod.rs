//! `/consumers/{group}/…`: consumer instances that share topics as a group. They are hosted by the
//! broker that coordinates the group.

mod assignments;
mod create;
mod offsets;
mod positions;
mod read;
mod records;
mod request;
mod start_offsets;
mod streaming;
mod subscription;

pub(in crate::http) use assignments::{assign, assignments};
pub(in crate::http) use create::{create, delete, encode_path_segment};
pub(in crate::http) use offsets::{commit, committed};
pub(in crate::http) use positions::{seek, seek_to_beginning, seek_to_end};
pub(in crate::http) use records::{records, records_of_topic};
pub(in crate::http) use request::{group_id, partition_id};
pub(in crate::http) use subscription::{subscribe, subscription, unsubscribe};
