//! The APIs that write, read and delete the records of partitions.

pub mod delete_records;
pub mod fetch;
pub mod leader;
pub mod list_offsets;
pub mod offset_for_leader_epoch;
pub mod produce;
