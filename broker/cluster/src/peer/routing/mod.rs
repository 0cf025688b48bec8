//! Routes appends, reads and offset queries to the partition's leader.
//!
//! Any broker accepts any request. If it leads the partition, it handles the request locally.
//! Otherwise it forwards the request to the leader's inter-node listener, which never forwards it
//! again. If the leader changes or is unreachable, the router waits for newer metadata and retries
//! until the deadline.
//!
//! An append is retried only if the previous attempt certainly wrote nothing or the log would
//! detect the duplicate. Otherwise the router reports an unknown outcome and does not resend it.

mod append_stream;
mod error;

mod locate;
mod read_stream;
mod remote;
mod router;
mod watches;

pub use error::RoutingError;

pub use locate::{Location, locate};
pub use router::PartitionRouter;
pub use trimaran_data_plane::partition::PartitionRecords;
pub use watches::BoundsWatch;

#[cfg(test)]
mod locate_test;
