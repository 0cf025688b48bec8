//! [`Context`]: the clocks and metadata that an operation reads.

use trimaran_metadata::MetadataImage;
use trimaran_types::{MonotonicTime, Timestamp};

/// The inputs of an operation other than the request and the group state.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// Monotonic time, for sessions and other deadlines.
    pub now: MonotonicTime,
    /// Wall-clock time, for the timestamps in records: when an offset was committed and when a
    /// group became empty.
    pub wall_time: Timestamp,
    /// The topics, their partitions and the racks of their replicas.
    pub image: &'a MetadataImage,
}
