//! The append path, which validates, writes and indexes batches, and rolls segments.

pub(crate) mod age;
pub(crate) mod append;
pub(crate) mod backfill;
pub(crate) mod flush_sizes;
pub(crate) mod preallocated;
pub(crate) mod producer_state;
pub(crate) mod roll;
pub(crate) mod run;
pub(crate) mod txn_index_files;
