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

pub(in crate::rest) use assignments::{assign, assignments};
pub(in crate::rest) use create::{create, delete, encode_path_segment};
pub(in crate::rest) use offsets::{commit, committed};
pub(in crate::rest) use positions::{seek, seek_to_beginning, seek_to_end};
pub(in crate::rest) use records::{records, records_of_topic};
pub(in crate::rest) use request::{group_id, partition_id};
pub(in crate::rest) use subscription::{subscribe, subscription, unsubscribe};
