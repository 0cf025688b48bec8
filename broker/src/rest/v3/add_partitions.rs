//! REMOVED

pub(in crate::rest) use super::topics::add_partitions;
